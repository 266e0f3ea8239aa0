"""Writes THIRD-PARTY-NOTICES.txt, with the licenses of the code that's compiled into the CLI and the native module.

Run it in the repository root. Its arguments are extra license files to append. The result covers every platform, so
all the packages can share it.
"""

import json
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

OUTPUT = Path("THIRD-PARTY-NOTICES.txt")

LICENSE_NAME = re.compile(r"((un)?licen[cs]e|copying|copyright|notices?|authors)\b", re.IGNORECASE)

INTRODUCTION = """\
AgentCoord includes the third-party software that's listed here. Some of it is only used on certain platforms.
The numbers refer to the license texts that follow the list.

SQLite
  In the public domain: https://sqlite.org/copyright.html

The Rust standard library
  License: MIT OR Apache-2.0
  Authors: The Rust Project Contributors
  Repository: https://github.com/rust-lang/rust
"""


def run_cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments], encoding="utf-8")


def list_shipped_crates() -> list[dict[str, Any]]:
    """Returns the metadata of the third-party crates that the CLI and the native module depend on at run time."""
    # `cargo metadata` alone would include the crates that only the tests' features turn on.
    packages = ["--package=agentcoord-cli", "--package=agentcoord-python"]
    tree = run_cargo("tree", *packages, "--edges=normal", "--target=all", "--prefix=none", "--color=never")
    shipped = {tuple(line.split()[:2]) for line in tree.splitlines()}

    crates = json.loads(run_cargo("metadata", "--format-version=1"))["packages"]
    return [crate for crate in crates if crate["source"] and (crate["name"], f"v{crate['version']}") in shipped]


def read_licenses(crate: dict[str, Any]) -> list[str]:
    """Reads a crate's license files, including those in subdirectories, which cover code that it has vendored."""
    root = Path(crate["manifest_path"]).parent
    paths = {path for path in root.rglob("*") if LICENSE_NAME.match(path.name) and path.is_file()}
    if crate["license_file"]:
        paths.add(root / crate["license_file"])
    return [path.read_text(encoding="utf-8", errors="replace") for path in sorted(paths)]


def write_notices(extra_files: Sequence[str] = ()) -> None:
    # Most crates have the same few texts, apart from their white space.
    numbers: dict[str, int] = {}
    entries = [INTRODUCTION]
    texts = []

    for crate in list_shipped_crates():
        references = set()
        for text in read_licenses(crate):
            key = " ".join(text.split())
            if key not in numbers:
                numbers[key] = len(numbers) + 1
                texts.append(f"======== Text {numbers[key]} ========\n\n{text}")
            references.add(numbers[key])

        fields = {
            "License": crate["license"],
            "Authors": ", ".join(crate["authors"]),
            "Repository": crate["repository"],
            "Texts": ", ".join(map(str, sorted(references))),
        }
        details = "".join(f"  {name}: {value}\n" for name, value in fields.items() if value)
        entries.append(f"{crate['name']} {crate['version']}\n{details}")

    for path in map(Path, extra_files):
        texts.append(f"======== {path.parent.name} ========\n\n{path.read_text(encoding='utf-8')}")

    OUTPUT.write_text("\n".join(entries + texts), encoding="utf-8", newline="\n")


if __name__ == "__main__":
    write_notices(sys.argv[1:])
