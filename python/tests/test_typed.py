"""Steps, payloads and results that have types."""

from __future__ import annotations

import asyncio
import functools
import subprocess
import sys
import threading
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Awaitable, Mapping
from dataclasses import dataclass, make_dataclass
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Generic, NamedTuple, TypedDict, TypeVar
from uuid import UUID, uuid4

import pytest
from agentcoord import Fatal, InvalidInput, aio
from clients import async_test
from pydantic import BaseModel, Field, HttpUrl, PlainSerializer, RootModel, SecretStr, computed_field

if TYPE_CHECKING:
    from sqlite3 import Connection

T = TypeVar("T")
PNG = b"\x89PNG\xff\0"
NOON = datetime(2030, 1, 2, 12, tzinfo=timezone.utc)


class Risk(str, Enum):
    HIGH = "high"


class Pair(NamedTuple):
    left: int
    right: int


@dataclass
class Cat:
    name: str


@dataclass
class Dog:
    name: str


@dataclass
class Puppy(Dog):
    weeks: int


# Its name doesn't lead back to it, so it can't be inferred.
LocalDog = make_dataclass("Dog", [("name", str)], namespace={"__qualname__": "<locals>.Dog"})


class Page(BaseModel, Generic[T]):
    items: list[T]


class Order(BaseModel, strict=True, extra="forbid"):
    id: UUID = Field(default_factory=uuid4)
    sender: str = Field(validation_alias="from", serialization_alias="sentBy")
    prices: dict[int, Decimal] = {7: Decimal("19.90"), 8: Decimal("0.12345678901234567890123")}
    risk: Risk = Risk.HIGH
    photo: bytes = PNG
    window: tuple[datetime, timedelta] = (NOON, timedelta(days=1.5))
    link: HttpUrl = HttpUrl("https://example.org/")

    @computed_field
    def count(self) -> int:
        return len(self.prices)


class Login(BaseModel):
    password: SecretStr


class SharedLogin(BaseModel):
    password: Annotated[SecretStr, PlainSerializer(SecretStr.get_secret_value, when_used="json")]


VALUES = [
    (Order, Order(**{"from": "ada"})),
    (Page[Cat], Page[Cat](items=[Cat("Tom")])),
    (RootModel[list[date]], RootModel[list[date]]([NOON.date()])),
    (dict[UUID, list[Cat | None]], {uuid4(): [Cat("Tom"), None]}),
    (tuple[bytes, Path, set[int]], (PNG, Path("a/b"), {1, 2})),
    (Annotated[Cat, {"unhashable": True}], Cat("Tom")),
    (SharedLogin, SharedLogin(password="public")),
]


def returning(cls, value):
    def function():
        return value

    function.__annotations__["return"] = cls
    return function


def new_task(coord, **options):
    return coord.claim_task_by_id(coord.create_task("typed", **options))


def restart(coord, task):
    task.release()
    return coord.claim_task_by_id(task.id)


def run_twice(coord, call):
    """Returns what a call returns, after checking that a replay returns the same."""
    task = new_task(coord)
    first = call(task)
    assert repr(call(restart(coord, task))) == repr(first)
    return first


@pytest.mark.parametrize(("cls", "value"), [*VALUES, (Cat | Dog, Dog("Rex")), (str | datetime, datetime(2030, 1, 2))])
def test_a_step_returns_the_type_that_it_declares(coord, caplog, cls, value):
    assert run_twice(coord, lambda task: task.step("get", returning(cls, value))) == value
    assert run_twice(coord, lambda task: task.step_as(cls, "get", lambda: value)) == value
    assert not caplog.messages


@pytest.mark.parametrize(("cls", "value"), VALUES)
def test_payloads_and_results_take_the_same_values(coord, cls, value):
    task_id = coord.create_task("echo", payload=value)
    coord.work(lambda task: task.payload_as(cls), until_empty=True)
    assert coord.wait_task(task_id).result_as(cls) == value


def test_the_type_is_found_for_any_kind_of_function(coord):
    @dataclass
    class Local:
        name: str

    class Shelter:
        def __call__(self, database: Connection | None = None) -> Cat:
            return Cat("Tom")

    def create_local(name) -> Local:
        return Local(name)

    def create(cls: type[T]) -> T:
        return cls("Tom")

    def create_several(cls: type[T]) -> list[T]:
        return [cls("Tom")]

    def check(function, *args):
        assert run_twice(coord, lambda task: task.step("get", function, *args)) == function(*args)

    check(Cat, "Tom")
    check(Shelter())
    check(Shelter().__call__)
    check(functools.cache(create_local), "Tom")
    check(functools.partial(create, cls=Local))
    check(create_several, Dog)
    check(Page[int].model_validate_json, '{"items": [1]}')
    assert isinstance(run_twice(coord, lambda task: task.step("now", datetime.now)), datetime)
    assert isinstance(run_twice(coord, lambda task: task.step("id", uuid4)), UUID)


@async_test
async def test_asynchronous_functions_have_types_too(workspace):
    async def adopt() -> Cat:
        return Cat("Tom")

    def start() -> Awaitable[Cat]:
        return adopt()

    async with aio.CoordinationClient.session("amber") as coord:
        task = await coord.claim_task_by_id(await coord.create_task("adopt", payload=Cat("Tom")))
        cats = [await task.step("a", adopt), await task.step("b", start), await task.step_as(Cat, "c", lambda: adopt())]
        cats.append(await task.step("d", asyncio.to_thread, returning(Cat, Cat("Tom"))))
        assert cats == [task.payload_as(Cat)] * 4


CHANGED_BY_JSON = [
    (dict[int, str], {7: "a"}),
    (list[dict[str, dict[bool, int]]], [{"votes": {True: 3}}]),
    (Counter[int], Counter([7, 7])),
    (Counter[str], Counter("aab")),
    (defaultdict[str, list[int]], defaultdict(list, a=[1])),
    (OrderedDict[str, int], OrderedDict(a=1)),
    (dict[str, Counter[str]], {"words": Counter("aab")}),
    (list[Risk], [Risk.HIGH]),
    (Pair, Pair(1, 2)),
    (list[Cat], [Cat("Tom")]),
    (tuple[Risk, Risk], (Risk.HIGH, Risk.HIGH)),
]


@pytest.mark.parametrize(("cls", "value"), CHANGED_BY_JSON)
def test_a_result_that_json_would_change_comes_back_as_its_declared_type(coord, cls, value):
    assert repr(run_twice(coord, lambda task: task.step("get", returning(cls, value)))) == repr(value)
    assert repr(run_twice(coord, lambda task: task.section("get", returning(cls, value)))) == repr(value)


class Report(BaseModel):
    details: dict[str, Any]


@pytest.mark.parametrize(
    ("cls", "value", "missing", "as_json"),
    [
        (defaultdict[str, int], defaultdict(lambda: 5, a=1), "has defaultdict(<lambda>), which", {"a": 1}),
        (Report, Report(details={"n": Counter("a")}), "Counter in `details`", {"details": {"n": {"a": 1}}}),
        (Report, Report(details={"by": {7: 1}}), "int in `details`", {"details": {"by": {"7": 1}}}),
    ],
)
def test_a_vague_type_fails_until_the_handler_asks_for_json(coord, cls, value, missing, as_json):
    task_id = coord.create_task("quote")
    for function in (returning(cls, value), returning(cls, None)):
        assert coord.work(lambda task, function=function: task.step("get", function), until_empty=True).failed == 1
        assert missing in coord.tasks.get(task_id).error
        coord.retry_task(task_id)

    assert coord.claim_task().step_as(dict, "get", returning(cls, None)) == as_json


class Reply(TypedDict):
    status: int


@dataclass
class Tally:
    counts: dict[str, int]


@pytest.mark.parametrize(
    ("cls", "value", "expected"),
    [
        (int, HTTPStatus.OK, 200),
        (str | None, Risk.HIGH, "high"),
        (dict[str, str], {"risk": Risk.HIGH}, {"risk": "high"}),
        (dict[str, int], {Risk.HIGH: 1}, {"high": 1}),
        (dict[int, list[str]], {7: [Risk.HIGH]}, {7: ["high"]}),
        (set[str], {Risk.HIGH}, {"high"}),
        (Reply, {"status": HTTPStatus.OK}, {"status": 200}),
        (dict[str, list[int]], defaultdict(list, a=[1]), {"a": [1]}),
        (Mapping[str, int], Counter("a"), {"a": 1}),
        (Tally, Tally(Counter("a")), Tally({"a": 1})),
    ],
)
def test_a_subclass_comes_back_as_the_built_in_class_that_is_declared(coord, caplog, cls, value, expected):
    assert repr(run_twice(coord, lambda task: task.step("get", returning(cls, value)))) == repr(expected)
    assert not caplog.messages


def test_a_key_that_json_cannot_have_is_named(coord):
    with pytest.raises(Fatal, match="a tuple can't be a key in JSON; use string keys, or a list of pairs"):
        new_task(coord).step("get", returning(dict[tuple[int, int], int], {(1, 2): 3}))


def test_ordinary_results_need_no_type(coord, caplog):
    class Text(str):
        pass

    values = [None, "", 0.1, 2**70, {}, [[1, {"7": None}]]]
    values += [Text("a"), {Text("a"): 1}, Decimal("19.90"), [{"n": number} for number in range(100)], "\ud800"]
    values.append(new_task(coord, payload={"price": Decimal("1.10")}).payload)

    for value in values:
        assert run_twice(coord, lambda task, value=value: task.step("get", lambda: value)) == value
    assert not caplog.messages


def test_standard_types_come_back_under_a_vague_type(coord, caplog):
    row = {"id": uuid4(), "at": [NOON, NOON.date(), "2030-01-02"], "total": Decimal("19.90"), "photo": PNG}
    for cls, value in [(dict, row), (list[dict[str, Any]], [row]), (Report, Report(details=row))]:
        function = returning(cls, value)
        assert run_twice(coord, lambda task, function=function: task.step("get", function)) == value

    task = new_task(coord, payload=Report(details=row))
    assert task.payload_as(Report).details == row and not caplog.messages
    assert task.payload_as(dict)["details"]["id"] == str(row["id"])


def test_step_as_converts_a_result(coord, caplog):
    assert run_twice(coord, lambda task: task.step_as(dict[str, float], "get", lambda: {7: Decimal(2)})) == {"7": 2}
    assert run_twice(coord, lambda task: task.step_as(Dog, "get", Cat, "Tom")) == Dog("Tom")
    assert not caplog.messages


def test_an_untyped_field_may_hold_what_keeps_its_data(coord, caplog, monkeypatch):
    monkeypatch.setattr("agentcoord._workflow.results.changes._reported", set())
    report = Report(details={"pet": Cat("Tom"), "size": (1, 2), "risk": Risk.HIGH})
    returned = run_twice(coord, lambda task: task.step("get", returning(Report, report)))
    assert returned.details == {"pet": {"name": "Tom"}, "size": [1, 2], "risk": "high"}
    assert "`details`: Cat comes back as dict" in caplog.text


@pytest.mark.parametrize("cls", [Cat, Cat | dict, "Undefined", threading.Thread])
def test_a_plain_result_ignores_its_annotation(coord, caplog, cls):
    function = returning(cls, {"name": "Tom", "toys": (1, 2)})
    assert run_twice(coord, lambda task: task.step("get", function)) == {"name": "Tom", "toys": [1, 2]}
    assert not caplog.messages


@pytest.mark.parametrize(
    ("function", "advice"),
    [
        (lambda: LocalDog("Rex"), "task.step_as"),
        (returning("Connection", LocalDog("Rex")), "task.step_as"),
        (returning(Cat, LocalDog("Rex")), "has Dog, which its type doesn't restore"),
        (returning(Puppy, LocalDog("Rex")), "doesn't fit Puppy (weeks: Field required); make the type accept it"),
    ],
)
def test_a_result_survives_a_mistake_in_its_type(coord, function, advice):
    task_id = coord.create_task("adopt")
    for _ in range(2):
        assert coord.work(lambda task: task.step("get", function), until_empty=True).failed == 1
        error = coord.tasks.get(task_id).error
        assert advice in error and "Rex" not in error
        coord.retry_task(task_id)

    assert coord.tasks.steps(task_id)[0].result == {"name": "Rex"}
    assert coord.claim_task().step_as(Dog, "get", pytest.fail) == Dog("Rex")


@pytest.mark.parametrize("cls", [threading.Thread, make_dataclass("Broken", [("part", "Undefined")]), "Cat"])
def test_an_unusable_type_is_refused_before_the_call(coord, cls):
    with pytest.raises(Fatal, match="a type"):
        new_task(coord).step_as(cls, "get", pytest.fail)


def test_a_payload_or_result_that_does_not_fit_says_why(coord):
    task = new_task(coord, payload={"name": 7})
    with pytest.raises(Fatal, match=r"the payload doesn't fit Cat \(name: "):
        task.payload_as(Cat)

    task.complete()
    assert coord.wait_task(task.id).result_as(Cat | None) is None
    with pytest.raises(InvalidInput, match="doesn't fit Cat"):
        coord.wait_task(task.id).result_as(Cat)


def test_other_programs_see_ordinary_json(coord):
    stored = new_task(coord, payload=[Cat("Tom"), NOON, set("fedcba"), b"\xff"]).payload
    assert stored == [{"name": "Tom"}, "2030-01-02T12:00:00+00:00", list("abcdef"), {"$base64": "/w=="}]


@pytest.mark.parametrize(("value", "advice"), [(Login(password="hunter2"), "leave it out"), (iter([1]), "in a list")])
def test_secrets_and_iterators_are_refused(coord, value, advice):
    with pytest.raises(TypeError, match=advice):
        coord.create_task("refused", payload=[value])


def test_a_result_is_kept_until_pydantic_is_installed(coord):
    task_id = coord.create_task("adopt")
    program = """if True:
        import dataclasses, sys
        sys.modules["pydantic"] = sys.modules["pydantic_core"] = None
        from agentcoord import CoordinationClient

        Cat = dataclasses.make_dataclass("Cat", ["name"])
        with CoordinationClient.session("bare") as coord:
            coord.work(lambda task: task.step("get", Cat, "Tom"), until_empty=True)
    """
    subprocess.run([sys.executable, "-c", program], check=True)
    assert "pip install" in coord.tasks.get(task_id).error

    coord.retry_task(task_id)
    assert coord.claim_task().step("get", Cat, "another") == Cat("Tom")


def test_optional_packages_are_only_loaded_on_demand(home):
    program = """if True:
        import sys, agentcoord
        assert not {"agentcoord._typed.encoding", "asyncio", "base64", "uuid"} & sys.modules.keys()

        with agentcoord.TempWorkspace().session("plain") as coord:
            coord.create_task("plain", payload=[1])
            assert coord.work(lambda task: task.step("copy", list, task.payload), until_empty=True).completed
        assert not {"anthropic", "openai", "opentelemetry", "pydantic_core", "typing_extensions"} & sys.modules.keys()
    """
    subprocess.run([sys.executable, "-c", program], check=True)
