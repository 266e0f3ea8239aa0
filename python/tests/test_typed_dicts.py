"""A `TypedDict` or an `Iterable` comes back whole, although pydantic would drop keys and return one-shot iterators."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date

import pytest
from agentcoord import Fatal, define
from anthropic.types import MessageParam, TextBlock, ToolUseBlock
from openai.types.chat import ChatCompletionMessageParam
from pydantic import BaseModel, ConfigDict, with_config
from test_typed import new_task, returning, run_twice
from typing_extensions import TypedDict

DAY = date(2030, 1, 2)
TEXT = {"type": "text", "text": "hello"}
CALL = {"id": "t", "type": "function", "function": {"name": "f", "arguments": "{}"}}
BLOCKS = [TextBlock(type="text", text="hello"), ToolUseBlock(type="tool_use", id="t", name="f", input={})]


class Note(TypedDict):
    text: str


class DatedNote(Note):
    day: date


@with_config(ConfigDict(extra="forbid"))
class ClosedNote(TypedDict):
    text: str


@dataclass
class Diary:
    days: Iterable[date]
    note: Note


class Chat(BaseModel):
    messages: list[ChatCompletionMessageParam]
    days: Iterable[date] = []


class Shelf(BaseModel):
    notes: list[Note]
    chat: Chat


@pytest.mark.parametrize(
    ("cls", "value"),
    [
        (list[ChatCompletionMessageParam], [{"role": "user", "content": [TEXT]}, {"role": "user", "content": "hi"}]),
        (list[ChatCompletionMessageParam], [{"role": "assistant", "reasoning_content": "r", "tool_calls": [CALL]}]),
        (list[MessageParam], [{"role": "user", "content": [TEXT, {"type": "new", "size": 1}]}]),
        (list[MessageParam], [{"role": "assistant", "content": [block.model_dump() for block in BLOCKS]}]),
        (list[MessageParam], [{"role": "user", "content": "hi"}, {"role": "assistant", "content": BLOCKS}]),
        (Note | DatedNote, {"day": DAY, "mood": "fine", "text": "hi"}),
        (Iterable[date], [DAY]),
        (Diary, Diary([DAY], {"mood": "fine", "text": "hi"})),
    ],
)
def test_a_value_comes_back_as_it_was(coord, caplog, cls, value):
    step = run_twice(coord, lambda task: task.step("get", returning(cls, value)))
    assert repr(step) == repr(new_task(coord, payload=value).payload_as(cls)) == repr(value)
    assert not caplog.messages


def test_a_model_keeps_the_keys_that_were_added_after_it_was_built(coord, caplog, recwarn):
    shelf = Shelf(notes=[{"text": "hi"}], chat=Chat(messages=[]))
    shelf.notes[0]["mood"] = "fine"
    shelf.chat.messages.append({"role": "assistant", "reasoning_content": "r", "tool_calls": [CALL]})

    step = run_twice(coord, lambda task: task.step("get", returning(Shelf, shelf)))
    assert step == new_task(coord, payload=shelf).payload_as(Shelf) == shelf
    assert not caplog.messages and not recwarn.list


@pytest.mark.parametrize(("cls", "value"), [(Iterable[date], ["soon"]), (ClosedNote, {"text": "hi", "mood": "fine"})])
def test_a_value_that_does_not_fit_is_refused_at_once(coord, cls, value):
    with pytest.raises(Fatal, match="doesn't fit"):
        new_task(coord, payload=value).payload_as(cls)


def test_the_iterators_in_a_model_become_lists(coord, enqueue_here, caplog, recwarn):
    messages = [{"role": "user", "content": [TEXT]}]

    def load() -> list[Chat]:
        return [Chat(messages=messages, days=[DAY])]

    def handle(task, chat: Chat) -> list[Chat]:
        return [chat, *task.step("load", load)]

    definition = define(name="chat", max_attempts=1)(handle)
    chat = Chat(messages=messages, days=[DAY])
    task = definition.enqueue(chat)
    coord.work(definition, until_empty=True)

    assert [(each.messages, each.days) for each in [chat, *task.result(0)]] == [(messages, [DAY])] * 3
    assert not caplog.messages and not recwarn.list


def test_a_model_whose_iterator_has_been_read_is_refused(coord):
    chat = Chat(messages=[], days=[DAY])
    list(chat.days)
    with pytest.raises(TypeError, match="has already been read"):
        coord.create_task("chat", payload=chat)
