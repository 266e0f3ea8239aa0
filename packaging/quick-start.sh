#!/bin/sh
# Runs one of the README's quick starts as a new user would: in a new repository, with an empty home directory.
#
#     quick-start.sh                          runs the CLI's quick start, and has `team` land a small plan
#     quick-start.sh COMMAND...               runs a library's quick start, and checks that it completed its task
#     quick-start.sh --workflow COMMAND...    runs a workflow with an approval, and checks that it survives a kill
#     quick-start.sh --service DIRECTORY      does the same for the example service, which runs until it's stopped
#
# They all need `agentcoord` on the PATH.
set -eu
readme=$(cd "$(dirname "$0")/.." && pwd)/README.md
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

as_new_user() {
    env -i HOME="$home" PATH="$PATH" "$@"
}

# Prints the README's commands, from the first heading up to the second. If the second were missing, sed would read on
# to the commands that need a Redis server.
print_readme_commands() {
    for heading in "$1" "$2"; do
        grep -qx "$heading" "$readme" || { echo "error: README.md has no heading '$heading'" >&2 && exit 1; }
    done
    sed -n "/^$1\$/,/^$2\$/s/^\\$ //p" "$readme"
}

# Has a shell script work through a plan of two tasks, and checks that a commit for each has reached main.
land_plan() {
    # In the repository's settings, the check would need a person's approval.
    mkdir -p "$home/.config/agentcoord"
    echo 'check = "test -s french.txt || test ! -e german.txt"' >"$home/.config/agentcoord/config.toml"

    printf '%s\n' '- [ ] T1 Greet in French' '- [ ] T2 Greet in German (depends on T1)' >PLAN.md
    cat >agent.sh <<'END'
case $AGENTCOORD_TASK in
    *German*) echo Hallo >german.txt ;;
    *French*) echo Bonjour >french.txt ;;
esac
END
    as_new_user git config user.name "Quick Start"
    as_new_user git config user.email quick-start@example.invalid
    as_new_user git add .
    as_new_user git commit --quiet -m "Add a plan"

    as_new_user agentcoord team PLAN.md --onto main --yes --deadline 2m -- sh agent.sh

    as_new_user git show main:french.txt | grep -x Bonjour
    as_new_user git show main:german.txt | grep -x Hallo
    as_new_user git rev-list --count --grep '^AgentCoord-Task:' main | grep -qx 2
}

# Prints a task's saved calls to `step`, each with the time that it was saved.
print_saved_steps() {
    as_new_user agentcoord tasks show "$1" --json | grep -o '"kind":"step","saved_at":"[^"]*"'
}

# Kills a workflow while it waits for its approval, and then approves it. Sets `task` and `steps`.
kill_and_approve() {
    # A shell function would run in a subshell, and `$!` wouldn't be the program.
    env -i HOME="$home" PATH="$PATH" "$@" &
    program=$!
    until request=$(as_new_user agentcoord -o id approvals list) && [ -n "$request" ]; do
        kill -0 "$program"
        sleep 1
    done
    kill -9 "$program"
    wait "$program" || [ $? -eq 137 ]

    task=$(as_new_user agentcoord -o id tasks list --status waiting --status active --status ready)
    steps=$(print_saved_steps "$task")
    as_new_user agentcoord approve "$request" --by ada
}

# Checks that the task has completed, and still has the steps that it saved before the kill.
check_resumed() {
    as_new_user agentcoord -o id tasks list --status completed | grep -x "$task"
    case $(print_saved_steps "$task") in
        "$steps"*) ;;
        *) echo "error: a saved step ran again" >&2 && exit 1 ;;
    esac
}

# Runs a service until it has finished the task.
serve_task() {
    env -i HOME="$home" PATH="$PATH" "$@" &
    program=$!
    # A task that doesn't complete is reported later, once the service has stopped.
    as_new_user agentcoord tasks wait "$task" --timeout 2m || true
    kill "$program"
    wait "$program"
}

enter_new_repository() {
    mkdir "$home/$1"
    cd "$home/$1"
    as_new_user git init --quiet --initial-branch main
}

enter_new_repository project

if [ $# -eq 0 ]; then
    commands=$(print_readme_commands "## Quick start" "## Redis")
    # The last command shows a lock being refused.
    as_new_user sh -euc "$commands" || [ $? -eq 4 ]
    grep -q "agentcoord hook claude-code" .claude/settings.json
    as_new_user agentcoord locks list | grep "src/auth.py.*amber"

    enter_new_repository team
    land_plan
elif [ "$1" = --workflow ]; then
    shift
    kill_and_approve "$@"
    as_new_user "$@"
    check_resumed
elif [ "$1" = --service ]; then
    cp "$2/jobs.py" .
    as_new_user python -c 'from jobs import publish; publish.enqueue("pricing", needs_review=True)'
    kill_and_approve agentcoord worker jobs
    serve_task agentcoord worker jobs
    check_resumed
else
    as_new_user "$@"
    as_new_user agentcoord tasks list --status completed | grep review
fi
