"""A test only reaches the real queue if it asks to, and other programs never have to ask."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from agentcoord import CoordinationClient, TempWorkspace, aio
from agentcoord.testing import WorkflowTest
from clients import PATIENCE, async_test
from test_enqueue import PRELUDE, Receipt, bill, run_python


@async_test
async def test_a_test_that_has_chosen_no_workspace_is_refused(coord):
    # The application's own session, such as `coord`, isn't the test's choice.
    with ThreadPoolExecutor() as pool, pytest.raises(RuntimeError, match="WorkflowTest"):
        pool.submit(bill.enqueue, 7).result()
    with pytest.raises(RuntimeError, match="WorkflowTest"):
        await bill.aenqueue(7)
    assert coord.tasks.list() == []


def test_a_session_called_test_reaches_a_real_worker_until_it_closes(coord):
    with CoordinationClient.session("test") as chosen, ThreadPoolExecutor() as pool:
        handle = bill.enqueue(7)
        pool.submit(coord.work, bill, until_empty=True)
        assert handle.result(PATIENCE) == Receipt("7 usd")

        with WorkflowTest(bill):
            bill.enqueue(8)
        assert len(chosen.tasks.list()) == 1

    with pytest.raises(RuntimeError):
        bill.enqueue(9)


@async_test
async def test_a_views_own_session_follows_a_workflow_test_unless_it_names_a_workspace(coord, workspace):
    with WorkflowTest(bill):
        handle = bill.enqueue(7)
        with CoordinationClient.session("web") as view:
            assert view.tasks.get(handle.id).status == "pending"
        async with aio.CoordinationClient.session("web") as view:
            await view.create_task(bill.new(8))
            assert len(await view.tasks.list()) == 2
        with CoordinationClient.session("other", directory=workspace) as other:
            other.create_task("Real")

    with CoordinationClient.session("web") as view:
        assert [task.title for task in view.tasks.list()] == ["Real"]


def test_a_temporary_workspace_gets_a_tests_tasks(coord):
    with TempWorkspace() as workspace, workspace.session("worker") as worker:
        bill.enqueue(7)
        assert (len(worker.tasks.list()), coord.tasks.list()) == (1, [])


def test_unittest_is_only_refused_while_it_runs(coord):
    program = """
import unittest

class Billing(unittest.TestCase):
    def test_billing(self):
        with ThreadPoolExecutor() as pool, self.assertRaises(RuntimeError):
            pool.submit(bill.enqueue, 8).result()

bill.enqueue(7)
result = unittest.main(exit=False).result
assert result.wasSuccessful()
bill.enqueue(9)
"""
    run_python("-c", PRELUDE + program)
    assert len(coord.tasks.list()) == 2


def test_a_program_that_a_test_starts_uses_its_own_settings(coord):
    program = """
import pytest, unittest.mock
assert "PYTEST_CURRENT_TEST" in os.environ
with agentcoord.TempWorkspace().session("scratch"):
    bill.enqueue(7)
"""
    run_python("-c", PRELUDE + program)
    assert len(coord.tasks.list()) == 1


def test_a_server_that_a_test_forks_uses_its_own_settings(coord, workspace):
    program = """
import multiprocessing

def test_billing():
    server = multiprocessing.get_context("fork").Process(target=bill.enqueue, args=[7])
    server.start()
    server.join()
"""
    (workspace / "test_billing.py").write_text(PRELUDE + program)
    run_python("-m", "pytest", "test_billing.py")
    assert len(coord.tasks.list()) == 1
