#!/usr/bin/env bash
# Records what a release stores in and around a git repository: an approved check, hook state and the merge queue.
#
# Usage: write-repository.sh PROGRAM DIRECTORY, where PROGRAM is the binary of release 4 or later. It needs git,
# sqlite3 and util-linux's `script`, and writes DIRECTORY/repository:
#
#   history   all branches and the merge queue's refs, as a `git fast-import` stream
#   git/      AgentCoord's files in .git, including those of the linked worktrees
#   trust/    the approvals from ~/.local/state/agentcoord/trust
#
# Some of these files contain absolute paths, and an approval's file name is a digest of the repository's path. They're
# kept exactly as the release wrote them, always under the fixed path below. The tests in `released/repository.rs` know
# that path and move everything to a temporary directory.
set -euo pipefail
program=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")/repository
work=/tmp/agentcoord-compat
mkdir -m 700 "$work"
trap 'rm -rf "$work"' EXIT

# Keep the caller's settings and identity out of the recorded data.
for name in $(compgen -e); do
    [ "$name" = PATH ] || export -n "${name?}"
done
export HOME="$work/home" LOGNAME=eve AGENTCOORD_BACKEND=files GIT_CONFIG_NOSYSTEM=1
umask 022

# Runs a command in a branch's worktree, as the agent of the same name.
on_branch() {
    local branch=$1
    shift
    (cd "$work/$branch" && "$program" --as "$branch" "$@")
}

# Sends the hook a Claude Code event: hook CONVERSATION EVENT [MORE_FIELDS].
hook() {
    printf '{"session_id":"%s","hook_event_name":"%s","cwd":"%s"%s}' "$1" "$2" "$work/shop" "${3:+,$3}" |
        "$program" hook claude-code
}

# Prints the fields of an event for an edit of a file.
edit_of() {
    printf '"tool_name":"Edit","tool_input":{"file_path":"%s"}' "$work/shop/$1"
}

# Replaces a file's text on a branch and commits it: commit BRANCH FILE TEXT MESSAGE.
commit() {
    echo "$3" >"$work/$1/$2"
    git -C "$work/$1" add "$2"
    git -C "$work/$1" commit --quiet --message "$4"
}

create_repository() {
    mkdir "$HOME"
    git config --global user.name Ada
    git config --global user.email ada@example.com
    git init --quiet --initial-branch main "$work/shop"
    cd "$work/shop"

    mkdir .agentcoord src
    echo 'check = "sh check.sh"' >.agentcoord/config.toml
    # The tests set CHECK_LOG to find out whether the check ran.
    printf '%s\n' 'echo checked >>"${CHECK_LOG:-/dev/null}"' '! grep -r broken src' >check.sh
    echo 'fn cart() {}' >src/cart.rs
    echo 'fn stock() {}' >src/stock.rs
    git add .
    git commit --quiet --message "Open the shop"
}

# `trust` only accepts an answer from a terminal.
approve_check() {
    echo y | script --quiet --return --command "$(printf '%q' "$program") trust" /dev/null
}

# The conversation "holder" makes a commit, then locks src/cart.rs while its subagent locks src/stock.rs. The conversation
# "waiter" is refused src/cart.rs.
record_conversations() {
    local command='git commit --all --message Restock'
    local shell='"tool_name":"Bash","tool_input":{"command":"'$command'"}'
    local subagent='"agent_id":"a1","agent_type":"explore"'

    hook holder SessionStart
    hook holder UserPromptSubmit '"prompt":"Add coupons to the cart"'
    echo 'fn stock() { refill() }' >src/stock.rs
    hook holder PreToolUse "$shell"
    $command
    hook holder PostToolUse "$shell"

    hook holder PreToolUse "$(edit_of src/cart.rs)"
    hook holder PostToolUse "$(edit_of src/cart.rs)"
    hook holder SubagentStart "$subagent"
    hook holder PreToolUse "$subagent,$(edit_of src/stock.rs)"

    hook waiter SessionStart
    hook waiter PreToolUse "$(edit_of src/cart.rs)" | grep deny

    # A hook ties its agent to the coding agent above it, whose process would mean nothing to the tests.
    if "$program" --json agents | grep '"pid":[0-9]'; then
        echo "Run this script from a plain terminal, not from a coding agent."
        return 1
    fi
}

pause_queue() {
    "$program" --as keeper locks acquire @land/main --ttl 8h
}

resume_queue() {
    "$program" --as keeper locks release @land/main
}

# Prints a field of a branch's latest entry in the queue: entry_field BRANCH FIELD.
entry_field() {
    local file=.git/agentcoord/land/submissions.json list=submissions
    # Release 4 had other names for these.
    [ -e $file ] || file=.git/agentcoord/land/queue.json list=entries

    sqlite3 :memory: "SELECT value ->> '$2'
        FROM json_each(CAST(readfile('$file') AS TEXT), '$.$list')
        WHERE value ->> 'branch' = '$1' ORDER BY key DESC LIMIT 1"
}

# Prints the ID of the process that's landing a branch. It's 0 until the process has started.
find_worker() {
    while [ "$(entry_field "$1" process)" = 0 ]; do sleep 0.1; done
    entry_field "$1" process
}

# Waits until the process that's landing a branch has exited.
await_worker() {
    local worker
    worker=$(find_worker "$1")
    while ps -o stat= -p "$worker" | grep -qv Z; do sleep 0.1; done
}

# Kills the process that's landing a branch, as a reboot would.
kill_worker() {
    kill -9 "$(find_worker "$1")"
    await_worker "$1"
}

# Adds a branch to the paused queue. Exit code 6 means that the landing is still under way.
enqueue() {
    local options=("${@:2}")
    [ "${2:-}" = --no-wait ] || options+=(--wait 0s)
    on_branch "$1" land "${options[@]}" || [ $? = 6 ]
    until "$program" --json locks | grep '"waiters":\[{' >/dev/null; do sleep 0.1; done
}

# Lets a branch's landing run to its end without reading the outcome.
land_unattended() {
    pause_queue
    enqueue "$1"
    resume_queue
    await_worker "$1"
}

# Has a new branch's agent claim a task, commit a file and land it in the background: hand_off BRANCH FILE TEXT TITLE.
hand_off() {
    git worktree add --quiet "../$1"
    on_branch "$1" tasks claim "$("$program" -o id tasks add "$4")"
    commit "$@"
    enqueue "$1" --no-wait
}

record_landings() {
    # "search" has landed, but its agent doesn't know yet.
    git worktree add --quiet ../search
    commit search src/search.rs 'fn search() {}' "Add search"
    land_unattended search

    # "totals" gets a third commit while its first two are being squashed onto main. From then on, only the merge queue
    # knows that those two have landed. Replaying them would conflict.
    git worktree add --quiet ../totals
    commit totals src/total.rs 'fn total() {}' "Add totals"
    commit totals src/total.rs 'fn total() { sum() }' "Sum the prices"
    pause_queue
    enqueue totals --squash
    commit totals src/total.rs 'fn total() { round(sum()) }' "Round the total"
    resume_queue
    await_worker totals

    # "taxes" has failed the check, but its agent doesn't know yet.
    git worktree add --quiet ../taxes
    commit taxes src/tax.rs 'fn tax() { broken() }' "Add taxes"
    land_unattended taxes

    # `try` records a pass for the very tree that "totals" is about to land.
    cp ../totals/src/total.rs src/total.rs
    "$program" --as totals try src/total.rs
    git restore src/total.rs
}

# "totals" is waiting in the paused queue when its process dies.
record_interrupted_landing() {
    enqueue totals
    kill_worker totals
}

record_background_landings() {
    # "gifts" has failed the check in the background, but its agent doesn't know yet.
    pause_queue
    hand_off gifts src/gift.rs 'fn gift() { broken() }' "Wrap gifts"
    resume_queue
    await_worker gifts

    # "refunds" is waiting in the background, and the queue is holding its task.
    pause_queue
    hand_off refunds src/refund.rs 'fn refund() {}' "Allow refunds"
    kill_worker refunds
}

save() {
    rm -rf "$out"
    mkdir -p "$out/git"
    git fast-export --branches --glob=refs/agentcoord >"$out/history"
    cp -r "$HOME/.local/state/agentcoord/trust" "$out/trust"

    find .git/agentcoord -name agentcoord.db -exec sqlite3 {} 'PRAGMA wal_checkpoint(TRUNCATE)' \;
    (cd .git && cp -r --parents agentcoord worktrees/*/agentcoord "$out/git")
    # The scratch worktrees for checks are caches. The empty files in sessions/ stay: they show that a process has died.
    rm -rf "$out"/git/agentcoord/scratch
    find "$out" -type f \( -name '*-wal' -o -name '*-shm' -o -name '*.lock' \) -delete
    # This cache names the shells around this script, which would keep their locks for as long as they're running.
    rm -f "$out/git/agentcoord/script-locks"
    find "$out" -type d -empty -delete
    # Keep the state directory's id, but not the machine and inode that follow it.
    cut -d ' ' -f 1 .git/agentcoord/host >"$out/git/agentcoord/host"
}

create_repository
approve_check
record_conversations
record_landings
record_background_landings
record_interrupted_landing
save
