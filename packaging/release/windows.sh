#!/bin/sh
# The release workflow's `windows` job: unpacks the Windows archive in dist/, and runs the demo. It runs in Git Bash on
# Windows. On Linux, pass `wine` as the argument.
set -eu
dist=$(cd "$(dirname "$0")/../../dist" && pwd)
place=$(mktemp -d)
trap 'cd / && rm -rf "$place"' EXIT

cd "$place"
tar -xzf "$dist"/agentcoord-*-windows-*.tar.gz
"$@" ./agentcoord.exe --version
"$@" ./agentcoord.exe demo
