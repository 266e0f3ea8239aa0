#!/usr/bin/env bash
# Records what Python programs leave unfinished with a release, on each backend.
#
# Usage: write-workflows.sh PYTHON DIRECTORY, where PYTHON has the release's package and command, anthropic and both
# agent frameworks. It needs Redis, git, flock, sqlite3 and ssh-keygen. For each program that's listed at the end, it
# writes agentcoord.db and dump.rdb in a folder of DIRECTORY. It also writes DIRECTORY/call-logs.json, and two state
# directories from a failover.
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

# Keeps the caller's settings and identity out of the recorded data: run PROGRAM PHASE [VARIABLE=VALUE...].
run() {
    env -i HOME="$work/home" LOGNAME=eve AGENTCOORD_NAMESPACE=shop "${@:3}" "$python" "$1" "$2" >/dev/null
}

start_on_sqlite() {
    rm -rf state
    run "$1" start AGENTCOORD_BACKEND=sqlite AGENTCOORD_STATE_DIR="$work/state"
}

start_on_redis() {
    redis-cli -s redis.sock FLUSHALL >/dev/null
    run "$1" start AGENTCOORD_BACKEND=redis AGENTCOORD_REDIS_URL="unix://$work/redis.sock"
}

# Moves the write-ahead log into the database, so that one file has everything.
checkpoint() {
    sqlite3 $database 'PRAGMA wal_checkpoint(TRUNCATE)' >/dev/null
}

save_redis() {
    # A stream expires after a day, and Redis would then drop it while loading the sample.
    redis-cli -s redis.sock --scan --pattern '*:stream/*' | xargs -r -n 1 redis-cli -s redis.sock PERSIST >/dev/null
    redis-cli -s redis.sock SAVE >/dev/null
    cp dump.rdb "$1"
}

# Runs a program in an empty workspace on each backend: record PROGRAM FOLDER.
record() {
    mkdir -p "$out/$2"

    start_on_sqlite "$1"
    checkpoint
    cp $database "$out/$2"
    # A program can leave what the release said about the workspace in this file.
    [ ! -e output.json ] || mv output.json "$out/$2/sqlite.json"

    start_on_redis "$1"
    save_redis "$out/$2/dump.rdb"
    [ ! -e output.json ] || mv output.json "$out/$2/redis.json"
}

# Keeps the backups that the program has made, instead of its workspaces.
record_backups() {
    mkdir -p "$out/backup"

    start_on_sqlite backed_up.py
    mv backup.db "$out/backup/agentcoord.db"

    start_on_redis backed_up.py
    mv backup.rdb "$out/backup/dump.rdb"
}

# Keeps the whole state directory, in which an empty file under sessions/ shows that a process has died.
save_state() {
    checkpoint
    cp -r state "$1"
    find "$1" -type f \( -name '*-wal' -o -name '*-shm' -o -name '*.lock' \) -delete
    find "$1" -type d -empty -delete
    # Keep the state directory's id, but not the machine and inode that follow it.
    cut -d ' ' -f 1 state/host >"$1/host"
}

run_with_fallback() {
    run journaled_work.py "$1" AGENTCOORD_BACKEND=fallback AGENTCOORD_STATE_DIR="$work/state" \
        AGENTCOORD_REDIS_URL="unix://$work/redis.sock"
}

record_failover() {
    local out=$out/failover
    rm -rf state "$out"
    mkdir "$out"
    redis-cli -s redis.sock FLUSHALL >/dev/null

    run_with_fallback start
    save_redis "$out/outdated.rdb"

    # Whoever holds this lock is the leader, which would apply the journal's events to the replica.
    (flock 9 && run_with_fallback journal) 9<state/namespaces/shop/leader.lock
    save_redis "$out/current.rdb"
    save_state "$out/journaled"

    mv redis.sock unreachable.sock
    run_with_fallback outage
    mv unreachable.sock redis.sock
    save_state "$out/failed-over"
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
record parked_tasks.py parked
record long_tasks.py long
# Give back the pages of the events that it has pruned.
sqlite3 "$out/long/agentcoord.db" VACUUM
record rerun_tasks.py reruns
record further_arguments.py arguments
record companion_groups.py companions
record scheduled_tasks.py schedules
record keys_and_votes.py keys-and-votes
record task_histories.py history
record waiting_agents.py agents
record finished_agents.py agent-outputs
record_backups
record_failover
record_call_logs
