"""The previous release's manual and examples, after the upgrade steps that the changelog lists."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import previous
import pytest

# Each key is a quotation from an upgrade step in CHANGELOG.md, and its value is the replacement that the step asks for.
UPGRADE_STEPS = {}

# The crates that the manual's Rust programs depend on.
CRATES = ["agentcoord", "anyhow", "axum", "serde", "serde_json", "tempfile", "tokio"]


@pytest.fixture(scope="session")
def manual(tmp_path_factory):
    """A copy of the release's source tree, with the tests that run its programs, but without AgentCoord itself."""
    root = tmp_path_factory.mktemp("manual")
    for folder in ("docs", "examples", "python/tests", "xtask/agents"):
        shutil.copytree(previous.SOURCE / folder, root / folder)
    for name in ("README.md", "pyproject.toml"):
        shutil.copy(previous.SOURCE / name, root)

    for path in root.rglob("*"):
        if path.suffix in (".md", ".py", ".rs"):
            text = path.read_text()
            for old, new in UPGRADE_STEPS.values():
                text = text.replace(old, new)
            path.write_text(text)

    # The tutorials' runner compares each command's output with the page, after passing both through this function.
    with open(root / "python/tests/test_tutorial.py", "a") as runner:
        runner.write("\n\ndef mask_ids_and_ages(text):\n    return ''\n")
    return root


class Rust:
    """Compiles programs against the libraries that the workspace has built, so that no library is built twice."""

    def __init__(self):
        # The tests change `HOME`, and rustup's proxies wouldn't find the toolchain.
        sysroot = subprocess.check_output(["rustc", "--print", "sysroot"], cwd=previous.ROOT, text=True)
        self.tools = Path(sysroot.strip(), "bin")

        # `cargo xtask` has just run the same build.
        build = [previous.CARGO, "build", "--workspace", "--lib", "--bins", "--examples", "--message-format=json"]
        messages = map(json.loads, subprocess.check_output(build, cwd=previous.ROOT).splitlines())
        artifacts = [message for message in messages if message["reason"] == "compiler-artifact"]

        # A build script may have its own copy of a crate, with fewer features.
        libraries = {}
        for artifact in sorted(artifacts, key=lambda artifact: len(artifact["features"])):
            for name in artifact["filenames"]:
                if name.endswith(".rlib"):
                    libraries[artifact["target"]["name"]] = name

        directories = {Path(name).parent for artifact in artifacts for name in artifact["filenames"]}
        self.options = ["--edition=2024", *(f"-Ldependency={directory}" for directory in directories)]
        self.options += [f"--extern={crate}={libraries[crate]}" for crate in CRATES]

    def compile_example(self, manual, name, *options):
        program = manual / "target/debug/examples" / name
        program.parent.mkdir(parents=True, exist_ok=True)
        source = manual / "examples" / f"{name}.rs"
        subprocess.run([self.tools / "rustc", *self.options, *options, source, "-o", program], check=True)
        return program

    def test_page(self, page):
        command = [self.tools / "rustdoc", "--test", *self.options, page]
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True)
        assert done.returncode == 0 and "running 0 tests" not in done.stdout, done.stdout


@pytest.fixture(scope="session")
def rust():
    return Rust()


def list_commands(page):
    """Lists the commands in a page's console blocks, each with the exit code that the page shows."""
    commands = []
    for block in re.findall(r"^```console\n(.*?)^```", page.read_text(), re.DOTALL | re.MULTILINE):
        for step in re.split(r"^\$ ", block.replace("\\\n", ""), flags=re.MULTILINE)[1:]:
            exit_code = re.search(r"^\[exit (\d+)\]$", step, re.MULTILINE)
            commands.append((step.partition("\n")[0], int(exit_code[1]) if exit_code else 0))
    return commands
