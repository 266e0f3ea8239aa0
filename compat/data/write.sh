#!/usr/bin/env bash
# Writes what a release stores: `write.sh PROGRAM DIRECTORY`, with the program of that release. It fills the same
# workspace three times, on files, on a Redis that hosts share, and on a Redis with the files as fallback, and stores
# beside each what the listings of that program say. A fourth copy is an unnamed workspace outside git, with a local
# Redis. A test of the command line opens all of them.
set -euo pipefail
program=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
# Agents record the directory they work in, so use one that says nothing about this machine.
work=/tmp/agentcoord-compat
mkdir -m 700 "$work"
server=
finish() {
    [ -z "$server" ] || kill "$server"
    rm -rf "$work"
}
trap finish EXIT
export HOME="$work/home" LOGNAME=eve AGENTCOORD_NAMESPACE=shop
unset AGENTCOORD_AGENT AGENTCOORD_REDIS_URL REDIS_URL AGENTCOORD_BACKEND XDG_CONFIG_HOME

as() {
    local agent=$1
    shift
    "$program" --as "$agent" "$@"
}

# Begins a command that waits, ends it hard once a listing shows that it waits, and leaves its request in the store.
abandon() {
    local word=$1 listing=$2
    shift 2
    "$program" "$@" >/dev/null 2>&1 &
    local waiter=$!
    until "$program" --json $listing | grep -q "$word"; do :; done
    kill -9 "$waiter"
    wait "$waiter" 2>/dev/null || true
}

# Succeeds if the release has a feature, judging by a command's help.
help_mentions() {
    local text=$1
    shift
    [[ $("$program" "$@" --help 2>&1) == *"$text"* ]]
}

# Of the three pending tasks, only the last is free to work on: amber has locked the first one's path, and finch has
# claimed a task that touches the second one's.
add_tasks_with_paths() {
    as finch tasks claim "$("$program" -o id tasks add "Add coupons" --tag paths --touches src/cart/ --ttl 8h)"
    "$program" tasks add "Shorten the tokens" --tag paths --touches src/token.rs
    "$program" tasks add "Round the totals" --tag paths --touches src/cart/total.rs --touches CHANGELOG.md
    "$program" tasks add "Index the products" --tag paths --touches src/search.rs
}

# The answer is in line behind the greeting, which has an unread message. The newsletter is paused.
add_held_tasks() {
    "$program" tasks send "$("$program" -o id tasks add "Greet the customer" --tag chat --group chat/42)" '{"order":42}'
    "$program" tasks add "Answer the customer" --tag chat --group chat/42 --priority 5
    "$program" tasks add "Send the newsletter" --tag mail
    as amber tasks pause --tag mail --reason "the provider is down"
}

# Imports the output of `gh issue list --json`, then closes #9, which cancels its task.
import_issues() {
    local state
    for state in OPEN CLOSED; do
        "$program" tasks import - <<EOF
[{"number":42,"title":"Parse numbers","body":"Fails on 1,000.","labels":[{"name":"bug"}],"state":"OPEN",
  "url":"https://github.com/ann/shop/issues/42"},
 {"number":9,"title":"Parse dates","body":"","labels":[],"state":"$state","url":"https://github.com/ann/shop/issues/9"},
 {"number":7,"title":"Parse times","body":"","labels":[],"state":"OPEN","url":"https://github.com/ann/shop/issues/7"}]
EOF
    done
}

scene() {
    as amber locks acquire src/token.rs src/keys/ -m "key rotation" --ttl 8h
    as heron locks acquire docs/guide.md --shared --ttl 8h
    as wren locks acquire docs/guide.md @release --shared --ttl 8h

    local build deploy first failing
    build=$("$program" -o id tasks add "Build the release" --tag build --priority 5 --payload '{"target":"linux"}' \
        --description "With all features." --ttl 8h)
    deploy=$("$program" -o id tasks add "Deploy the release" --tag ops --depends-on "$build" --key deploy-1)
    "$program" tasks add "Write the notes" --tag docs --requires english
    "$program" tasks add "Rotate the logs" --tag ops --not-before 2099-01-01T00:00:00Z
    first=$("$program" -o id tasks add "Fix the login" --tag backend)
    failing=$("$program" -o id tasks add "Update the mirror" --tag mirror --max-attempts 1)
    as amber tasks claim --tag build
    as amber tasks progress "$build" -m "half way" --percent 50
    as heron tasks claim "$first"
    as heron tasks done "$first" --result '{"commit":"4711"}'
    as wren tasks claim "$failing"
    as wren tasks fail "$failing" --reason "no route to the mirror"
    "$program" tasks cancel "$("$program" -o id tasks add "Paint the shed")"
    if help_mentions --touches tasks add; then add_tasks_with_paths; fi
    if help_mentions "gh issue list" tasks import; then import_issues; fi
    if help_mentions --group-limit tasks add; then add_held_tasks; fi

    local thread approval
    thread=$(as amber -o id board post "Keys rotate on Friday" "Old keys stay valid until then." --to @heron --priority high \
        --tag keys --link src/token.rs)
    as heron board reply "$thread" "Then I wait with the login."
    as wren -o id board post "Lunch" "At noon."

    as amber approvals request deploy "Deploy release 2" --payload '{"command":"make deploy"}' --ttl 3650d --quorum 2 || true
    approval=$(as heron -o id approvals request delete "Delete the old bucket" --ttl 8h || true)
    "$program" approve "$approval" --by ada --note "it is empty"
    "$program" approve "$("$program" --json approvals | grep -o '"id":"[0-9a-f]*"' | head -n 1 | cut -d '"' -f 4)" --by ada

    as amber audit log decision "keys" "Rotate them every quarter"
    as heron audit log decision "login" "No passwords in URLs"
    "$program" audit verify

    abandon '"waiters":\[{' locks --as heron locks acquire src/token.rs --wait 8h
    "$program" tasks show "$deploy" >/dev/null
}

# Adds the answer of a command to the listings: a line with its arguments and what it says.
say() {
    printf '["%s"]\t%s\n' "$(printf '%s' "$*" | sed 's/ /","/g')" "$("$program" --json "$@")"
}

listings() {
    local noun id
    say locks list
    say agents list --all
    say audit list
    for noun in tasks approvals board; do
        local all=(list)
        [ $noun = tasks ] || all+=($([ $noun = approvals ] && echo --all || echo --status active --status resolved))
        say $noun "${all[@]}"
        for id in $("$program" -o id $noun "${all[@]}"); do
            say $noun show "$id"
        done
    done
}

# Runs the scene in a repository of its own. The state goes to DIRECTORY/NAME.
store() {
    local name=$1
    export AGENTCOORD_STATE_DIR="$work/$name/state"
    git init --quiet "$work/$name"
    mkdir -p "$out/$name"
    (cd "$work/$name" && scene) >"$work/$name.log" 2>&1 || { cat "$work/$name.log"; exit 1; }
    (cd "$work/$name" && listings) >"$out/$name/listings"
}

# The write-ahead log goes into the database, so that one small file has everything.
keep_state() {
    local from="$work/$1/state" to="$out/$1/state"
    find "$from" -name agentcoord.db -exec sqlite3 {} 'PRAGMA wal_checkpoint(TRUNCATE)' \; >/dev/null
    cp -r "$from" "$to"
    find "$to" \( -name '*-wal' -o -name '*-shm' -o -name '*.lock' -o -size 0 \) -delete
    # This cache names the shells around this script, which would keep their locks for as long as they're running.
    rm -f "$to/script-locks"
    find "$to" -type d -empty -delete
    # The id of the state directory, without the place where it was written.
    if [ -f "$from/host" ]; then cut -d ' ' -f 1 "$from/host" >"$to/host"; fi
}

keep_redis() {
    redis-cli -s "$work/redis.sock" SAVE >/dev/null
    cp "$work/dump.rdb" "$out/$1/dump.rdb"
}

rm -rf "$out"/{files,shared,fallback,outside-git}
AGENTCOORD_BACKEND=files store files
keep_state files

redis-server --port 0 --unixsocket "$work/redis.sock" --dir "$work" --save '' >/dev/null &
server=$!
until redis-cli -s "$work/redis.sock" PING >/dev/null 2>&1; do :; done
export AGENTCOORD_REDIS_URL="unix://$work/redis.sock"
AGENTCOORD_BACKEND=redis store shared
keep_redis shared
redis-cli -s "$work/redis.sock" FLUSHALL >/dev/null
AGENTCOORD_BACKEND=fallback store fallback
keep_redis fallback
keep_state fallback

redis-cli -s "$work/redis.sock" FLUSHALL >/dev/null
unset AGENTCOORD_NAMESPACE AGENTCOORD_STATE_DIR XDG_STATE_HOME
mkdir "$work/outside-git" "$out/outside-git"
(cd "$work/outside-git" && scene >/dev/null && listings) >"$out/outside-git/listings"
# The state directory is named after the workspace's path.
mv "$HOME/.local/state/agentcoord/$(printf %s "$work/outside-git" | sha256sum | cut -c 1-16)" "$work/outside-git/state"
keep_redis outside-git
keep_state outside-git
