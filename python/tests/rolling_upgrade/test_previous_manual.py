"""The programs in the previous release's manual still run, apart from the breaks that the changelog lists.

If one of these tests fails, don't edit its program. Either fix the regression, or add an upgrade step to the changelog
and to `UPGRADE_STEPS`. Output may change, so only success counts.
"""

import os
import re
import socket
import subprocess
import sys
from pathlib import Path

import previous
import pytest
import requests
from conftest import SCRIPTS
from manual import UPGRADE_STEPS, list_commands, manual, rust
from operations import eventually
from ports import free_port

__all__ = ["manual", "rust"]

# The release's own tests for its Python programs: each file, and a `-k` expression for the tests that run them. If a
# test also asserts something that has been changed on purpose, leave it out here, and say why.
PYTHON_RUNNERS = {
    "examples/support": "",
    "python/tests/test_closing.py": "guides",
    "python/tests/test_definitions.py": "guides",
    "python/tests/test_groups.py": "guides or conversation_stays or small_tenant or chat_is_retried",
    "python/tests/test_guide.py": "",
    "python/tests/test_limiter.py": "guides or tool_loop",
    "python/tests/test_long_service.py": "guide_restores",
    "python/tests/test_quick_start.py": "basic_usage_runs",
    "python/tests/test_readme.py": "",
    "python/tests/test_recipes.py": "example_survives",
    "python/tests/test_refunds.py": "guides",
    "python/tests/test_reruns.py": "guides",
    "python/tests/test_support_example.py": "",
    "python/tests/test_tutorial.py": "readmes_workflow or python_tutorial",
    # That test's own handler runs a step between catching the guide's error and raising it, which now makes it final.
    "python/tests/test_workflows_guide.py": "not one_retry_repeats",
    "python/tests/frameworks/test_adapters.py": "test_the_guide",
    "python/tests/frameworks/test_examples.py": "",
    "python/tests/frameworks/test_langgraph.py": "",
    "python/tests/web/test_django_runs.py": "guides",
    # `test_closing.py` runs the FastAPI recipe without needing a browser.
    "python/tests/web/test_web_guide.py": "not browser",
}

GUIDES = sorted(path.relative_to(previous.SOURCE) for path in (previous.SOURCE / "docs/guides").glob("*.md"))
TUTORIAL = Path("docs/getting-started/tutorial.md")
CONSOLE_PAGES = [Path("README.md"), TUTORIAL, *(page for page in GUIDES if list_commands(previous.SOURCE / page))]

# These guides assume that the reader has a git identity, a commit on main and a check.
PROJECT_GUIDES = ["checks", "landing", "locks", "team"]
PROJECT_SETUP = """
git symbolic-ref HEAD refs/heads/main
git config user.name Ada
git config user.email ada@example.invalid
echo true > test.sh
git add test.sh
git commit --quiet --message Start
mkdir -p ~/.config/agentcoord
echo 'check = "sh test.sh"' > ~/.config/agentcoord/config.toml
"""


def test_the_changelog_lists_each_upgrade_step():
    changelog = (previous.ROOT / "CHANGELOG.md").read_text()
    assert [step for step in UPGRADE_STEPS if step not in changelog] == []


def run_released_tests(manual, path, selection):
    """pytest fails if nothing is selected."""
    environment = {name: value for name, value in os.environ.items() if not re.match("PYTEST_|CARGO_TARGET_DIR", name)}
    command = [sys.executable, "-m", "pytest", "--quiet", path, "-k", selection]
    subprocess.run(command, cwd=manual, env=environment, check=True)


@pytest.mark.parametrize(("path", "selection"), PYTHON_RUNNERS.items(), ids=PYTHON_RUNNERS)
def test_python_programs_run(manual, path, selection):
    run_released_tests(manual, path, selection)


@pytest.mark.parametrize("page", CONSOLE_PAGES, ids=str)
def test_console_blocks_exit_as_the_page_says(manual, home, page, request):
    variables = {"PATH": SCRIPTS + os.pathsep + os.environ["PATH"], "HOME": home.parent, "TMPDIR": home.parent}
    variables |= {"USER": "ada", "LOGNAME": "ada"}
    if page.stem == "redis":
        variables["AGENTCOORD_REDIS_URL"] = f"redis://127.0.0.1:{request.getfixturevalue('redis')}"
    elif page in GUIDES:
        variables["AGENTCOORD_BACKEND"] = "sqlite"

    # The tutorial creates its own repository.
    script = "" if page == TUTORIAL else "git init --quiet\n"
    script += PROJECT_SETUP if page.stem in PROJECT_GUIDES else ""
    commands = list_commands(manual / page)
    for command, _ in commands:
        # This command asks for confirmation, so it needs a terminal.
        typed = f"echo y | script -qec '{command}' /dev/null" if command == "agentcoord trust" else command
        script += f"{{ {typed}\n}} >&2; echo $?\n"

    exit_codes = subprocess.check_output(["sh", "-c", script], env=variables, stdin=subprocess.DEVNULL).split()

    assert commands
    assert [(command, int(code)) for (command, _), code in zip(commands, exit_codes, strict=True)] == commands


@pytest.mark.parametrize("name", ["definitions", "rust", "workflows"])
def test_rust_blocks_pass_as_doctests(manual, rust, home, name):
    rust.test_page(manual / f"docs/guides/{name}.md")


def test_the_rust_tutorial_works(manual, rust, home):
    subprocess.run([rust.compile_example(manual, "tutorial", "--test")], check=True)

    rust.compile_example(manual, "tutorial")
    run_released_tests(manual, "python/tests/test_tutorial.py", "rust_tutorial")


@pytest.fixture
def repository(home):
    """The examples expect to run in a clone."""
    subprocess.run(["git", "init", "--quiet"], check=True)


@pytest.mark.parametrize("name", ["basic_usage", "quick_start", "worker"])
def test_a_rust_example_runs_to_its_end(manual, rust, repository, name):
    subprocess.run([rust.compile_example(manual, name)], check=True)


@pytest.fixture
def start(repository, request):
    """Starts a program, which is killed at the end of the test."""

    def start_program(*command, **options):
        process = subprocess.Popen(command, text=True, **options)
        request.addfinalizer(process.communicate)
        request.addfinalizer(process.kill)
        return process

    return start_program


def test_the_fan_out_example_publishes_its_summary(manual, rust, start, agentcoord):
    program = rust.compile_example(manual, "fan_out")
    start(program, "worker")
    planner = start(program, "planner", stdout=subprocess.PIPE)

    hint = next(line for line in planner.stdout if "agentcoord approve " in line)
    agentcoord("approve", hint.split()[-1], "--by", "ada")

    assert planner.wait() == 0


def test_the_recurring_example_starts_its_schedule(manual, rust, start, agentcoord):
    process = start(rust.compile_example(manual, "recurring"))

    eventually(lambda: process.poll() is not None or "triage" in agentcoord("tasks", "schedules"))

    assert process.poll() is None


def test_the_web_service_example_ships_an_order(manual, rust, start, agentcoord, monkeypatch):
    port = free_port()
    monkeypatch.setenv("PORT", str(port))
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    server = start(rust.compile_example(manual, "web_service"))

    def is_listening():
        assert server.poll() is None
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    eventually(is_listening)
    orders = f"http://127.0.0.1:{port}/orders"
    requests.post(orders, json={"number": 7, "items": {"tea": 2}}).raise_for_status()
    [task] = eventually(lambda: agentcoord("-o", "id", "tasks", "list", "--status", "waiting").split())
    requests.post(f"{orders}/{task}/review", json={"by": "ada"}).raise_for_status()

    agentcoord("tasks", "wait", task)
    requests.get(f"{orders}/{task}").raise_for_status()
