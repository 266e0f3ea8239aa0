"""Tells a definition that has moved from two that share a name. No module is imported, since that would run it."""

from __future__ import annotations

import ast
import functools
import importlib.util
import sys
from pathlib import Path


def name_module(module: str) -> str | None:
    """Returns the name that other processes would import a module by, which differs for a script."""
    if module not in ("__main__", "__mp_main__"):
        return module

    script = sys.modules.get(module)
    if spec := getattr(script, "__spec__", None):
        return str(spec.name)
    path = Path(getattr(script, "__file__", ""))
    return path.stem if path.suffix == ".py" else None


def both_define(name: str, own: str | None, other: str) -> bool:
    """Returns whether two different modules each have a definition with this name."""
    own_file, other_file = own and _find_source(own), _find_source(other)
    if other_file is None or (own_file and own_file.samefile(other_file)):
        return False

    # A deploy may have moved it out of the worker's module since that was imported.
    if own_file and {name, None}.isdisjoint(_list_definitions(own_file.read_bytes())):
        return False
    return name in _list_definitions(other_file.read_bytes())


def _find_source(module: str) -> Path | None:
    package, *parts = module.split(".")
    try:
        spec = importlib.util.find_spec(package)
    except (ImportError, ValueError):
        return None
    if spec is None:
        return None

    candidates = [Path(spec.origin)] if spec.origin and not parts else []
    for folder in spec.submodule_search_locations or ():
        candidates += [Path(folder, *parts, "__init__.py"), Path(f"{Path(folder, *parts)}.py")]
    return next((path for path in candidates if path.suffix == ".py" and path.is_file()), None)


@functools.lru_cache(maxsize=32)
def _list_definitions(source: bytes) -> set[object]:
    """Returns the names of a file's definitions, with `None` for any that its source doesn't reveal."""
    try:
        tree = ast.parse(source)
    except (SyntaxError, ValueError):
        return {None}

    decorated = {
        decorator: node.name
        for node in ast.walk(tree)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        for decorator in node.decorator_list
    }

    names: set[object] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] == "define":
            given = [each.value for each in node.keywords if each.arg in ("name", None)]
            if not given:
                names.add(decorated.get(node))
            else:
                names.add(given[0].value if isinstance(given[0], ast.Constant) else None)
    return names
