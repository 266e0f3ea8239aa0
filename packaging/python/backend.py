"""Builds the wheel: maturin adds the native module, this file the command `agentcoord` as a real program.

`AGENTCOORD_PROFILE` names the cargo profile of both. Default: `release`.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Mapping
from typing import Any

import maturin
from maturin import (  # noqa: F401
    build_sdist,
    get_requires_for_build_editable,
    get_requires_for_build_sdist,
    get_requires_for_build_wheel,
    prepare_metadata_for_build_editable,
    prepare_metadata_for_build_wheel,
)
from notices import write_notices

PROFILE = os.environ.get("AGENTCOORD_PROFILE", "release")

# Programs of a wheel, as pyproject.toml names the folder.
SCRIPTS = "target/agentcoord.data/scripts"

# maturin expects the folder, also when it only writes metadata.
os.makedirs(SCRIPTS, exist_ok=True)
# The notices are part of the metadata, so they have to exist before any of the hooks runs.
write_notices()
os.environ.setdefault("MATURIN_PEP517_ARGS", f"--profile {PROFILE} --features wheel")


def build_command() -> None:
    """Builds the command, and puts it where maturin takes it from."""
    build = ["cargo", "build", "--package", "agentcoord-cli", "--bin", "agentcoord", "--profile", PROFILE]
    # With both packages selected, the dependencies get the same features as in maturin's build, which then reuses them.
    build += ["--package", "agentcoord-python"]
    messages = subprocess.run(
        [*build, "--message-format", "json-render-diagnostics"], check=True, stdout=subprocess.PIPE, text=True
    )
    programs = [json.loads(line).get("executable") for line in messages.stdout.splitlines()]
    # An earlier build may have left another platform's binary here, which would end up in the wheel too.
    shutil.rmtree(SCRIPTS)
    os.makedirs(SCRIPTS)
    shutil.copy2(next(filter(None, programs)), SCRIPTS)


def build_wheel(
    wheel_directory: str, config_settings: Mapping[str, Any] | None = None, metadata_directory: str | None = None
) -> str:
    build_command()
    return maturin.build_wheel(wheel_directory, config_settings, metadata_directory)


def build_editable(
    wheel_directory: str, config_settings: Mapping[str, Any] | None = None, metadata_directory: str | None = None
) -> str:
    build_command()
    return maturin.build_editable(wheel_directory, config_settings, metadata_directory)
