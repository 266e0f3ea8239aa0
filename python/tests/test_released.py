"""What users have written for an earlier release works with this one."""

from __future__ import annotations

import inspect
import subprocess
import sys
from pathlib import Path

import agentcoord
import pytest
from agentcoord import aio, errors, testing

COMPAT = Path(__file__).parents[2] / "compat"
PROGRAMS = sorted((COMPAT / "python").glob("*.py"))


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda program: program.stem)
def test_program_of_a_user_works(program: Path, home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AGENTCOORD_BACKEND", "files")
    done = subprocess.run([sys.executable, program], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def names() -> set[str]:
    """Returns all public names of the package, with the parameters of functions and the fields of exceptions."""
    found = set()
    for module in (agentcoord, aio, errors, testing):
        for name, item in vars(module).items():
            if not inspect.isclass(item) or not item.__module__.startswith("agentcoord"):
                continue
            if name not in getattr(module, "__all__", [name]) and not issubclass(item, Exception):
                continue
            found.add(f"{module.__name__}.{name}")
            found |= {f"{module.__name__}.{name}.{field}" for field in inspect.get_annotations(item) if field[0] != "_"}
            for verb, function in inspect.getmembers(item, inspect.isroutine):
                if verb.startswith("_") or getattr(function, "__module__", None) is None:
                    continue
                found.add(f"{module.__name__}.{name}.{verb}")
                parameters = list(inspect.signature(function).parameters.values())
                for place, parameter in enumerate(parameters):
                    if parameter.name == "self":
                        continue
                    by_name = f"{module.__name__}.{name}.{verb} {parameter.name}"
                    found.add(by_name)
                    if parameter.kind is parameter.POSITIONAL_OR_KEYWORD:
                        found.add(f"{by_name}, place {place}")
    return found


def test_names_stay() -> None:
    file = COMPAT / "lists/python.txt"
    listed = set(file.read_text().splitlines()) if file.exists() else set()
    found = names()
    gone = sorted(listed - found)
    assert not gone, f"programs of users may rely on {gone}: keep the old names; see CONTRIBUTING.md"
    if found != listed:
        file.write_text("\n".join(sorted(found)) + "\n")
        pytest.fail(f"{file} has new lines, {sorted(found - listed)}: check their names, which stay, and commit it")
