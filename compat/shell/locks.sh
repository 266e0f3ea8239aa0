#!/bin/sh
# Locks files from scripts, and reads which agent holds them.
. "$(dirname "$0")/lib/check.sh"
mkdir -p src docs
echo one >src/a.rs
echo two >src/b.rs
export AGENTCOORD_AGENT=ann

# All or none, with a token for resources that check it.
agentcoord --json locks acquire src/a.rs new.rs --ttl 10m --intent "key rotation" >lock.json
same src/a.rs "$(field data.locks.1.path <lock.json)"
same exclusive "$(field data.locks.1.mode <lock.json)"
same false "$(field data.locks.1.is_new <lock.json)"
same true "$(field data.locks.0.is_new <lock.json)"
same true "$(field ok <lock.json)"
same 1 "$(field v <lock.json)"
same sqlite "$(field meta.backend <lock.json)"
field data.locks.0.deadline <lock.json >/dev/null
field meta.now <lock.json >/dev/null
token=$(field data.token <lock.json)
handle=$(field data.id <lock.json)
agentcoord locks verify src/a.rs --token "$token" >/dev/null
exits 9 agentcoord --json locks verify src/a.rs --token 1 >verify.json
same false "$(field data.current <verify.json)"
same "$token" "$(field data.current_token <verify.json)"

# Another agent reads which agent has the file, and why.
exits 4 agentcoord --as bob --json locks acquire src/a.rs 2>held.json
same LOCK_HELD "$(field error.code <held.json)"
same true "$(field error.retryable <held.json)"
same ann "$(field error.details.conflicts.0.holder.name <held.json)"
same "key rotation" "$(field error.details.conflicts.0.intent <held.json)"
field error.message <held.json >/dev/null
field error.next.0 <held.json | grep -q "^agentcoord locks wait src/a.rs"
exits 4 agentcoord --as bob locks wait src/a.rs --wait 0 2>/dev/null
exits 4 agentcoord --as bob locks run src/a.rs --wait 0 -- true 2>/dev/null
exits 75 agentcoord --as bob locks run -E 75 --wait 0 src/a.rs -- true 2>/dev/null
exits 75 agentcoord --as bob locks run --conflict-exit-code 75 --wait 0 src/a.rs -- true 2>/dev/null

# It waits in the queue, which every agent can list.
agentcoord --as bob -o id locks acquire src/a.rs --wait 60s -m review >granted &
until [ "$(agentcoord --json locks show src/a.rs | tee show.json | field data.items.0.waiters)" != "[]" ]; do :; done
same bob "$(field data.items.0.waiters.0.agent.name <show.json)"
same ann "$(field data.items.0.holder.name <show.json)"
same "$token" "$(field data.items.0.token <show.json)"
same 1 "$(agentcoord --json status | field data.locks.waiting)"
same src/a.rs "$(agentcoord --as bob --json agents show bob | field data.agent.waiting_for)"
agentcoord --json locks release --id "$handle" >released.json
same src/a.rs "$(field data.released.1 <released.json)"
wait $!
same "$(agentcoord --json locks --agent bob | field data.items.0.token)" "$(cat granted)"
exits 9 agentcoord locks renew --id "$handle" 2>/dev/null
agentcoord --as bob --json locks renew --all --ttl 5m | field data.items.0.locks.0.deadline >/dev/null
same '["src/a.rs"]' "$(env -u AGENTCOORD_AGENT agentcoord --json locks revoke src/a.rs --reason "bob has gone home" --by eve |
    field data.revoked.0.paths)"

# Readers share a file. A pattern stands for the files that match.
agentcoord --quiet locks acquire 'src/*.rs' --shared
agentcoord --as bob -q locks acquire src/a.rs --shared -m reading
same 3 "$(agentcoord --json locks list --limit 10 | field data.total)"
same 2 "$(agentcoord -o jsonl locks --mine | wc -l | tr -d ' ')"
same "src/a.rs src/b.rs" "$(agentcoord -o id locks --mine | sort | tr '\n' ' ' | sed 's/ $//')"
same shared "$(agentcoord -o jsonl locks --mine | head -n 1 | field mode)"
agentcoord locks release src/b.rs
agentcoord --as bob locks release --all
agentcoord locks release --all

# A command below a lock: it finds the token, and its exit code comes back.
agentcoord locks run docs/ @release --intent "write the notes" --on-loss kill -- sh -c '
    test -n "$AGENTCOORD_FENCING_TOKEN" && test -n "$AGENTCOORD_LOCK" && test -n "$AGENTCOORD_OWNER" &&
        agentcoord locks acquire docs/notes.md' >/dev/null
exits 3 agentcoord locks run docs/ -- sh -c 'exit 3'
exits 127 agentcoord locks run docs/ -- no-such-program 2>/dev/null
same 0 "$(agentcoord --json locks | field data.total)"

# Writes below a lock are refused when it has ended.
fence=$(agentcoord -o id locks acquire docs/)
agentcoord --under-lock "$fence" board post "Notes" "They are being written" >/dev/null
agentcoord locks release docs/
exits 9 agentcoord --under-lock "$fence" board post "Notes" "They are written" 2>/dev/null
