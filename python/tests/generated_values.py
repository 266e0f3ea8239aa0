"""Generates pydantic models and dataclasses, and values of them. A seed gives the same ones in every process.

As a program, this is a worker that checks the values that a test has stored, and returns them.
"""

import dataclasses
import enum
import functools
import itertools
import operator
import random
import sys
from collections.abc import Callable
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic
from agentcoord import CoordinationClient

# A `__post_init__` takes its ID from here, so calling it again gives another.
_serials = itertools.count()


class Color(enum.Enum):
    RED = "red"
    BLUE = "blue"


class Kind(NamedTuple):
    """A type, and a function that makes values of it."""

    type: Any
    make: Callable[[], Any]


class Generator:
    def __init__(self, seed, is_lossy):
        self.random = random.Random(seed)
        self.names = itertools.count()
        self.is_lossy = is_lossy
        """Whether to make fields that can't come back. Their names start with `lost`."""

    def pick(self, *options):
        return self.random.choice(options)

    def kind(self, depth):
        if depth == 0:
            return self.scalar()
        return self.pick(self.scalar_kind, self.record, self.record, self.union, self.container)(depth - 1)

    def scalar_kind(self, _depth):
        return self.scalar()

    def scalar(self):
        zones = [None, timezone.utc, timezone(timedelta(hours=2)), ZoneInfo("Europe/Paris")]
        cls, values = self.pick(
            (int, [0, 7, -(10**20)]),
            (str, ["", "é\n", "2030-01-02"]),
            (float | None, [0.1, None]),
            (Decimal, [Decimal("19.90"), Decimal("0.12345678901234567890123")]),
            (bytes, [b"", b"\xff\0"]),
            (datetime, [datetime(2030, 3, 30, 9, tzinfo=zone) for zone in zones]),
            (set[int], [set(), {3, 1, 2}]),
            (str | date | UUID | Color, ["red", Color.RED, date(2030, 1, 2), "2030-01-02", UUID(int=7)]),
            (list[int] | tuple[int, ...], [[1], (1,)]),
            (dict[int, timedelta], [{}, {7: timedelta(days=1.5)}]),
        )
        return Kind(cls, lambda: self.pick(*values))

    def container(self, depth):
        item = self.pick(self.kind, self.union)(depth)
        other = self.record(depth)

        def make_items():
            return [item.make() for _ in range(self.random.randrange(4))]

        return self.pick(
            Kind(list[item.type], make_items),
            Kind(tuple[item.type, ...], lambda: tuple(make_items())),
            Kind(dict[str, item.type], lambda: dict(zip("z/a", make_items(), strict=False))),
            Kind(tuple[item.type, other.type], lambda: (item.make(), other.make())),
            Kind(item.type | None, lambda: self.pick(item.make, lambda: None)()),
        )

    def union(self, depth):
        """Makes a union whose JSON doesn't say which member it is: two twins, and a subclass of one."""
        define = self.pick(self.model, self.dataclass)
        fields = self.fields(depth)
        members = [define(fields), define(fields)]
        members.append(define(self.fields(0), members[0]))
        self.random.shuffle(members)
        cls = functools.reduce(operator.or_, [member.type for member in members])
        return Kind(cls, lambda: self.pick(*members).make())

    def record(self, depth):
        return self.pick(self.model, self.model, self.dataclass, self.root_model)(self.fields(depth))

    def fields(self, depth):
        return {f"field{next(self.names)}": self.kind(depth) for _ in range(self.random.randint(1, 3))}

    def root_model(self, fields):
        kind = next(iter(fields.values()))
        cls = pydantic.create_model(f"Root{next(self.names)}", __base__=pydantic.RootModel, root=(kind.type, ...))
        return Kind(cls, lambda: cls(kind.make()))

    def model(self, fields, base=None):
        definitions, makers, optional = {}, {}, []
        for name, kind in {**fields, **self.special_fields()}.items():
            options = self.pick({}, {}, {"alias": name.upper()}, {"validation_alias": name.upper()})
            key = name.upper() if options else name
            if name.startswith("lost_excluded"):
                options = {**options, "exclude": True, "default": 0}
            elif self.pick(True, False):
                # Its type and its validators never see this default.
                options = {**options, "default": None}
                optional.append(key)
            definitions[name] = (kind.type, pydantic.Field(**options))
            makers[key] = kind.make

        parent = base.type if base else pydantic.BaseModel
        config = self.pick({}, {"frozen": True}, {"validate_assignment": True}, {"extra": "forbid"})
        cls = pydantic.create_model(f"Model{next(self.names)}", __base__=parent, __cls_kwargs__=config, **definitions)

        def make_arguments():
            own = {key: make() for key, make in makers.items() if key not in optional or self.pick(True, False)}
            return {**parent.make_arguments(), **own} if base else own

        cls.make_arguments = staticmethod(make_arguments)
        return Kind(cls, lambda: cls(**make_arguments()))

    def special_fields(self):
        """Makes a field whose validator isn't idempotent, and perhaps one that can't come back."""
        cents = Annotated[int, pydantic.BeforeValidator(lambda dollars: dollars * 100)]
        item = self.dataclass({"number": Kind(int, lambda: self.random.randrange(9))})
        backwards = Annotated[list[item.type], pydantic.AfterValidator(lambda items: items[::-1])]
        kind = self.pick(
            Kind(cents, lambda: 19),
            Kind(list[cents] | None, lambda: [1, 2]),
            Kind(Annotated[str, pydantic.AfterValidator(lambda text: f"<{text}>")], lambda: "a"),
            Kind(backwards, lambda: [item.make(), item.make()]),
        )
        fields = self.pick({}, {f"converted{next(self.names)}": kind})
        if self.is_lossy and self.pick(True, False):
            name, kind = self.pick(("lost_excluded", Kind(int, lambda: 1)), ("lost_vague", Kind(Any, item.make)))
            fields[f"{name}{next(self.names)}"] = kind
        return fields

    def dataclass(self, fields, base=None):
        definitions = [(name, kind.type) for name, kind in fields.items()]
        namespace = {}
        if self.pick(True, False) and not base:
            definitions.append(("serial", int, dataclasses.field(init=False, default=0)))
            namespace["__post_init__"] = lambda self: object.__setattr__(self, "serial", next(_serials))

        bases = (base.type,) if base else ()
        name = f"Data{next(self.names)}"
        cls = dataclasses.make_dataclass(name, definitions, bases=bases, namespace=namespace, kw_only=True)
        cls.kinds = {**getattr(cls, "kinds", {}), **fields}
        return Kind(cls, lambda: cls(**{name: kind.make() for name, kind in cls.kinds.items()}))


def generate(seed, is_lossy=False):
    """Returns a type, and a value of it that has an object in it."""
    generator = Generator(seed, is_lossy)
    kind = generator.pick(generator.record, generator.union)(2)
    return generator.pick(
        (kind.type, kind.make()),
        (list[kind.type], [kind.make() for _ in range(3)]),
        (dict[str, kind.type | date], {"b": kind.make(), "a": date(2030, 1, 2)}),
    )


def list_parts(value, path=""):
    """Lists all that a program could tell about a value. This shares no code with the package's own comparison."""
    if isinstance(value, pydantic.BaseModel):
        parts = [(name, part, name in value.model_fields_set) for name, part in value]
    elif dataclasses.is_dataclass(value):
        parts = [(name, part, True) for name, part in sorted(vars(value).items())]
    elif isinstance(value, dict | list | tuple):
        parts = [(key, part, True) for key, part in (value.items() if isinstance(value, dict) else enumerate(value))]
    elif isinstance(value, datetime):
        return [f"{path} = {value.isoformat()} {getattr(value.tzinfo, 'key', None)}"]
    else:
        return [f"{path} = {sorted(value) if isinstance(value, set) else value!r}"]

    lines = [f"{path} is a {type(value).__name__}"]
    for key, part, is_set in parts:
        lines += list_parts(part, f"{path}/{key!r}{'' if is_set else ' (unset)'}")
    return lines


def check_and_return(task):
    cls, _ = generate(int(task.title))
    expected = task.receive("parts", timeout=0)
    assert list_parts(task.payload_as(cls)) == expected, "the payload"
    assert list_parts(task.step_as(cls, "step", sys.exit)) == expected, "the step"
    assert list_parts(task.receive_as(cls, "saved")) == expected, "the saved message"
    assert list_parts(task.receive_as(cls, "unread")) == expected, "the unread message"
    return task.payload_as(cls)


if __name__ == "__main__":
    with CoordinationClient.session("reader") as coord:
        coord.work(check_and_return, until_empty=True)
