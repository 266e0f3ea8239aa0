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
method except `locks`, `semaphore`, `watch_task`, `payload_as` and `EventStream.close`. `FileLock` is another name for
`Lock`. The [guide](../guides/python.md) has examples.

A `Duration` is a number of seconds or a `timedelta`. A `timeout`, `wait` or `grace` can also be `None`, which means no
limit. `Words` and `Paths` are one string or path, or an iterable of them.

This page is generated from the package by `python/tests/test_reference.py`.
"""
SECTIONS = {
    "Sessions, locks and tasks": ["blocking.py", "_new_task.py", "_sync/semaphore.py", "_sync/events.py"],
    "Views": ["_sync/views.py"],
    "Records": ["records.py", "_native.pyi"],
    "Exceptions": ["errors.py"],
    "Testing": ["_sync/testing.py"],
}


def one_line(text):
    return " ".join((text or "").split())


def signature(function):
    """Formats a method without its parameters' types, which would triple its length."""
    arguments = function.args
    del (arguments.posonlyargs or arguments.args)[0]
    for argument in ast.walk(arguments):
        if isinstance(argument, ast.arg):
            argument.annotation = None

    returns = ast.unparse(function.returns).replace("builtins.", "")
    return f"{function.name}({ast.unparse(arguments)})" + ("" if returns == "None" else f" -> {returns}")


def attributes(statements):
    """Yields the declaration and the docstring of each public attribute that the statements assign."""
    for statement, following in pairwise([*statements, None]):
        if isinstance(statement, ast.AnnAssign):
            name, annotation = ast.unparse(statement.target), f": {ast.unparse(statement.annotation)}"
        elif isinstance(statement, ast.Assign):
            name, annotation = ast.unparse(statement.targets[0]), ""
        else:
            continue

        name = name.removeprefix("self.")
        if not name.startswith("_"):
            has_docstring = isinstance(following, ast.Expr) and isinstance(following.value, ast.Constant)
            yield name + annotation, following.value.value if has_docstring else None


def members(cls):
    found = list(attributes(cls.body))
    declares_attributes = bool(found)

    for function in (node for node in cls.body if isinstance(node, ast.FunctionDef)):
        if function.name == "__init__" and not declares_attributes:
            found += attributes(function.body)
        elif "property" in map(ast.unparse, function.decorator_list):
            found.append((f"{function.name}: {ast.unparse(function.returns)}", ast.get_docstring(function)))
        elif f"{function.name}.setter" in map(ast.unparse, function.decorator_list):
            continue
        elif not function.name.startswith("_"):
            found.append((signature(function), ast.get_docstring(function)))
    return found


def describe(cls):
    found = members(cls)
    if cls.name == "Task":
        found += members(ast.parse((PACKAGE / "_sync/workflow.py").read_text()).body[-1])
    paragraphs = [f"### {cls.name}", one_line(ast.get_docstring(cls))]

    inherited = [f"everything in `{base.id}`" for base in cls.bases if base.id.endswith("Info")]
    if plain := inherited + [f"`{declaration}`" for declaration, docstring in found if not docstring]:
        paragraphs.append(f"Attributes: {', '.join(plain)}.")
    if explained := [f"- `{declaration}`: {one_line(docstring)}" for declaration, docstring in found if docstring]:
        paragraphs.append("\n".join(explained))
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
    assert not missing, "add their modules to SECTIONS"

    page = INTRODUCTION + "\n" + "\n\n".join(parts) + "\n"
    if not PAGE.exists() or PAGE.read_text() != page:
        PAGE.write_text(page)
        pytest.fail(f"{PAGE} was out of date and has been regenerated: review it and commit it")
