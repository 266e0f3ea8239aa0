#!/usr/bin/env bash
# Records an `agentcoord team` run as a release leaves it: half-finished, finished but not yet merged, and reviewed.
# It also records a second run, in which one task is waiting for another.
#
# Usage: write-team.sh PROGRAM DIRECTORY, where PROGRAM is the binary of release 7 or later. It needs git and
# sqlite3, and writes team, team-finished, team-reviewed and team-waiting in DIRECTORY, each with:
#
#   history   main, team/plan, the tasks' branches and the merge queue's refs, as a `git fast-import` stream
#   report    the output of `report --json`
#   git/      AgentCoord's files in .git: the SQLite workspace, the merge queue and the records of the unfinished tasks
#
# The plan has four items. In the half-finished run:
#
#   the cart      has landed on team/plan
#   the taxes     are waiting for the answer to a question, with half of the work on their branch
#   the search    was parked when its agent was logged out, with half of the work on its branch
#   the filters   haven't been started, because they depend on the search
#
# In the reviewed run, the taxes have a follow-up that has landed, the cart has one that's waiting, and the filters have
# been dropped.
#
# In the second run, the cart's agent has done half of the work and is waiting for the search, which has been parked.
# The taxes have landed.
#
# Absolute paths are kept as the release wrote them, always under the fixed path below. The tests in `released/team.rs`
# move everything to a temporary directory.
set -euo pipefail
program=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
work=/tmp/agentcoord-compat
mkdir -m 700 "$work"
trap 'rm -rf "$work"' EXIT

# Keep the caller's settings and identity out of the recorded data.
for name in $(compgen -e); do
    [ "$name" = PATH ] || export -n "${name?}"
done
export HOME="$work/home" LOGNAME=eve AGENTCOORD_BACKEND=files AGENTCOORD_CHECK=true GIT_CONFIG_NOSYSTEM=1
umask 022

create_repository() {
    cd "$work"
    rm -rf shop
    mkdir -p "$HOME"
    git config --global user.name Ada
    git config --global user.email ada@example.com
    git init --quiet --initial-branch main "$work/shop"
    cd "$work/shop"

    cat >PLAN.md <<'PLAN'
# Shop

- [ ] Add a cart

  It keeps its items for a week.
- [ ] Add taxes
- [ ] T3 Add search
- [ ] T4 Add filters (depends on T3)
PLAN
    git add .
    git commit --quiet --message "Plan the shop"
}

create_agent() {
    cat >"$work/agent" <<'AGENT'
cat >/dev/null
case $AGENTCOORD_TASK in
*'Add a cart'*) echo whole >cart && echo "The cart is ready." ;;
*'Add taxes'*) echo half >taxes && echo "QUESTION: Which tax rate applies?" ;;
*'Add search'*) echo half >search && exit 77 ;;
*) exit 1 ;;
esac
AGENT
}

# A single agent takes the items in order. The run exits with 1 once that agent is logged out and the cart has landed.
run_team() {
    local states
    "$program" --json team PLAN.md --yes -- sh "$work/agent" >"$work/summary" </dev/null || [ $? = 1 ]

    states=$(grep -o '"state":"[a-z]*"' "$work/summary" | cut -d '"' -f 4 | xargs)
    if [ "$states" != "landed asking unfinished blocked" ]; then
        echo "The run left its tasks in unexpected states: $states"
        return 1
    fi
}

finish_run() {
    local thread
    thread=$(grep -o '"thread":"[0-9a-f]*"' "$work/summary" | cut -d '"' -f 4)
    "$program" board reply "$thread" "Nineteen percent" >/dev/null

    cat >"$work/agent" <<'AGENT'
cat >/dev/null
echo whole >>"$(printf %s "$AGENTCOORD_TASK" | grep -o '"title":"[^"]*' | grep -oE 'taxes|search|filters' | head -1)"
AGENT
    "$program" --json team PLAN.md --yes -- sh "$work/agent" >"$work/summary" </dev/null
}

review_run() {
    local cart taxes
    read -r cart taxes _ < <(grep -o '"id":"[0-9a-f]*"' "$work/summary" | cut -d '"' -f 4 | xargs)

    "$program" tell "$taxes" "Round the taxes up" >/dev/null
    "$program" team PLAN.md --yes -- sh "$work/agent" >/dev/null </dev/null
    "$program" tasks cancel T4 --revert >/dev/null
    "$program" tell "$cart" "Keep the cart for a month" >/dev/null
}

leave_a_task_waiting() {
    cat >"$work/agent" <<'AGENT'
cat >/dev/null
case $AGENTCOORD_TASK in
*'Add a cart'*) echo half >cart && echo "WAIT FOR: T3" ;;
*'Add taxes'*) echo whole >taxes ;;
*'Add search'*) echo half >search && exit 77 ;;
*) exit 1 ;;
esac
AGENT
    "$program" team PLAN.md --yes -- sh "$work/agent" >/dev/null </dev/null || [ $? = 1 ]
    "$program" --json tasks list | grep 'its agent is waiting for other tasks' >/dev/null
}

save() {
    local out=$out/$1
    rm -rf "$out"
    mkdir -p "$out/git"
    "$program" --json report team/plan >"$out/report"
    git fast-export --branches --glob=refs/agentcoord >"$out/history"

    find .git/agentcoord -name agentcoord.db -exec sqlite3 {} 'PRAGMA wal_checkpoint(TRUNCATE)' \; >/dev/null
    cp -r .git/agentcoord "$out/git"
    # The scratch worktrees for checks are caches.
    rm -rf "$out"/git/agentcoord/scratch
    find "$out" -type f \( -name '*-wal' -o -name '*-shm' -o -name '*.lock' \) -delete
    find "$out" -type d -empty -delete
    # Keep the state directory's id, but not the machine and inode that follow it.
    cut -d ' ' -f 1 .git/agentcoord/host >"$out/git/agentcoord/host"
}

create_repository
create_agent
run_team
save team
finish_run
save team-finished
review_run
save team-reviewed

create_repository
leave_a_task_waiting
save team-waiting
