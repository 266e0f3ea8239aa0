#!/bin/sh
# Runs one of the README's quick starts as a new user would: in a new repository, with an empty home directory.
#
#     quick-start.sh               runs the CLI's quick start
#     quick-start.sh COMMAND...    runs a library's quick start, and checks that it completed its task
#
# Both need `agentcoord` on the PATH.
set -eu
readme=$(cd "$(dirname "$0")/.." && pwd)/README.md
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

as_new_user() {
    env -i HOME="$home" PATH="$PATH" "$@"
}

mkdir "$home/project"
cd "$home/project"
as_new_user git init --quiet --initial-branch main

if [ $# -eq 0 ]; then
    as_new_user sh -euc "$(sed -n '/^## Quick start/,/^### Rust/s/^\$ //p' "$readme")"
    grep -q "agentcoord hook claude-code" .claude/settings.json
    as_new_user agentcoord locks list | grep "src/auth.py.*amber"
else
    as_new_user "$@"
    as_new_user agentcoord tasks list --status completed | grep "Add a /health endpoint"
fi
