#!/bin/sh
# The release workflow's `build` job: checks that the crates can be published, builds every package into dist/, and tries
# the ones that run on this machine. The optional argument is the tag that's being released.
set -eu
cd "$(dirname "$0")/../.."

# The installers download from the release whose tag matches their version.
version=$(cargo pkgid agentcoord | sed 's/.*[#@]//')
if [ -n "${1:-}" ] && [ "$1" != "v$version" ]; then
    echo "error: the tag is $1, but Cargo.toml has version $version; change the version, or tag v$version instead" >&2
    exit 1
fi

# Nothing is rebuilt or debugged here, so the incremental cache and debug info would only fill the runner's disk.
export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
cargo publish --workspace --dry-run --locked
cargo xtask dist --test
