#!/usr/bin/env bash
# Records the workflows of waiting_workflows.py as a release leaves them, on each backend.
#
# Usage: write-workflows.sh PYTHON DIRECTORY, where PYTHON has that release's package (6c188831 or later). It needs
# Redis and sqlite3, and writes agentcoord.db and dump.rdb in DIRECTORY/workflows.
set -euo pipefail
# A virtual environment's interpreter is a link, and has to be run as one.
python=$(realpath --no-symlinks "$1")
workflows=$(realpath "$(dirname "$0")/waiting_workflows.py")
mkdir -p "$2/workflows"
out=$(realpath "$2/workflows")
work=/tmp/agentcoord-compat
mkdir -m 700 "$work"
cd "$work"

redis-server --port 0 --unixsocket "$work/redis.sock" --dir "$out" --dbfilename new.rdb --save '' >/dev/null &
server=$!
trap 'kill "$server"; rm -rf "$work"' EXIT
until redis-cli -s redis.sock PING >/dev/null 2>&1; do kill -0 "$server"; done

# Keeps the caller's settings and identity out of the recorded data.
start() {
    env -i HOME="$work/home" AGENTCOORD_NAMESPACE=shop "$@" "$python" "$workflows" start
}

start AGENTCOORD_BACKEND=sqlite AGENTCOORD_STATE_DIR="$work/state"
sqlite3 state/namespaces/shop/agentcoord.db 'PRAGMA wal_checkpoint(TRUNCATE)' >/dev/null
cp state/namespaces/shop/agentcoord.db "$out"

start AGENTCOORD_BACKEND=redis AGENTCOORD_REDIS_URL="unix://$work/redis.sock"
redis-cli -s redis.sock SAVE >/dev/null
mv "$out/new.rdb" "$out/dump.rdb"
