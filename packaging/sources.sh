#!/bin/sh
# Builds AgentCoord from source outside the checkout, and runs the quick starts. The source comes from the repository's
# last commit, through a git URL and the source distribution, and from the crate packages. `cargo xtask dist --test`
# calls this, but it also works by itself, without any cross-compilers.
set -eu
cd "$(dirname "$0")/.."
checkout=$PWD

# pip makes a partial clone. If its source is shallow, git starts nested fetches until the machine runs out of processes.
if [ "$(git rev-parse --is-shallow-repository)" = true ]; then
    echo "error: can't install from a shallow clone; run 'git fetch --unshallow' first" >&2
    exit 1
fi

place=$(mktemp -d)
trap 'rm -rf "$place"' EXIT

# These builds share a target directory. Third-party crates are kept between runs, but ours are rebuilt, because cargo
# could mistake what it built for another commit as up to date.
export CARGO_TARGET_DIR="$checkout/target/sources" CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
export AGENTCOORD_PROFILE=dev
rm -rf "$CARGO_TARGET_DIR"/debug/build/agentcoord* "$CARGO_TARGET_DIR/package"

# Builds and runs the Rust quick start and the guide's workflow in a new project. The argument is TOML that completes its
# dependencies.
run_rust_quick_start() {
    rm -rf "$place/user"
    cargo new --quiet --vcs none "$place/user"
    cp "$checkout/examples/quick_start.rs" "$place/user/src/main.rs"
    mkdir "$place/user/src/bin"
    awk '/^```/ { is_rust = /rust/; next } is_rust' "$checkout/docs/guides/workflows.md" >"$place/user/src/bin/workflow.rs"
    printf '%s\n' 'tokio = { version = "1", features = ["macros", "rt-multi-thread"] }' "$1" >>"$place/user/Cargo.toml"

    cargo build --quiet --manifest-path "$place/user/Cargo.toml"
    "$checkout/packaging/quick-start.sh" "$CARGO_TARGET_DIR/debug/user"
    "$checkout/packaging/quick-start.sh" --workflow "$CARGO_TARGET_DIR/debug/workflow"
}

# Installs the Python package in a new virtual environment, and tries it and its CLI. The argument goes to pip.
try_python_package() {
    venv=$(mktemp -d "$place/venv.XXXXXX")
    python3 -m venv "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check "$1"
    test -x "$venv/bin/agentcoord"
    grep -q "^libsqlite3-sys " "$venv"/lib/*/site-packages/agentcoord-*.dist-info/licenses/THIRD-PARTY-NOTICES.txt

    PATH=$venv/bin:$PATH
    "$checkout/packaging/quick-start.sh"
    "$checkout/packaging/quick-start.sh" --service "$checkout/examples/service"
}

cargo package --quiet --workspace --exclude xtask --exclude agentcoord-testkit --exclude agentcoord-python \
    --locked --allow-dirty --no-verify
cd "$place"

echo "the CLI, from a git URL"
cargo install --quiet --locked --profile dev --git "file://$checkout" --root cli agentcoord-cli
PATH=$place/cli/bin:$PATH
"$checkout/packaging/quick-start.sh"

echo "the Rust crate, from a git URL"
run_rust_quick_start "agentcoord = { git = \"file://$checkout\" }"

echo "the Rust crate, from its package"
mkdir crates
for package in "$CARGO_TARGET_DIR"/package/*.crate; do tar -xzf "$package" -C crates; done
patches=
for name in agentcoord agentcoord-core agentcoord-fs agentcoord-redis agentcoord-system agentcoord-util; do
    patches="$patches
$name.path = \"$(echo "$place/crates/$name"-[0-9]*)\""
done
run_rust_quick_start "agentcoord = \"*\"
[patch.crates-io]$patches"

echo "the Python package, from a git URL"
try_python_package "git+file://$checkout"

echo "the Python package, from the wheel that uv builds from the source distribution"
git clone --quiet "$checkout" clone
python3 -m venv tools
tools/bin/pip install --quiet --disable-pip-version-check uv
tools/bin/uv build --quiet --python tools/bin/python --out-dir built clone
try_python_package built/*.whl

# pip keeps the old dates of the archive's files, so cargo reuses what uv has just built from the same files.
echo "the Python package, from the source distribution"
try_python_package built/*.tar.gz
