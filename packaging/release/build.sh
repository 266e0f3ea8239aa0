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

# Every package is built only once, so the incremental cache would just fill the disk.
export CARGO_INCREMENTAL=0
cargo publish --workspace --dry-run --locked
cargo xtask dist --test
