#!/bin/sh
# Asks and answers on the board.
. "$(dirname "$0")/lib/check.sh"
agentcoord -q agents register bob --role Reviewer
export AGENTCOORD_AGENT=ann

agentcoord --json board post "Which database?" "Postgres or SQLite, @bob?" --to @Reviewer --to human:eve \
    --priority high --tag design --link src/store.rs --key database >post.json
thread=$(field data.thread.id <post.json)
same active "$(field data.thread.status <post.json)"
same 1 "$(field data.number <post.json)"
same true "$(agentcoord --json board post "Which database?" "Postgres or SQLite, @bob?" --to @Reviewer --to human:eve \
    --priority high --tag design --link src/store.rs --key database | field data.duplicate)"
echo "The nightly build is red" | agentcoord -q board post "Build" -
same "$thread" "$(agentcoord -o id board --tag design)"
same "$thread" "$(agentcoord -o id board list --link src/store.rs --agent agent:ann)"
same 2 "$(agentcoord --json board | field data.total)"

# The addressee reads it once.
agentcoord --as bob --json board read --peek >peek.json
same "$thread" "$(field data.items.0.thread <peek.json)"
same agent:ann "$(field data.items.0.message.author <peek.json)"
same "Postgres or SQLite, @bob?" "$(field data.items.0.message.content <peek.json)"
same 1 "$(agentcoord --as bob --json me | field data.unread)"
agentcoord --as bob board read --limit 5 >/dev/null
same '[]' "$(agentcoord --as bob --json board read | field data.items)"
exits 6 agentcoord --as bob board read --wait 0 >/dev/null

# It replies, and the question is answered.
same 2 "$(agentcoord --as bob --json board reply "$thread" "SQLite" | field data.number)"
same SQLite "$(agentcoord --json board read --wait 10s | field data.items.0.message.content)"
same "SQLite" "$(agentcoord --json board show "$thread" | field data.thread.messages.1.content)"
same message "$(agentcoord --json board search sqlite --limit 3 | field data.items.0.found_in)"
same resolved "$(agentcoord --json board resolve "$thread" -m "Agreed" | field data.thread.status)"
same 3 "$(agentcoord --json board --status resolved | field data.items.0.count)"
same active "$(agentcoord --json board reopen "$thread" | field data.thread.status)"
agentcoord --json board update "$thread" --status waiting --priority low --tag later >update.json
same waiting "$(field data.thread.status <update.json)"
same '["later"]' "$(field data.thread.tags <update.json)"
exits 3 agentcoord board reply ffffffff "Hello" 2>/dev/null
exits 3 agentcoord board post "Hello" --to @nobody "Is there anybody?" 2>/dev/null
