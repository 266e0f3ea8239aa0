"""`agentcoord worker` finds an application's definitions, and keeps processes running to serve them."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from agentcoord import CoordinationClient
from clients import PATIENCE
from operations import eventually
from worker_command import JOBS, add, assert_never_charged, finish, has_exited, refused, serving, start, write

pytestmark = pytest.mark.usefixtures("home")


@pytest.fixture
def lead(home):
    write("jobs.py", JOBS)
    with CoordinationClient.session("lead") as session:
        yield session


def test_it_serves_both_kinds_in_one_process_and_stops_on_ctrl_c(coord):
    write("jobs.py", JOBS)
    with serving("jobs") as worker:
        tasks = [add(coord, name, "go") for name in ("hold", "ahold")]
        write("go")
        assert len({finish(coord, task) for task in tasks}) == 1

        os.killpg(worker.pid, signal.SIGINT)
        assert worker.wait(PATIENCE) == 0

    assert worker.log.startswith("Workspace: ")
    assert "\nServing: ahold, hold\n" in worker.log
    assert all(f"task {task} ended its run" in worker.log for task in tasks)
    assert "Traceback" not in worker.log
    assert [agent.name for agent in coord.agents.list()] == ["amber"]


@pytest.mark.parametrize("wrapper", [[], ["unshare", "--pid", "--fork", "--mount-proc", "--map-root-user"]])
def test_sigterm_lets_the_steps_of_both_kinds_finish(lead, wrapper):
    if wrapper and sys.platform != "linux":
        return

    with serving("jobs", command=[*wrapper, "agentcoord"]) as worker:
        tasks = [start(lead, name, name)[0] for name in ("hold", "ahold")]
        pid = int(Path(f"/proc/{worker.pid}/task/{worker.pid}/children").read_text()) if wrapper else worker.pid
        os.kill(pid, signal.SIGTERM)
        worker.wait_for("Stopping")
        write("hold")
        write("ahold")
        assert worker.wait(PATIENCE) == 0

    assert_never_charged(lead, tasks)
    with serving("jobs"):
        for task in tasks:
            finish(lead, task)
    assert [len(Path(f"{name}.started").read_text().split()) for name in ("hold", "ahold")] == [1, 1]


@pytest.mark.parametrize(("grace", "insists"), [("1s", False), ("1h", True)])
def test_a_step_that_never_ends_is_cut_off_by_the_grace_period_or_a_second_ctrl_c(lead, grace, insists):
    with serving("jobs", "--grace", grace) as worker:
        task, pid = start(lead, "hold", "never")
        worker.send_signal(signal.SIGINT)
        worker.wait_for("Stopping")
        if insists:
            worker.send_signal(signal.SIGINT)
        assert worker.wait(PATIENCE) == 0

    eventually(lambda: has_exited(pid))
    eventually(lambda: lead.tasks.get(task).status == "pending")


def test_sigterm_during_a_slow_import_is_a_clean_stop():
    write("slow.py", "import time\nprint('importing')\ntime.sleep(3600)")
    with serving("slow") as worker:
        worker.wait_for("importing")
        worker.terminate()
        assert worker.wait(PATIENCE) == 0
    assert "Traceback" not in worker.log


def test_killing_it_leaves_no_process_even_if_one_holds_the_gil():
    write("frozen.py", "import ctypes, os\nprint(os.getpid(), 'freezing')\nctypes.PyDLL(None).sleep(3600)")
    with serving("frozen") as worker:
        worker.wait_for("freezing\n")
        worker.kill()
        eventually(lambda: has_exited(int(worker.log.split()[0])))


def test_a_process_that_dies_is_restarted_and_backs_off_while_it_cannot_start(lead):
    with serving("jobs") as worker:
        task, pid = start(lead, "hold", "go")
        write("jobs.py", "raise OSError('not yet')")
        os.kill(pid, signal.SIGKILL)
        worker.wait_for("starting another in 2s")

        write("jobs.py", JOBS)
        write("go")
        assert finish(lead, task) != pid
    assert [attempt.crashed for attempt in lead.tasks.get(task).failed_attempts] == [True]


def test_processes_and_concurrency_multiply(lead):
    with serving("jobs", "--processes", "2", "--concurrency", "2") as worker:
        pids = [start(lead, "hold", f"gate{number}")[1] for number in range(4)]
    assert sorted(map(pids.count, set(pids))) == [2, 2]
    assert worker.log.count("Serving") == 1


def test_a_failed_import_is_reported_once():
    write("broken.py", "import missing_dependency")
    code, log = refused("broken", "--processes", "3")
    assert (code, log.count("Traceback")) == (1, 1)
    assert "No module named 'missing_dependency'" in log


def test_reload_survives_a_mistake_and_serves_the_new_code(lead):
    write("jobs.py", "syntax error")
    with serving("jobs", "--reload") as worker:
        worker.wait_for("Waiting for a file to change")
        write("jobs.py", JOBS)
        write("go")
        old = finish(lead, add(lead, "hold", "go"))

        write("jobs.py", f"{JOBS}\n@define()\ndef added(task):\n    return 'new'")
        assert finish(lead, add(lead, "added")) == "new"
        eventually(lambda: has_exited(old))


def define_in(path, name, imports=""):
    write(path, f"from agentcoord import define\n{imports}\n@define()\ndef {name}(task): return __name__\n")


def test_it_serves_a_packages_definitions_but_not_those_that_it_imports(lead):
    define_in("gpu.py", "train")
    define_in("shop/billing.py", "bill", "from gpu import train")
    write("shop/models.py", "def ask(task, model): return model")
    write("shop/tests.py", "raise SystemExit(9)")
    write("shop/__init__.py", "from . import billing")
    write("bound.py", "import agentcoord, functools, shop.models\n"
          "ask = agentcoord.define()(functools.partial(shop.models.ask, model='small'))")  # fmt: skip

    with serving("shop", "bound.py") as worker:
        assert [finish(lead, add(lead, name)) for name in ("bill", "ask")] == ["shop.billing", "small"]
    assert "Serving: ask, bill\nNot serving, because their modules weren't named: gpu.train\n" in worker.log


def test_only_leaves_the_other_tasks_alone(lead):
    other = add(lead, "hold", "go")
    write("go")
    with serving("jobs", "--only", "ahold"):
        finish(lead, add(lead, "ahold", "go"))
    assert lead.tasks.get(other).status == "pending"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["json"], "there are no definitions in json"),
        (["views"], "there are no definitions in views; name the module of invoices.process"),
        (["invoices", "--only", "proces"], "--only proces isn't one of the definitions, which are: process"),
        (["invoices", "documents", "--only", "process"], "two definitions are called process, in documents and inv"),
        (["untyped"], "can't be evaluated"),
        (["nightly"], "invalid cron `at night`"),
    ],
)
def test_mistakes_are_refused_without_a_traceback(arguments, message):
    define_in("invoices.py", "process")
    define_in("documents.py", "process")
    write("views.py", "from invoices import process")
    write("untyped.py", "from agentcoord import define\n@define()\ndef bill(task, order: 'Missing'): pass")
    write("nightly.py", "from agentcoord import define\n@define(schedule='at night')\nasync def bill(task): pass")

    code, log = refused(*arguments)
    assert (code, log.count("\n")) == (2, 1), log
    assert message in log


def test_flags_and_the_applications_own_variables_choose_the_workspace(home):
    write("app/jobs.py", f"import os\nos.environ['AGENTCOORD_NAMESPACE'] = 'dotenv'\n{JOBS}")
    write("app/go")
    with (
        CoordinationClient.session("lead", state_dir=home / "state", namespace="dotenv") as lead,
        serving("jobs", "-C", "app", "--state-dir", str(home / "state")) as worker,
    ):
        finish(lead, add(lead, "hold", "go"))
    assert f"Workspace: dotenv ({home.resolve() / 'state'})" in worker.log


def test_the_applications_logging_is_kept(lead):
    config = {
        "version": 1,
        "formatters": {"own": {"format": "own: %(message)s"}},
        "handlers": {"own": {"class": "logging.StreamHandler", "formatter": "own"}},
        "root": {"handlers": ["own"]},
    }
    write("logs.py", f"import logging.config\nlogging.config.dictConfig({config})")
    write("go")
    with serving("logs", "jobs") as worker:
        task = add(lead, "hold", "go")
        worker.wait_for(f"own: task {task} ended its run")
    assert worker.log.count(f"task {task} ended its run") == 1


def test_both_kinds_get_flasks_context(lead):
    write(
        "web.py",
        """
        from agentcoord import define
        from flask import Flask, current_app

        def create_app(name): return Flask(name)
        @define()
        def blocking(task): return current_app.name
        @define()
        async def awaiting(task): return current_app.name
        """,
    )
    with serving("web", "--app", "web:create_app('shop')"):
        assert [finish(lead, add(lead, name)) for name in ("blocking", "awaiting")] == ["shop"] * 2


def test_it_finds_the_python_that_has_the_package(lead, home, monkeypatch):
    write("go")
    alone = home.parent / "bin" / "agentcoord"
    alone.parent.mkdir()
    shutil.copy(shutil.which("agentcoord"), alone)
    beside = shutil.which("agentcoord")
    monkeypatch.setenv("PATH", str(alone.parent))
    monkeypatch.delenv("VIRTUAL_ENV", raising=False)

    done = subprocess.run([alone, "worker", "jobs"], capture_output=True, text=True)
    assert done.returncode == 2
    assert "could not find a Python that has the agentcoord package" in done.stderr

    for command in [[beside], [sys.executable, "-m", "agentcoord"], [alone]]:
        if command == [alone]:
            (home / ".venv").symlink_to(sys.prefix)
        with serving("jobs", command=command):
            finish(lead, add(lead, "hold", "go"))
