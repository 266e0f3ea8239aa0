#!/bin/sh
# Fills the queue from scripts, and does its tasks.
. "$(dirname "$0")/lib/check.sh"
export AGENTCOORD_AGENT=ann

# A task with all its fields.
agentcoord --json tasks add "Rotate keys" --description "All of them" --priority high --tag ops --tag keys \
    --max-attempts 2 --backoff 0 --ttl 10m --payload '{"count": 3}' --key rotate >task.json
id=$(field data.task.id <task.json)
same pending "$(field data.task.status <task.json)"
same 5 "$(field data.task.priority <task.json)"
same '["keys", "ops"]' "$(field data.task.tags <task.json)"
same 3 "$(field data.task.payload.count <task.json)"
same agent:ann "$(field data.task.created_by <task.json)"
same "$id" "$(agentcoord -o id tasks add "Rotate keys" --description "All of them" --priority high --tag ops \
    --tag keys --max-attempts 2 --backoff 0 --ttl 10m --payload '{"count": 3}' --key rotate)"
exits 5 agentcoord --json tasks add "Another" --key rotate >reused.json 2>&1
same key_reused "$(field error.details.policy <reused.json)"

# Tasks that depend on others, that need a capability, and that come later.
second=$(agentcoord -o id tasks add "Tell the team" --depends-on "$id")
same blocked "$(agentcoord --json tasks show "$second" | field data.task.status)"
agentcoord -q tasks add "Sign" --requires root
agentcoord -q tasks add "Look back" --not-before 2h --description - <<END
What went well?
END
same 4 "$(agentcoord --json tasks | field data.total)"
same 2 "$(agentcoord -o jsonl tasks --status pending | wc -l | tr -d ' ')"
same "$id" "$(agentcoord -o id tasks list --tag ops --text Rotate --limit 5)"
cursor=$(agentcoord --json tasks --limit 1 | field data.cursor)
same 3 "$(agentcoord -o id tasks --cursor "$cursor" | wc -l | tr -d ' ')"

# A claim, its progress, a failure, and a second attempt.
agentcoord --json tasks claim --tag ops >claim.json
same "$id" "$(field data.task.id <claim.json)"
token=$(field data.task.token <claim.json)
field data.task.deadline <claim.json >/dev/null
agentcoord tasks start "$id" >/dev/null
agentcoord --json tasks progress "$id" -m "half way" --percent 50 >progress.json
same "half way" "$(field data.task.note <progress.json)"
same 50 "$(field data.task.percent <progress.json)"
agentcoord --json tasks extend "$id" 30m --token "$token" | field data.task.deadline >/dev/null
same "$id" "$(agentcoord --json me | field data.tasks.items.0.id)"
exits 6 agentcoord --as bob --json tasks claim --tag ops >none.json
same null "$(field data.task <none.json)"
exits 9 agentcoord --as bob tasks done "$id" 2>/dev/null
agentcoord --json tasks fail "$id" --reason "no access" >failed.json
same pending "$(field data.task.status <failed.json)"
same "no access" "$(field data.task.failed_attempts.0.reason <failed.json)"
agentcoord tasks claim "$id" >/dev/null
agentcoord tasks release "$id" >/dev/null
agentcoord tasks claim "$id" --ttl 5m >/dev/null
agentcoord --json tasks done "$id" --result '{"keys": ["a", "b"]}' >done.json
same completed "$(field data.task.status <done.json)"
same b "$(field data.task.result.keys.1 <done.json)"
same pending "$(agentcoord --json tasks show "$second" | field data.task.status)"
exits 3 agentcoord --json tasks show ffffffff 2>missing.json
same NOT_FOUND "$(field error.code <missing.json)"
same task "$(field error.details.noun <missing.json)"

# A task that is cancelled, and queued again.
same cancelled "$(agentcoord --json tasks cancel "$second" --reason "not needed" | field data.task.status)"
same pending "$(agentcoord --json tasks retry "$second" | field data.task.status)"
same "$second" "$(agentcoord -o id tasks claim)"
agentcoord -q tasks done "$second"

# Many tasks from a file, and a worker that does them.
cat >plan.jsonl <<END
{"title": "Build", "key": "build", "priority": 4, "tags": ["ci"], "payload": {"target": "all"}, "lease": "30m"}
{"title": "Deploy", "depends_on": ["build"], "tags": ["ci"], "max_attempts": 1, "description": "To staging"}
END
same 2 "$(agentcoord --json tasks import plan.jsonl | field data.created)"
same 2 "$(agentcoord --json tasks import plan.jsonl | field data.duplicates)"
printf -- '# Plan\n- [ ] Clean up\n- [x] Begin\n' >plan.md
same 1 "$(agentcoord --json tasks import plan.md | field data.created)"
agentcoord tasks work --tag ci --until-empty --result -- sh -c '
    cat >"$AGENTCOORD_TASK_ID.json"
    test -n "$AGENTCOORD_FENCING_TOKEN" && test -n "$AGENTCOORD_OWNER" && echo "$AGENTCOORD_TASK" | grep -q attempt
    echo "{\"length\": 7}"' 2>/dev/null
same 2 "$(agentcoord -o id tasks --tag ci --status completed | wc -l | tr -d ' ')"
built=$(agentcoord -o id tasks --text Build --status completed)
same all "$(field payload.target <"$built.json")"
same 7 "$(agentcoord --json tasks show "$built" | field data.task.result.length)"
exits 8 agentcoord tasks work --limit 1 --fatal 9 -- sh -c 'echo "disk full" >&2; exit 9' 2>/dev/null
same "exit code 9: disk full" "$(agentcoord --json tasks --status failed | field data.items.0.error)"

# The order of the queue, and its numbers.
same 0 "$(agentcoord --json status | field data.tasks.claimed)"
same 1 "$(agentcoord --json status | field data.tasks.scheduled)"
exits 2 agentcoord tasks add "Bad" --priority 9 2>/dev/null
exits 2 agentcoord tasks claim --wait soon 2>/dev/null
