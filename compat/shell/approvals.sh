#!/bin/sh
# Asks people before an action, and answers as a person.
. "$(dirname "$0")/lib/check.sh"
agent="env AGENTCOORD_AGENT=ann agentcoord"

exits 6 $agent --json approvals request deploy "Deploy 2.0 to production" --payload '{"version": "2.0"}' \
    --diff "-1.9
+2.0" --quorum 1 --rejections 1 --ttl 30m --key deploy-2.0 >request.json
id=$(field data.approval.id <request.json)
same pending "$(field data.approval.status <request.json)"
same "$id" "$(agentcoord -o id approvals)"
same "$id" "$(agentcoord --json inbox | field data.items.0.id)"
same approval "$(agentcoord --json inbox | field data.items.0.kind)"
same deploy "$(agentcoord --json status | field data.needs.0.what | cut -d : -f 1)"
exits 8 agentcoord inbox --check >/dev/null
agentcoord --json approvals show "$id" >show.json
same 2.0 "$(field data.approval.payload.version <show.json)"
same deploy "$(field data.approval.action_type <show.json)"
digest=$(field data.approval.digest <show.json)
exits 6 $agent approvals wait "$id" --wait 0 >/dev/null

# No agent approves. A person does, and the approval can be used once.
exits 5 $agent approve "$id" 2>/dev/null
exits 5 agentcoord approve "$id" --by eve --digest 0000 2>/dev/null
agentcoord --json approve "$id" --by eve --digest "$digest" --note "Go" >approve.json
same approved "$(field data.items.0.status <approve.json)"
same human:eve "$(field data.items.0.votes.0.by <approve.json)"
$agent --json approvals wait "$id" >used.json
same true "$(field data.approval.consumed <used.json)"
same human:eve "$(field data.approval.decided_by <used.json)"
same Go "$(field data.approval.note <used.json)"
exits 5 $agent approvals wait "$id" >/dev/null

# Other ends.
refused=$($agent -o id approvals request drop "Drop the old tables" || true)
agentcoord --quiet reject "$refused" --by eve --reason "Not yet" >/dev/null
exits 5 $agent --json approvals wait "$refused" >refused.json
same "Not yet" "$(field data.approval.note <refused.json)"
cancelled=$($agent -o id approvals request drop "Drop the new tables" --eligible eve || true)
same cancelled "$($agent --json approvals cancel "$cancelled" | field data.approval.status)"
exits 11 $agent approvals wait "$cancelled" >/dev/null
same 3 "$(agentcoord --json approvals --all --agent ann | field data.total)"
same "$refused" "$(agentcoord -o id approvals list --status rejected)"
agentcoord approvals statement "$id" | grep -q "$digest"

# Votes are in the audit log, with decisions of agents.
$agent --json audit log architecture "storage" "One file is enough" >entry.json
same 3 "$(field data.entry.seq <entry.json)"
agentcoord --json audit --limit 10 >audit.json
same '"approval" "approval" "architecture"' "$(python3 -c '
import json
print(*(json.dumps(entry["decision_type"]) for entry in json.load(open("audit.json"))["data"]["items"]))')"
same approve "$(field data.items.0.details.verdict <audit.json)"
same 1 "$(agentcoord -o jsonl audit --agent ann --type architecture --since 1h | wc -l | tr -d ' ')"
agentcoord --json audit verify >verify.json
same null "$(field data.first_bad <verify.json)"
same 3 "$(field data.entries <verify.json)"
same "$(field data.head <verify.json)" "$(agentcoord --json audit anchor anchors | field data.hash)"
same 3 "$(agentcoord --json audit verify --anchor anchors | field data.anchored)"
agentcoord audit export log.jsonl >/dev/null
same 1 "$(head -n 1 log.jsonl | field seq)"
same human:eve "$(head -n 1 log.jsonl | field entry | field agent)"
