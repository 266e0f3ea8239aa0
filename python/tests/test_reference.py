"""Generates docs/reference/python.md from the package's sources, and fails if the page was out of date."""

import ast
import inspect
from itertools import pairwise
from pathlib import Path

import agentcoord
import pytest
from agentcoord import testing

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs/reference/python.md"
PACKAGE = ROOT / "python/agentcoord"

INTRODUCTION = """\
# Python reference

Everything here can be imported from `agentcoord`, apart from `agentcoord.testing.WorkflowTest`. For asyncio, use
`agentcoord.testing.AsyncWorkflowTest` and the classes in `agentcoord.aio`, and await every
method except `locks`, `semaphore`, `limiter`, `watch_task`, `stream`, `payload_as` and a stream's `close`.
Definitions and handles are the same in both, and have `aenqueue`, `asend` and `aresult` for asyncio.
`FileLock` is another name for
`Lock`. The [guide](../guides/python.md) has examples.

In the examples, `coord` is an open session, and `ask_model` stands for your own code. The signatures use these aliases:

| Alias | What you can pass |
|---|---|
| `Duration` | a number of seconds, or a `timedelta` |
| `Timeout` | a `Duration`, or `None` for no limit |
| `Words` | a string, or an iterable of strings |
| `Path`, `Paths` | a string or a path object; for `Paths`, also an iterable of them |
| `Priority` | 1 to 5, `"low"`, `"normal"` or `"high"` |
| `Handler[Task]` | a function that takes a `Task` |
| `Around[Task]` | a function that takes a `Task` and returns a context manager |
| `Definitions` | a `Definition`, or an iterable of them |
| `StopEvent` | a `threading.Event`, or an `asyncio.Event` in `agentcoord.aio` |

This page is generated from the package by `python/tests/test_reference.py`.
"""
SECTIONS = {
    "Sessions, locks and tasks": ["blocking.py", "_new_task.py", "_sync/semaphore.py"],
    "Steps": ["_step.py"],
    "Streams": ["_sync/chunks.py", "_sync/events.py"],
    "Definitions": ["_definition.py", "_calling/builder.py"],
    "Rate limits": ["_sync/limiter.py"],
    "Views": ["_sync/views.py"],
    "Records": ["records.py", "_votes.py", "_native.pyi"],
    "Exceptions": ["errors.py"],
    "Testing": ["testing/_sync.py"],
}


def one_line(text):
    return " ".join((text or "").split())


def signature(name, function):
    """Formats a method as it's called, with a line for each parameter if it's long."""
    arguments = function.args
    positional = [*arguments.posonlyargs, *arguments.args]
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults

    parameters = list(map(parameter, positional[1:], defaults[1:]))
    if arguments.posonlyargs:
        parameters.insert(len(arguments.posonlyargs) - 1, "/")
    if arguments.vararg:
        parameters.append(f"*{parameter(arguments.vararg)}")
    elif arguments.kwonlyargs:
        parameters.append("*")
    parameters += map(parameter, arguments.kwonlyargs, arguments.kw_defaults)
    if arguments.kwarg:
        parameters.append(f"**{parameter(arguments.kwarg)}")

    returns = "" if function.name == "__init__" else f" -> {ast.unparse(function.returns)}".replace("builtins.", "")
    text = f"{name}({', '.join(parameters)}){returns}"
    if len(text) > 80:
        text = "\n".join([f"{name}(", *(f"    {one}," for one in parameters), f"){returns}"])
    prefix = "async " if isinstance(function, ast.AsyncFunctionDef) else ""
    return f"```python\n{prefix}{text}\n```"


def parameter(argument, default=None):
    return ast.unparse(argument) + (f" = {ast.unparse(default)}" if default else "")


def attributes(statements):
    """Yields the declaration and the docstring of each public attribute that the statements assign."""
    for statement, following in pairwise([*statements, None]):
        if isinstance(statement, ast.AnnAssign):
            name, annotation = ast.unparse(statement.target), f": {ast.unparse(statement.annotation)}"
        elif isinstance(statement, ast.Assign):
            name, annotation = ast.unparse(statement.targets[0]), ""
        else:
            continue

        # The fields of a dataclass, unlike what a constructor assigns, can have defaults.
        if isinstance(statement.value, ast.Constant | ast.Tuple) and not name.startswith("self."):
            annotation += f" = {ast.unparse(statement.value)}"

        name = name.removeprefix("self.")
        if not name.startswith("_"):
            has_docstring = isinstance(following, ast.Expr) and isinstance(following.value, ast.Constant)
            yield name + annotation, following.value.value if has_docstring else None


def members(body):
    """Returns the public attributes and methods in the body of a class."""
    found = list(attributes(body))
    declares_attributes = bool(found)
    methods = []

    for function in (node for node in body if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)):
        decorators = list(map(ast.unparse, function.decorator_list))
        if function.name == "__init__" and not declares_attributes:
            found += attributes(function.body)
        elif function.name.startswith("_") or {f"{function.name}.setter", "overload"} & set(decorators):
            continue
        elif "property" in decorators:
            found.append((f"{function.name}: {ast.unparse(function.returns)}", ast.get_docstring(function)))
        else:
            methods.append(function)
    return found, methods


def describe(cls):
    body = cls.body
    if cls.name == "Task":
        module = ast.parse((PACKAGE / "_sync/workflow.py").read_text())
        body = body + next(node for node in module.body if isinstance(node, ast.ClassDef)).body
    found, methods = members(body)

    paragraphs = [f"### {cls.name}"]
    # Programs get the other classes from a session.
    if cls.name in {"Snooze", "TempWorkspace", "WorkflowTest"}:
        paragraphs += [signature(cls.name, node) for node in body if getattr(node, "name", None) == "__init__"]
    paragraphs.append(ast.get_docstring(cls))

    bases = map(ast.unparse, cls.bases)
    items = [f"- Everything in [`{base}`](#{base.lower()})" for base in bases if base.endswith("Info")]
    for declaration, docstring in found:
        items.append(f"- `{declaration}`: {one_line(docstring)}" if docstring else f"- `{declaration}`")
    if items:
        paragraphs.append("\n".join(items))

    for method in methods:
        assert ast.get_docstring(method), f"{cls.name}.{method.name} needs a docstring"
        paragraphs += [f"#### {cls.name}.{method.name}", signature(method.name, method), ast.get_docstring(method)]
    return "\n\n".join(paragraphs)


def test_the_reference_describes_every_public_class():
    missing = {name for name in agentcoord.__all__ if inspect.isclass(getattr(agentcoord, name))} - {"FileLock"}
    missing |= set(testing.__all__) - {"AsyncWorkflowTest"}
    parts = []
    for title, files in SECTIONS.items():
        parts.append(f"## {title}")
        for node in (node for file in files for node in ast.parse((PACKAGE / file).read_text()).body):
            if isinstance(node, ast.ClassDef) and node.name in missing:
                missing.remove(node.name)
                parts.append(describe(node))
            elif isinstance(node, ast.FunctionDef) and node.name in agentcoord.__all__ and not node.decorator_list:
                parts.append(f"### {node.name}\n\n{ast.get_docstring(node)}")
    assert not missing, "add their modules to SECTIONS"

    page = INTRODUCTION + "\n" + "\n\n".join(parts) + "\n"
    if not PAGE.exists() or PAGE.read_text() != page:
        PAGE.write_text(page)
        pytest.fail(f"{PAGE} was out of date and has been regenerated: review it and commit it")
