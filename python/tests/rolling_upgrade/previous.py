"""Builds the previous release from git, when it's run as a script.

To use a build that you already have, set AGENTCOORD_TEST_PREVIOUS_RELEASE to a folder with its `agentcoord`, its
`_native.abi3.so`, and its source tree as `src`.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

COMMIT = "dc82d086"

ROOT = Path(__file__).parents[3]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
CARGO = os.environ.get("CARGO", "cargo")
READY_BUILD = os.environ.get("AGENTCOORD_TEST_PREVIOUS_RELEASE")

BUILD = ROOT / READY_BUILD if READY_BUILD else TARGET / "previous-release" / COMMIT
SOURCE = BUILD / "src"
PROGRAM = BUILD / "agentcoord"
NATIVE_MODULE = BUILD / "_native.abi3.so"


def build():
    archive = subprocess.run(["git", "archive", COMMIT], cwd=ROOT, stdout=subprocess.PIPE)
    if archive.returncode != 0:
        sys.exit(f"could not read {COMMIT}; if this clone is shallow, run `git fetch --unshallow`")
    SOURCE.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=SOURCE, check=True)

    # The release is unpacked inside this checkout. From there, cargo would have to merge both their configurations.
    packages = ["--package=agentcoord-cli", "--package=agentcoord-python"]
    paths = ["--manifest-path", SOURCE / "Cargo.toml", "--target-dir", BUILD / "target"]
    subprocess.run([CARGO, "build", "--locked", *packages, *paths], cwd=ROOT, check=True)

    # The program comes last, because it marks the build as complete.
    (BUILD / "target/debug/lib_native.so").replace(NATIVE_MODULE)
    (BUILD / "target/debug/agentcoord").replace(PROGRAM)
    shutil.rmtree(BUILD / "target")


if __name__ == "__main__" and not READY_BUILD and not PROGRAM.exists():
    build()
