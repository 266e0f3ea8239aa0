"""A step's own tries, the steps that wait for the last attempt, and the errors that steps have reacted to."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest
from agentcoord import Fatal, Refused, Snooze, define, step
from journeys import Service, finish

pytestmark = pytest.mark.parametrize("workspace", ["sqlite"], indirect=True)

service = Service()


@pytest.fixture(autouse=True)
def _reset_service(workspace):
    service.calls.clear()
    service.failures.clear()


@step
def call(name):
    return service(name)


@step
async def call_async(name):
    return service(name)


@step(retries=1)
def call_twice(name):
    return service(name)


def test_a_step_uses_its_tries_before_the_handler_gets_the_error_and_each_attempt_has_fresh_ones(coord):
    service.failures["ask"] = 3
    task = finish(coord, lambda task: call_twice("ask"))
    assert (task.result, task.attempt) == ("ask 4", 2)


def test_retries_apply_outside_a_task_but_not_to_a_fatal_error():
    service.failures["ask"] = 1
    assert call_twice("ask") == "ask 2"

    @step(retries=5)
    def refuse():
        service("refuse")
        raise Fatal("no")

    with pytest.raises(Fatal):
        refuse()
    assert service.calls.count("refuse") == 1


def test_a_try_has_stopped_before_the_next_and_its_stream_is_reset(coord):
    @step(retries=1, timeout=0.2)
    def write(task):
        task.emit(service("start"))
        try:
            while len(service.calls) == 1:
                with suppress(Exception):
                    time.sleep(0.01)
        finally:
            service("stop")

    task = finish(coord, write)
    assert (task.attempt, service.calls) == (1, ["start", "stop", "start", "stop"])
    assert [chunk.value for chunk in coord.stream(task.id) if chunk.kind == "value"] == ["start 2"]


def test_an_asyncio_step_times_out(coord):
    @step(timeout=0.01)
    async def hang():
        await asyncio.Event().wait()

    async def handle(task):
        try:
            await hang()
        except TimeoutError as error:
            await task.sleep("pause", 0.01)
            return str(error)

    assert finish(coord, handle).result == "step `hang` took longer than 0.01 s"


def in_finally(task):
    call("open")
    try:
        call("use")
    finally:
        call("close")


def in_except(task):
    call("open")
    try:
        call("use")
    except (OSError, ValueError) as error:
        call("close")
        raise error
    call("close")


@contextmanager
def sandbox():
    call("open")
    try:
        yield
    finally:
        call("close")


def in_a_context_manager(task):
    try:
        with sandbox():
            call("use")
    except KeyError:
        pass


async def in_asyncio(task):
    await call_async("open")
    try:
        await asyncio.gather(call_async("use"))
    finally:
        await call_async("close")


def in_a_pool(task):
    call("open")
    with ThreadPoolExecutor(1) as pool:
        try:
            pool.submit(call, "use").result()
        finally:
            pool.submit(call, "close").result()


CLOSING = [in_finally, in_except, in_a_context_manager, in_asyncio, in_a_pool]


@pytest.mark.parametrize("handler", CLOSING)
def test_a_closing_step_is_left_for_the_attempt_that_succeeds(coord, handler):
    service.failures["use"] = 1
    task = finish(coord, handler)
    assert (task.status, service.calls) == ("completed", ["open", "use", "use", "close"])
    assert "use is down" in task.failed_attempts[0].reason


@pytest.mark.parametrize("handler", CLOSING)
def test_a_closing_step_runs_in_the_last_attempt(coord, handler):
    service.failures["use"] = 9
    task = finish(coord, handler, coord.create_task("job", backoff=0.001, max_attempts=2))
    assert "use is down" in task.error and service.calls == ["open", "use", "use", "close"]


@pytest.mark.parametrize("error", [ConnectionError("down"), Snooze(0.01)])
def test_the_handlers_own_error_or_snooze_postpones_it_too(coord, error):
    errors = [error]

    def handle(task):
        with sandbox():
            if errors:
                raise errors.pop()
            call("use")

    assert (finish(coord, handle).status, service.calls) == ("completed", ["open", "use", "close"])


def caught_outside(task):
    try:
        in_finally(task)
    except ConnectionError:
        return


def suppressed(task):
    with suppress(ConnectionError):
        in_finally(task)


def sometimes_raised_again(task):
    call("open")
    try:
        call("use")
    except ConnectionError:
        call("close")
        if task.attempt > 5:
            raise


@pytest.mark.parametrize("handler", [caught_outside, suppressed, sometimes_raised_again])
def test_a_closing_step_runs_at_once_if_the_error_may_be_caught(coord, handler):
    service.failures["use"] = 1
    assert (finish(coord, handler).attempt, service.calls) == (1, ["open", "use", "close"])


def book(name):
    """One helper both books and cancels."""
    return call(name)


def undo_after_the_block(task):
    book("hotel")
    failure = None
    try:
        book("flight")
    except ConnectionError as error:
        failure = error
    if failure:
        book("cancel")
        raise failure


def undo_after_the_loop(task):
    errors = []
    for leg in ("hotel", "flight", "car"):
        try:
            book(leg)
        except ConnectionError as error:
            errors.append(error)
    if errors:
        book("cancel")
        raise errors[0]


async def undo_after_a_gather(task):
    results = await asyncio.gather(call_async("hotel"), call_async("flight"), return_exceptions=True)
    if isinstance(results[1], Exception):
        await call_async("cancel")
        raise results[1]


async def undo_in_new_branches(task):
    await call_async("hotel")
    try:
        await call_async("flight")
    except ConnectionError:
        await asyncio.gather(call_async("cancel"))
        raise


async def undo_a_gather_with_another(task):
    async def cancel():
        await call_async("cancel")

    try:
        await asyncio.gather(call_async("hotel"), call_async("flight"))
    except ConnectionError:
        await asyncio.gather(cancel())
        raise


async def undo_held_errors_in_a_thread(task):
    results = await asyncio.gather(call_async("hotel"), call_async("flight"), return_exceptions=True)
    if isinstance(results[1], Exception):
        await asyncio.to_thread(call, "cancel")
        raise results[1]


def undo_for_an_error_between_steps(task):
    book("hotel")
    try:
        service("flight")
    except ConnectionError as error:
        book("cancel")
        raise RuntimeError("no flight") from error


@pytest.mark.parametrize(
    "handler",
    [
        undo_after_the_block,
        undo_after_the_loop,
        undo_after_a_gather,
        undo_in_new_branches,
        undo_a_gather_with_another,
        undo_held_errors_in_a_thread,
        undo_for_an_error_between_steps,
    ],
)
def test_an_error_that_a_step_has_reacted_to_is_final(coord, handler):
    service.failures["flight"] = 1
    task = finish(coord, handler)
    assert (task.status, task.attempt, service.calls[-1]) == ("failed", 1, "cancel")
    with pytest.raises(Refused):
        coord.retry_task(task.id)


def test_the_cleanup_follows_a_final_error(coord):
    service.failures["flight"] = 1
    trip = define(name="trip", cleanup=lambda task, ended: service("cleanup"))(undo_after_the_block)
    coord.create_task(trip.new())
    coord.work([trip], until_done=True)
    assert service.calls == ["hotel", "flight", "cancel", "cleanup"]


def later_rounds(task):
    errors = []
    for page in "abc":
        try:
            call(f"read {page}")
            call(f"index {page}")
        except ConnectionError as error:
            errors.append(error)
            continue
        call(f"done {page}")
    if errors:
        raise errors[0]


def results_of_a_pool_in_turn(task):
    with ThreadPoolExecutor(1) as pool:
        futures = [pool.submit(call, f"index {page}") for page in "abc"]
    for future in futures:
        call(f"store {future.result()[:7]}")


async def later_batches(task):
    results = []
    for batch in ("ab", "cd"):
        results += await asyncio.gather(*(call_async(f"index {page}") for page in batch), return_exceptions=True)
    if errors := [result for result in results if isinstance(result, Exception)]:
        raise errors[0]


async def branches_that_carry_on(task):
    has_failed = asyncio.Event()

    async def index_later():
        await has_failed.wait()
        await call_async("index c")

    await call_async("index a")
    later = asyncio.ensure_future(index_later())
    try:
        await asyncio.gather(call_async("index b"))
    finally:
        has_failed.set()
        await later


@pytest.mark.parametrize("handler", [later_rounds, results_of_a_pool_in_turn, later_batches, branches_that_carry_on])
def test_other_work_is_no_reaction(coord, handler):
    service.failures["index b"] = 1
    task = finish(coord, handler)
    assert (task.status, task.attempt) == ("completed", 2), task.error
    assert [name for name in set(service.calls) if service.calls.count(name) > 1] == ["index b"]


def test_a_retry_of_one_round_is_not_stopped_by_a_later_rounds_failure(coord):
    service.failures.update({"index a": 1, "index b": 1})
    assert finish(coord, later_rounds).status == "completed"
