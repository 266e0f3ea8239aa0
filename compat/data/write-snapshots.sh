#!/usr/bin/env bash
# Records the copies of uncommitted files that a release's hooks have saved, and what its `restore` does with each.
#
# Usage: write-snapshots.sh PROGRAM DIRECTORY, where PROGRAM is the binary of release 10 or later. It needs git
# and sqlite3, and writes DIRECTORY/snapshots:
#
#   history      main, as a `git fast-import` stream
#   checkout/    the working files
#   git/         AgentCoord's files in .git
#   losses       the output of `restore --json`
#   restored/ID  the checkout after the release has restored that ID, as `git ls-files --stage` lists it
#
# Absolute paths are kept as the release wrote them, always under the fixed path below. The tests in
# `released/snapshots.rs` move everything to a temporary directory.
set -euo pipefail
program=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")/snapshots
work=/tmp/agentcoord-compat
mkdir -m 700 "$work"
trap 'rm -rf "$work"' EXIT

# Keep the caller's settings and identity out of the recorded data.
for name in $(compgen -e); do
    [ "$name" = PATH ] || export -n "${name?}"
done
export HOME="$work/home" LOGNAME=eve AGENTCOORD_BACKEND=files GIT_CONFIG_NOSYSTEM=1
umask 022

# Sends the hook a Claude Code event about a tool: hook EVENT TOOL INPUT.
hook() {
    printf '{"session_id":"tidy","hook_event_name":"%s","cwd":"%s","tool_name":"%s","tool_input":%s}' \
        "$1" "$work/shop" "$2" "$3" | "$program" hook claude-code >/dev/null
}

# Runs a command as the agent, even if the hook advises against it.
run() {
    hook PreToolUse Bash '{"command":"'"$1"'"}'
    sh -c "$1"
    hook PostToolUse Bash '{"command":"'"$1"'"}'
}

# Replaces a file's text as the agent: write FILE TEXT.
write() {
    hook PreToolUse Write '{"file_path":"'"$work/shop/$1"'"}'
    echo "$2" >"$1"
    hook PostToolUse Write '{"file_path":"'"$work/shop/$1"'"}'
}

find_newest_loss() {
    "$program" -o id restore | sed -n 1p
}

create_repository() {
    mkdir "$HOME"
    git config --global user.name Ada
    git config --global user.email ada@example.com
    git init --quiet --initial-branch main "$work/shop"
    cd "$work/shop"

    printf 'fn %s() {}\n' add remove count total clear >cart.txt
    echo 'fn stock() {}' >stock.txt
    echo 'git checkout --quiet cart.txt' >reset.sh
    git add .
    git commit --quiet --message "Open the shop"
}

# The person's notes include each kind of file.
lose_untracked_files() {
    mkdir notes
    echo 'Use UTC everywhere' >notes/design.md
    printf '\211PNG\0\377' >notes/sketch.png
    echo 'echo publishing the notes' >notes/publish.sh
    chmod +x notes/publish.sh
    ln -s design.md notes/latest
    run 'rm -rf notes'
}

# The file is edited again afterward, so a restore has to merge.
lose_an_edit() {
    sed -i 's/add() {}/add() { check_the_stock_first() }/' cart.txt
    run 'sh reset.sh'
    sed -i 's/clear() {}/clear() { ask_the_customer() }/' cart.txt
}

lose_a_stash_entry() {
    echo 'fn stock() { refill_every_night() }' >stock.txt
    git stash push --quiet stock.txt
    run 'git stash drop --quiet'
}

# Neither loss is listed any more, but both have IDs. So does the restore, which can be undone.
settle_losses() {
    echo 'Ask Ann about the prices' >todo.md
    run 'rm todo.md'
    "$program" restore "$(find_newest_loss)" >/dev/null

    echo 'Sell gift cards' >ideas.md
    run 'rm ideas.md'
    "$program" restore "$(find_newest_loss)" --dismiss >/dev/null
}

replace_a_version() {
    write search.txt 'fn search() { by_name() }'
    write search.txt 'fn search() { by_name(); by_price() }'
}

# The upgrade comes between this command's two hooks.
begin_a_command() {
    echo 'Ship on Friday' >plan.md
    hook PreToolUse Bash '{"command":"rm plan.md"}'
}

save() {
    rm -rf "$out"
    mkdir -p "$out"/{checkout,git,restored}
    "$program" --json restore >"$out/losses"
    git fast-export --branches >"$out/history"
    cp ./* "$out/checkout"

    find .git/agentcoord -name agentcoord.db -exec sqlite3 {} 'PRAGMA wal_checkpoint(TRUNCATE)' \; >/dev/null
    cp -r .git/agentcoord "$out/git"
    find "$out" -type f \( -name '*-wal' -o -name '*-shm' -o -name '*.lock' \) -delete
    find "$out/git" -type d -empty -delete
    # Keep the state directory's id, but not the machine and inode that follow it.
    cut -d ' ' -f 1 .git/agentcoord/host >"$out/git/agentcoord/host"
}

# Restores each ID in a fresh copy of the repository.
record_restores() {
    local change
    for change in .git/agentcoord/snapshots/{losses,versions}/*; do
        cp -a "$work/shop" "$work/copy"
        (
            cd "$work/copy"
            # Exit code 12 means that a file conflicts, and has been written next to the current version.
            "$program" restore "${change##*/}" >/dev/null || [ $? = 12 ]
            git add --all
            git ls-files --stage >"$out/restored/${change##*/}"
        )
        rm -rf "$work/copy"
    done
}

create_repository
lose_untracked_files
lose_an_edit
lose_a_stash_entry
settle_losses
replace_a_version
begin_a_command
save
record_restores
