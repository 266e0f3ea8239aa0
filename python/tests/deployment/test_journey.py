"""The quick start and the example service in production, with no setting but the URL."""

import json
import re
import sys
from pathlib import Path

import pytest
from containers import SERVER_ADDRESS, Datacenter, until

EXAMPLES = Path(__file__).parents[3] / "examples"
URL = f"redis+sentinel://{SERVER_ADDRESS}/production"
TOKEN = "0123456789abcdef"

SENTINEL_CONFIG = f"""
protected-mode no
sentinel monitor production {SERVER_ADDRESS} 6379 1
"""

# Runs a program unchanged, but pauses at its `pass` until stdin is closed.
PAUSE_AT_PASS = """
import sys
code = sys.argv[1]
def trace(frame, event, _):
    if frame.f_code.co_filename != "agent.py":
        return None
    if event == "line" and code.splitlines()[frame.f_lineno - 1].strip() == "pass":
        print("editing", flush=True)
        sys.stdin.read()
    return trace
sys.settrace(trace)
exec(compile(code, "agent.py", "exec"))
"""


class Production(Datacenter):
    def start_redis(self):
        server = ["redis-server", "--protected-mode", "no", "--appendonly", "yes", "--repl-diskless-sync-delay", "0"]
        self.old_primary = self.start(self.servers, server).wait_for("Ready to accept")
        replica = self.start(self.servers, [*server, "--port", "6380", "--replicaof", SERVER_ADDRESS, "6379"])
        replica.wait_for("Finished with success")

        config = self.directory / "sentinel.conf"
        config.write_text(SENTINEL_CONFIG)
        self.start(self.servers, ["redis-server", config, "--sentinel"]).wait_for("+slave")

    def begin_failover(self):
        self.start(self.servers, ["redis-cli", "-p", "26379", "sentinel", "failover", "production"]).wait_for("OK")

    def start_worker(self):
        command = ["agentcoord", "worker", "jobs", "--concurrency", "4"]
        variables = {"AGENTCOORD_REDIS_URL": URL, "PYTHONPATH": str(EXAMPLES / "service")}
        return self.start_container(self.apps, command, **variables).wait_for("Serving:")

    def start_monitor(self):
        command = ["agentcoord", "serve", "--address", "0.0.0.0:7177"]
        variables = {"AGENTCOORD_REDIS_URL": URL, "AGENTCOORD_SERVE_TOKEN": TOKEN}
        self.start_container(self.servers, command, **variables).wait_for("http")

    def fetch(self, path, *options):
        url = f"http://{SERVER_ADDRESS}:7177{path}"
        request = self.start(self.apps, ["curl", "--silent", "--show-error", "--fail", "--noproxy", "*", *options, url])
        assert request.finish() == 0, request.output()
        return request.output()

    def count_completions(self):
        metrics = self.fetch("/metrics", "--oauth2-bearer", TOKEN)
        return int(re.search(r"^agentcoord_tasks_completed_total (\d+)", metrics, re.MULTILINE)[1])

    def operate(self, *arguments):
        """Runs a command from a new directory, on the servers' side of any partition."""
        command = ["agentcoord", "--json", "--quiet", *arguments]
        operator = self.start_container(self.servers, command, AGENTCOORD_REDIS_URL=URL)
        assert operator.finish() == 0, operator.output()
        return json.loads(operator.output())["data"]

    def add_tasks(self, prefix, count, needs_review=False):
        options = ["--tag", "publish", "--arguments", json.dumps({"needs_review": needs_review})]
        for page in (f"{prefix}-{number}" for number in range(count)):
            self.operate("tasks", "add", page, "--payload", json.dumps(page), *options)

    def list_tasks(self):
        return {task["title"]: task for task in self.operate("tasks", "list", "--limit", "100")["items"]}

    def list_approvals(self):
        return self.operate("approvals")["items"]


@pytest.fixture
def production(tmp_path):
    production = Production(tmp_path)
    yield production
    production.close()


def check_quick_start(production):
    code = (EXAMPLES / "basic_usage.py").read_text().replace("redis://localhost:6379", URL)

    first = production.start_container(production.apps, [sys.executable, "-c", PAUSE_AT_PASS, code])
    first.wait_for("editing")
    second = production.start_container(production.apps, [sys.executable, "-c", code])
    assert second.finish() == 1
    assert "LockHeld" in second.output()

    assert first.finish() == 0, first.output()
    assert "namespace `default`" in first.output()
    assert production.operate("board")["items"][0]["title"] == "Deployment Complete"


def test_service_survives_deploys_a_failover_and_a_partition(production):
    production.start_redis()
    assert production.operate("status")["agents"] == []
    production.start_monitor()
    production.fetch("/healthz")
    assert production.operate("store")["epoch"] == 0, "looking doesn't create the workspace"
    check_quick_start(production)

    workers = [production.start_worker(), production.start_worker()]

    def while_healthy(condition):
        def check():
            for worker in workers:
                assert worker.is_running(), worker.output()
            tasks = production.list_tasks()
            assert not [task for task in tasks.values() if task["status"] in ("dead", "failed")]
            return condition(tasks)

        until(check)

    def has_only_one_task_left(tasks):
        statuses = [task["status"] for task in tasks.values() if task["status"] != "completed"]
        return statuses == ["scheduled"]

    # This task waits for a person through everything that follows.
    production.add_tasks("pricing", 1, needs_review=True)
    until(production.list_approvals)

    for version in range(3):
        production.add_tasks(f"deploy{version}", 4)
        for _ in range(2):
            workers.append(production.start_worker())
            workers.pop(0).stop_container()
        while_healthy(has_only_one_task_left)
    assert not any(task["crashes"] or task["attempt"] > 1 for task in production.list_tasks().values())

    # The old primary accepts writes until it's demoted, and those are lost.
    production.add_tasks("before-failover", 4)
    production.begin_failover()
    production.add_tasks("during-failover", 4)
    production.old_primary.wait_for("Connecting to MASTER")
    production.add_tasks("after-failover", 4)
    while_healthy(has_only_one_task_left)

    # The partition lasts until the server has ended both sessions.
    production.partition()
    production.add_tasks("partition", 4)
    while production.operate("agents")["items"]:
        production.operate("store", "prune")
    production.heal()
    while_healthy(has_only_one_task_left)

    production.add_tasks("terms", 7, needs_review=True)
    while_healthy(lambda _: len({request["description"] for request in production.list_approvals()}) == 8)

    requests = production.list_approvals()
    assert len(requests) == 8, "nobody is asked twice"
    for request in requests:
        production.operate("approve", request["id"], "--by", "operator")
    while_healthy(lambda tasks: all(task["status"] == "completed" for task in tasks.values()))

    assert len([title for title in production.list_tasks() if not title.startswith("during-failover")]) == 32
    assert "all earlier data is lost" not in json.dumps(production.operate("audit"))
    until(lambda: production.count_completions() >= 32)
