"""Finds the definitions that some modules contain."""

from __future__ import annotations

import importlib
import os
import sys
from types import ModuleType
from typing import Any

from .._definition import Definition
from .._typed.annotations import unwrap_partial

AnyDefinition = Definition[Any, Any]


class Refusal(Exception):
    """The modules can't be served as the user has asked."""


def load_definitions(modules: list[str], only: list[str]) -> tuple[list[AnyDefinition], list[str]]:
    """Imports the modules. Returns the definitions to serve, and the names of those that they merely import.

    A package includes whichever of its submodules have been imported. The rest could be tests, or scripts.
    """
    # The shell completes a module's name as a path.
    modules = [module.removesuffix(".py").replace(os.sep, ".").strip(".") for module in modules]
    for module in modules:
        importlib.import_module(module)

    prefixes = tuple(f"{module}." for module in modules)
    homes = _find_homes()
    named = [each for each in homes if any(f"{home}.".startswith(prefixes) for home in homes[each])]
    paths = {each: f"{homes[each][0]}.{each.name}" for each in homes}
    left_out = sorted(paths[each] for each in homes if each not in named)

    if not named:
        hint = f"name the module of {', '.join(left_out)}" if left_out else "name a module that uses @define()"
        raise Refusal(f"there are no definitions in {', '.join(modules)}; {hint}")
    for definition in named:
        if twin := next((each for each in homes if each.name == definition.name and each is not definition), None):
            raise Refusal(
                f"two definitions are called {definition.name}, in {homes[definition][0]} and {homes[twin][0]}; "
                "rename one of them, as in @define(name=...)"
            )

    names = sorted(definition.name for definition in named)
    if unknown := [name for name in only if name not in names]:
        raise Refusal(f"--only {unknown[0]} isn't one of the definitions, which are: {', '.join(names)}")
    return [definition for definition in named if not only or definition.name in only], left_out


def _find_homes() -> dict[AnyDefinition, list[str]]:
    """Returns every top-level definition in the process, with the modules that may have defined it."""
    holders: dict[AnyDefinition, list[str]] = {}
    for name, module in sorted(sys.modules.items()):
        # `isinstance` and `vars` would evaluate lazy objects, such as Django's settings and Flask's request.
        if issubclass(type(module), ModuleType):
            for value in list(object.__getattribute__(module, "__dict__").values()):
                if issubclass(type(value), Definition):
                    holders.setdefault(value, []).append(name)

    for definition, names in holders.items():
        # If the function's own module doesn't have the definition, another has called `define` on it.
        home = getattr(unwrap_partial(definition.function), "__module__", None)
        if home in names:
            names[:] = [home]
    return holders
