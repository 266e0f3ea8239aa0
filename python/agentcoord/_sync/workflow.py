# Generated from _async/workflow.py by `cargo xtask docs`. Don't edit it.
"""Saving a task's steps, and waiting without holding a worker."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar, cast

from .. import _json, _native
from .._waiting import resolve, run_wait
from .._bridge import parse
from .._bridge.parse import Duration, Timeout
from .._new_task import NewTask, encode
from .._workflow.failures.causes import mark
from .._workflow.identities.description import describe_section, describe_step
from .._workflow.replies import ReplyType
from .._workflow.run import Run
from .._workflow.steps import (
    StepCall,
    find_enclosing_step,
    import_codec,
    open_call,
    open_section,
    open_wait,
    record_cancellation,
    waiting,
)
from .._workflow.telemetry import get_trace_context, link_to_sender
from .._workflow.unawaited import require_awaited
from ..errors import Denied, InvalidInput, NoMessage
from ..records import ApprovalOutcome, TaskOutcome
from .steps import replay, run_step, save

if TYPE_CHECKING:
    from typing_extensions import TypeForm

P = ParamSpec("P")
T = TypeVar("T")


class WorkflowMethods:
    """The methods of `Task` whose results outlive a run of its handler."""

    _session: _native.Session
    _task: _native.Task
    _run: Run

    def step(self, name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls `function` and saves its result, unless the task has already saved a step with this name.

        ```python
        def handle(task: Task) -> str:
            outline = task.step("outline", ask_model, task.title)
            return task.step("draft", ask_model, outline)
        ```

        After a wait, a retry or a crash, the handler starts from the top, and saved steps return at once, even if their
        arguments have changed. But a name that ends in a number may be a position, so such a step then stops the task.
        In a loop, use `@step` instead.

        A plain result comes back as decoded JSON, so a tuple becomes a list. One that JSON would change, such as a
        model, an enum or a dict with integer keys, comes back as its own class, which needs pydantic.

        If the step fails and the handler carries on, later runs get the same exception. If the exception ends the
        handler, the next attempt calls `function` again. If it then succeeds, the attempts that failed in this step
        no longer count.

        Raises `Fatal` if this run has already used the name, or if the result can't be stored, exceeds 8 MiB or doesn't
        fit its type. In those cases, an ordinary retry won't call `function` again. Raises `LeaseLost` instead of
        calling `function` if you no longer hold the claim.
        """
        return cast(T, self._run_step(None, name, function, args, kwargs))

    def step_as(
        self, cls: TypeForm[T], name: str, function: Callable[P, object], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Like `step`, but always reads the result as `cls`, which can be any type that pydantic supports.

        Use it to convert a function's result, or if its class is defined inside a function.
        """
        return cast(T, self._run_step(cls, name, function, args, kwargs))

    def _run_step(
        self, cls: object, name: str, function: Callable[..., Any], args: tuple[object, ...], kwargs: dict[str, object]
    ) -> object:
        description = describe_step(self._run, function, args, kwargs)
        return run_step(self._run, StepCall(name, function, args, kwargs, cls), description)

    def emit(self, value: object) -> None:
        """Adds a value to the task's `stream`, such as a token from a model. It can be anything that a payload can.

        This never waits: values are sent within 100 ms, and before their step is saved. If the step fails or runs
        again, readers get a reset for it. Once it has ended, further values are ignored.

        Raises `Fatal` outside a step, where a replay would repeat it. To emit from another thread, run it in a copy of
        the step's context. Raises `LeaseLost` once the worker knows that it has lost the task, for example after a
        cancellation.
        """
        self._run.streams.emit(find_enclosing_step(self._task), value)

    def section(
        self, name: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Calls `function`, which may use steps and waits, and saves its result. Later runs then skip it whole.

        ```python
        def answer(task: Task, turn: int) -> str:
            question = task.receive(f"question-{turn}")
            return task.step(f"answer-{turn}", ask_model, question)

        def handle(task: Task) -> list[str]:
            return [task.section(f"turn-{turn}", answer, task, turn) for turn in range(10)]
        ```

        Until it has returned, `function` is replayed like the rest of the handler, so its effects belong in steps.
        Return whatever the handler needs, because any other change that it makes is skipped too. The result comes back
        in the same way as a step's.

        A deploy can change the function without affecting the tasks that have finished it. The names of the calls
        inside get no prefix, so you can wrap existing code, but they still have to be unique in the task.
        """
        with open_section(self._run, name, describe_section(self._run, function, args, kwargs)) as step:
            codec = import_codec()(self._task, step, name, None, function, args, kwargs)
            with record_cancellation(step):
                if (saved := replay(self._run, step)) is not None:
                    return cast(T, codec.decode(saved))

            codec.check_call()
            # If this part is cancelled, the calls inside record that.
            result = resolve(function(*args, **kwargs))
            require_awaited(self._task)
            with record_cancellation(step):
                return cast(T, save(self._run, codec, result))

    def approval(
        self,
        name: str,
        description: str,
        *,
        payload: object = None,
        diff: str | None = None,
        quorum: int = 1,
        expires_in: Duration | None = None,
    ) -> ApprovalOutcome:
        """Asks people to approve an action, and waits for their decision as `sleep` does. Replays reuse it.

        ```python
        def handle(task: Task) -> str:
            draft = task.step("draft", ask_model, task.title)
            task.approval("publish", "Publish this post", payload=draft)
            return draft
        ```

        `name` is also the kind of action, and the options are the same as for `request_approval`. Make `payload` and
        `diff` in a step, because the task fails if they differ on a later run. You can add a field to the payload's
        model while tasks are waiting, if it has a constant default and nothing sets it. The task also fails if a
        number in `description` differs, unless that's a date or a time.

        Raises `Denied` unless the action is approved. If you don't catch that, the task fails without a retry.
        """
        with open_wait(self._run, "approval", name) as step:
            call = _request(step, description, payload, diff, quorum, expires_in, None)
            outcome, summary, _ = run_wait(self._run, step, call)
        return _require_approved(outcome, summary)

    def ask(
        self,
        name: str,
        description: str,
        *,
        payload: object = None,
        reply: Any = None,
        quorum: int = 1,
        expires_in: Duration | None = None,
    ) -> Any:
        """Asks a person to correct `payload`, or to fill in a reply, and returns that. It waits as `approval` does.

        ```python
        def handle(task: Task) -> str:
            draft = task.step("draft", ask_model, task.title)
            return task.ask("review", "Check this reply", payload=draft, reply=str)
        ```

        `reply` is the type to return, and defaults to the payload's. If the person approves without a reply, the
        payload is the reply. If a reply doesn't fit, the person is asked again, and sees why.

        A question takes one vote, so a larger `quorum` fails the task. Raises `Denied` unless it's approved.
        """
        reply_type = ReplyType(reply, payload)
        previous = problem = None
        while True:
            with open_call(self._run, "approval", name) as step:
                with waiting(self._run, step, "approval", name):
                    reply_type.check_payload()
                    question = (reply_type.build_schema(), previous, problem)
                    call = _request(step, description, payload, None, quorum, expires_in, question)
                    outcome, summary, text = run_wait(self._run, step, call)

                previous = _require_approved(outcome, summary).id
                try:
                    answer, problem = reply_type.read(text), None
                except InvalidInput as error:
                    answer, problem = None, str(error)
                if (problem := step.judge_reply(previous, problem)) is None:
                    return answer

    def subtasks(
        self, name: str, new_tasks: Iterable[NewTask | str], timeout: Timeout = None
    ) -> list[TaskOutcome]:
        """Creates subtasks, and waits as `sleep` does until each has finished or can never run. Replays reuse them.

        ```python
        def handle(task: Task) -> str:
            if task.parent_id:
                return ask_model(task.title)
            outcomes = task.subtasks("research", ["Wind power", "Tidal power"])
            return " ".join(outcome.result() for outcome in outcomes)
        ```

        A replay may list them in another order, but the task fails if it lists other subtasks.

        Returns their outcomes in the same order, including any failures. After `timeout`, the remaining subtasks carry
        on, and are returned as `unfinished`. Cancelling this task cancels its subtasks too. If you don't catch the
        error from an outcome's `result()`, this task fails without a retry.
        """
        tasks = parse.collect("subtasks", new_tasks)
        with open_wait(self._run, "subtasks", name) as step:
            trace_context = get_trace_context()
            encoded = [encode(task, trace_context, is_subtask=True) for task in tasks]
            call = step.subtasks(self._session, encoded, parse.timeout("timeout", timeout))
            return run_wait(self._run, step, call)

    def receive(self, name: str, timeout: Timeout = None, *, topic: str | None = None) -> Any:
        """Takes the task's oldest unread message, and saves it under `name`. Use `send_to_task` to send one.

        ```python
        def handle(task: Task) -> str:
            question = task.receive("question", timeout=3600)
            return task.step("answer", ask_model, question)
        ```

        It only takes a message that was sent with the same `topic`, or with none if you name none. If there's no such
        message, this waits as `sleep` does. Raises `NoMessage` after `timeout`. If you don't catch that, the task fails
        without a retry.
        """
        with open_call(self._run, "receive", _name_receive(name, topic)) as step:
            return _json.decode(self._receive(step, name, topic, timeout))

    def receive_as(self, cls: TypeForm[T], name: str, timeout: Timeout = None, *, topic: str | None = None) -> T:
        """Like `receive`, but reads the message as `cls`.

        If the message doesn't fit, it's consumed anyway, and this raises `InvalidInput`. If the handler then carries
        on, later runs get that error too, even if `cls` has changed. If a message that an earlier run has acted on no
        longer fits, the task fails.

        If you don't catch the error, the task stops at once, and `retry_task(resume=True)` discards the message.
        """
        from .._typed.decoding import check_type

        check_type(cls)
        with open_call(self._run, "receive", _name_receive(name, topic)) as step:
            text = self._receive(step, name, topic, timeout)
            try:
                message = _json.decode_as(cls, "message", text)
            except InvalidInput as error:
                mark(error, step.id)
                step.record_reading(str(error))
                raise
            step.record_reading(None)
            return cast(T, message)

    def _receive(self, step: _native.Step, name: str, topic: str | None, timeout: Timeout) -> str:
        with waiting(self._run, step, "receive", name):
            received = run_wait(self._run, step, step.receive(topic, parse.timeout("timeout", timeout)))

        if received is None:
            error = NoMessage(f"no message arrived in time for `{name}`")
            mark(error, step.id)
            raise error

        message, trace_context = received
        link_to_sender(trace_context)
        return message

    def sleep(self, name: str, duration: Duration) -> None:
        """Waits until `duration` has passed since the task first made this call.

        In a worker, a wait raises `Suspended` to end the handler, which frees its slot without using an attempt. The
        handler runs again when the wait is over. With a task from `claim_task`, a wait simply blocks.

        Any number of waits can be open at once, as in `asyncio.gather` or `asyncio.wait`. They end one at a time, in
        the order in which they ended in storage, and only while no step is running. Cancelling a wait withdraws it.

        Raises `Fatal` if you call it from a step's function, or under a lock.
        """
        with open_wait(self._run, "sleep", name) as step:
            run_wait(self._run, step, step.sleep(parse.time_left("duration", duration)))


def _name_receive(name: str, topic: str | None) -> str:
    return _native.Step.name_receive(parse.text("name", name), parse.optional(parse.text, "topic", topic))


def _request(
    step: _native.Step,
    description: str,
    payload: object,
    diff: str | None,
    quorum: int,
    expires_in: Duration | None,
    question: tuple[str | None, str | None, str | None] | None,
) -> _native.Call[tuple[ApprovalOutcome, str, str | None]]:
    text = _json.encode_input("payload", payload, has_shape=False)
    return step.approval(
        parse.text("description", description),
        payload=text,
        defaults=_json.list_defaults(payload, text),
        diff=parse.optional(parse.text, "diff", diff),
        quorum=parse.integer("quorum", quorum),
        expires_in=parse.optional(parse.seconds, "expires_in", expires_in),
        question=question,
    )


def _require_approved(outcome: ApprovalOutcome, summary: str) -> ApprovalOutcome:
    if outcome.status != "approved":
        raise Denied(summary, status=outcome.status, by=outcome.by, note=outcome.note, outcome=outcome)
    return outcome
