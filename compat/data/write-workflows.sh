#!/usr/bin/env bash
# Records what Python programs leave unfinished with a release, on each backend.
#
# Usage: write-workflows.sh PYTHON DIRECTORY, where PYTHON has the package of release 11 or later, anthropic and
# both agent frameworks. It needs Redis, git and sqlite3. For each program that's listed at the end, it writes
# agentcoord.db and dump.rdb in a folder of DIRECTORY. It also writes DIRECTORY/call-logs.json.
set -euo pipefail
# A virtual environment's interpreter is a link, and has to be run as one.
python=$(realpath --no-symlinks "$1")
compat=$(realpath "$(dirname "$0")/..")
mkdir -p "$2"
out=$(realpath "$2")
work=/tmp/agentcoord-compat
mkdir -m 700 "$work"
cd "$work"
database=state/namespaces/shop/agentcoord.db

redis-server --port 0 --unixsocket "$work/redis.sock" --dir "$work" --save '' >/dev/null &
server=$!
trap 'kill "$server"; rm -rf "$work"' EXIT
until redis-cli -s redis.sock PING >/dev/null 2>&1; do kill -0 "$server"; done

# A failed attempt records its program's path, so run copies whose paths say nothing about this machine.
cp "$compat"/data/*.py "$compat"/frameworks/*.py "$compat/../xtask/agents/model.py" .

# Keeps the caller's settings and identity out of the recorded data: start PROGRAM [VARIABLE=VALUE...].
start() {
    env -i HOME="$work/home" LOGNAME=eve AGENTCOORD_NAMESPACE=shop "${@:2}" "$python" "$1" start
}

start_on_sqlite() {
    rm -rf state
    start "$1" AGENTCOORD_BACKEND=sqlite AGENTCOORD_STATE_DIR="$work/state"
}

# Runs a program in an empty workspace on each backend: record PROGRAM FOLDER.
record() {
    mkdir -p "$out/$2"

    start_on_sqlite "$1"
    sqlite3 $database 'PRAGMA wal_checkpoint(TRUNCATE)' >/dev/null
    cp $database "$out/$2"

    redis-cli -s redis.sock FLUSHALL >/dev/null
    start "$1" AGENTCOORD_BACKEND=redis AGENTCOORD_REDIS_URL="unix://$work/redis.sock"
    # A stream expires after a day, and Redis would then drop it while loading the sample.
    redis-cli -s redis.sock --scan --pattern '*:stream/*' | xargs -r -n 1 redis-cli -s redis.sock PERSIST >/dev/null
    redis-cli -s redis.sock SAVE >/dev/null
    cp dump.rdb "$out/$2"
}

# Writes a JSON array with one log on each line, exactly as it was stored.
record_call_logs() {
    start_on_sqlite call_logs.py
    sqlite3 $database >"$out/call-logs.json" <<'SQL'
WITH blobs AS (SELECT CAST(bytes AS TEXT) AS json FROM blob ORDER BY rowid)
SELECT '[' || char(10) || group_concat(json, ',' || char(10)) || char(10) || ']'
FROM blobs WHERE json LIKE '{"entries":%';
SQL
}

record waiting_workflows.py workflows
record typed_workflows.py typed-workflows
record flow_control.py flow-control
record defined_tasks.py definitions
record grouped_tasks.py groups
record streamed_steps.py streams
record chat_sections.py sections
record shaped_values.py shapes
record task_states.py states
record waiting_agents.py agents
record finished_agents.py agent-outputs
record_call_logs
