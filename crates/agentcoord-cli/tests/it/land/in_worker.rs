//! Landings and commits by the commands of `tasks work`.

use crate::support::project::Project;

/// Defines `work ACTION FLAG...`, which runs a worker whose command commits a file and then runs ACTION. The file is
/// named after the task's title.
const WORK: &str = r#"
work() {
    action=$1; shift
    agentcoord tasks work --until-empty "$@" -- sh -ec '
        name=$(grep -o "\"title\":\"[a-z]*" | head -1 | cut -d \" -f 4)
        cd "$TOP/$name"; touch "$name"; git add "$name"; git commit --quiet --message "$name"
        '"$action"
}
add() { branch "$1"; agentcoord -o id tasks add --max-attempts 1 "$@"; }
"#;

#[test]
fn parallel_commands_each_hand_their_own_task_to_the_merge_queue() {
    let project = Project::new("").with_check("test ! -e bad");
    let script = r#"good=$(add good); bad=$(add bad); add next --depends-on "$good"
        work "agentcoord land --no-wait" --concurrency 2"#;

    let output = project.expect("repo", 8, &format!("{WORK}{script}"));

    output.assert_mentions(&["bad didn't land: the check failed", "2 done, 1 failed\n"]);
    assert_eq!(project.files(), "f good next");
}

#[test]
fn failed_check_is_recorded_as_the_reason() {
    let project = Project::new("").with_check("test ! -e bad");

    let output = project.expect("repo", 8, &format!("{WORK} add good; add bad; work 'agentcoord land'"));

    output.assert_mentions(&["bad: exit code 8: check failed", "1 done, 1 failed\n"]);
}

#[test]
fn parallel_commands_each_commit_their_own_files_and_complete_their_own_task() {
    let project = Project::new("");
    let script = r#"agentcoord tasks add one; agentcoord tasks add two
        agentcoord tasks work --until-empty --concurrency 2 -- sh -ec '
            file=$AGENTCOORD_TASK_ID.txt; agentcoord locks acquire $file; touch $file
            until [ "$(ls *.txt | wc -l)" -eq 2 ]; do sleep 0.01; done
            agentcoord commit --done --message $file'"#;

    project.expect("repo", 0, script).assert_mentions(&["2 done\n"]);

    // Each commit has one file, which is named by its message.
    let log = project.sh("repo", "git log -2 --format=%s --name-only | grep . | uniq -c");
    assert!(log.lines().all(|line| line.trim().starts_with("2 ")), "{log}");
    assert_eq!(log.lines().count(), 2, "{log}");
}

#[test]
fn background_landing_that_fails_before_the_command_exits_fails_the_attempt() {
    let project = Project::new("").with_check("test ! -e bad");
    let script = "add bad; work 'agentcoord land --no-wait; agentcoord land || true'";

    let output = project.expect("repo", 8, &format!("{WORK}{script}"));

    output.assert_mentions(&["bad didn't land", "0 done, 1 failed\n"]);
}

#[test]
fn retry_on_a_new_branch_hands_the_task_to_the_merge_queue_again() {
    let project = Project::new("").with_check("test ! -e bad");
    let script = r#"agentcoord tasks add bad --max-attempts 2
        agentcoord tasks work --until-empty -- sh -ec '
            attempt=$TOP/attempt-$AGENTCOORD_FENCING_TOKEN
            git worktree add --quiet "$attempt"; cd "$attempt"
            echo "$attempt" > bad; git add bad; git commit --quiet --message bad
            exec agentcoord land --no-wait'"#;

    project
        .expect("repo", 8, script)
        .assert_mentions(&["0 done, 1 retried, 1 failed\n"]);
}

#[test]
fn killed_landing_is_resumed_once_and_then_fails_the_attempt() {
    // The check kills the process that's landing the branch, as often as there are files for that.
    let check = r#"for kill in $TOP/kill-*; do rm $kill || exit 0
        kill -9 $(grep -o '"process": *[0-9]*' $TOP/repo/.git/agentcoord/land/submissions.json | tr -dc 0-9); exit; done"#;

    for (kills, exit, summary) in [("kill-1", 0, "1 done\n"), ("kill-1 kill-2", 8, "0 done, 1 failed\n")] {
        let project = Project::new(&format!("cd ..; touch {kills}")).with_check(check);
        let script = format!("{WORK} add good; work 'agentcoord land --no-wait'");

        project.expect("repo", exit, &script).assert_mentions(&[summary]);
    }
}
