//! Whatever has worked during a run is tried again, and whatever hasn't, or has been tampered with, stops it.

use super::fixture::{landed, project, prompt, run, states, tasks};
use crate::support::project::Project;

/// `sh $TOP/fails NAME` succeeds once after `sh $TOP/arm NAME`, however often that's repeated.
const FAULTS: &str = r#"put $TOP/arm 'touch $TOP/armed-$1'
    put $TOP/fails 'test -e $TOP/armed-$1 && mkdir -p $TOP/failed && mkdir $TOP/failed/$1 2> /dev/null'"#;

const UNAUTHORIZED: &str =
    r#"echo '{"type":"result","is_error":true,"api_error_status":401,"result":"Log in"}'; exit 1"#;

/// Gives a project a remote whose ends of a fetch and a push are these scripts.
fn with_remote(project: Project, upload: &str, receive: &str) -> Project {
    std::fs::write(project.path("upload"), upload).unwrap();
    std::fs::write(project.path("receive"), receive).unwrap();
    project.sh(
        "repo",
        r#"add_origin; git config remote.origin.uploadpack "sh $TOP/upload"; git config remote.origin.receivepack "sh $TOP/receive""#,
    );
    project.with_variable("AGENTCOORD_LAND_REMOTE", "origin")
}

#[test]
fn run_outlasts_one_failure_of_each_outside_call_and_uses_no_try() {
    let agent = format!(
        r#"if sh $TOP/fails login; then {UNAUTHORIZED}; fi
        touch $task; say "CAVEAT: mind $task\\nDONE: $task"
        case $task in
            T1) for name in login fetch-for-task setup-for-task; do sh $TOP/arm $name; done;;
            T2) sh $TOP/arm setup-for-check;;
            T3) sh $TOP/arm push;;
            T4) sh $TOP/arm reply-to-push;;
        esac"#
    );
    // A branch is pinned while it's in the merge queue.
    let upload = r#"! git -C $TOP/repo show-ref | grep -q /submitted/ || [ ! -e $TOP/turns-T2 ] || sh $TOP/arm fetch-for-check
        for name in fetch-at-start fetch-for-task fetch-for-check fetch-after-push fetch-at-end; do
            ! sh $TOP/fails $name || exit 1
        done
        sh $TOP/arm fetch-at-start; exec git upload-pack "$1""#;
    let receive = r#"! sh $TOP/fails push && ! sh $TOP/fails push-at-start && ! sh $TOP/fails push-at-end || exit 1
        git receive-pack "$1"; sh $TOP/arm push-at-start
        if sh $TOP/fails reply-to-push; then sh $TOP/arm fetch-after-push; exit 1; fi
        if git -C "$1" cat-file -e team/plan:T5 2> /dev/null; then sh $TOP/arm fetch-at-end; sh $TOP/arm push-at-end; fi"#;
    let setup = r#"if [ -n "$AGENTCOORD_WORKTREE" ]; then ! sh $TOP/fails setup-for-task
        elif sh $TOP/fails setup-for-check; then false; fi"#;
    let items = ["T1", "T2 (after T1)", "T3 (after T2)", "T4 (after T3)", "T5 (after T4)"];
    let project = project(&items, &agent).with_variable("AGENTCOORD_SETUP", setup);
    project.sh("repo", FAULTS);
    let project = with_remote(project, upload, receive);

    let output = run(&project, 0, "crew claude --json");

    assert_eq!(
        project.sh("failed", "echo *"),
        "fetch-after-push fetch-at-end fetch-at-start fetch-for-check fetch-for-task login push push-at-end \
         push-at-start reply-to-push setup-for-check setup-for-task"
    );
    let summary = output.data();
    assert_eq!(summary["gaps"], serde_json::json!([]));
    for (task, number) in summary["tasks"].as_array().unwrap().iter().zip(1..) {
        assert!(task["state"] == "landed" && task["fixes"] == 0, "{task}");
        assert_eq!(task["summary"], format!("CAVEAT: mind T{number}"));
        assert_eq!(task["branches"], serde_json::json!([]));
    }
    assert!(tasks(&project).iter().all(|task| task["attempt"] == 1));
    assert_eq!(project.sh(".", "cat turns-T* | wc -l | xargs"), "6");
    assert_eq!(project.sh("server", "git show team/plan:PLAN.md | grep -c x"), "5");
}

#[test]
fn agent_that_is_being_updated_is_started_again() {
    let project = project(
        &["T1", "T2 (after T1)"],
        "touch $task; [ $task = T2 ] || mv $TOP/program $TOP/away",
    )
    .with_variable(
        "AGENTCOORD_SETUP",
        "! grep -q \"can't be started\" $TOP/said || cp $TOP/away $TOP/program",
    );
    let team = "program $TOP/program 'exec sh $TOP/agent'; agentcoord team PLAN.md --yes -- $TOP/program 2> ../said";

    run(&project, 0, team);

    assert!(tasks(&project).iter().all(|task| task["attempt"] == 1));
}

#[test]
fn login_that_has_never_worked_is_only_tried_once_more() {
    let agent =
        format!("if [ ! -e $TOP/online ] || mkdir $TOP/raced; then {UNAUTHORIZED}; fi; touch work; say 'DONE: it'");
    let project = project(&["One"], &agent);

    run(&project, 1, "crew claude");

    assert_eq!(project.sh(".", "cat turns-* | wc -l | xargs"), "2");
    for command in ["report team/plan", "report team/plan --markdown", "inbox --json"] {
        run(&project, 0, &format!("agentcoord {command}")).assert_mentions(&["isn't logged in: Log in"]);
    }

    run(&project, 0, "touch ../online; crew claude");
    let inbox = project.sh("repo", "agentcoord inbox");
    assert!(inbox.contains("review") && !inbox.contains("stopped"), "{inbox}");
}

#[test]
fn setup_that_only_fails_with_a_tasks_changes_is_its_to_fix() {
    let agent =
        "case $turn in 1) touch typo; echo 'QUESTION: why?';; 2) cp $prompt $TOP/warned;; 3) mv typo fixed;; esac";
    let project = project(&["One"], agent)
        .with_variable("AGENTCOORD_SETUP", "test ! -e typo || { echo no such package; false; }");
    run(&project, 6, "team");

    let reply = "agentcoord board reply $(agentcoord board --tag team-question -o id) because";
    run(&project, 0, &format!("{reply}; team")).assert_mentions(&["done after 1 fix"]);

    project.sh(".", "grep 'fails with your changes' warned");
    assert!(prompt(&project, "One").contains("> no such package"));
}

#[test]
fn target_that_someone_else_has_broken_or_deleted_stops_the_run() {
    let commit = "cd $TOP; git clone -q -b team/plan server other; cd other; touch typo; git add typo; git commit -qm theirs; git push -q";

    for (meddling, reason) in [
        (commit, "the setup fails on team/plan"),
        ("git -C $TOP/server branch -D team/plan", "has been landed or deleted"),
    ] {
        let agent = format!("touch $task; ({meddling})");
        let project = project(&["T1", "T2 (after T1)"], &agent)
            .with_variable("AGENTCOORD_SETUP", "test ! -e typo")
            .with_variable("AGENTCOORD_LAND_REMOTE", "origin");

        let output = run(&project, 1, "add_origin; team --json");

        assert_eq!(states(&output), "unfinished blocked");
        run(&project, 0, "agentcoord report team/plan").assert_mentions(&[reason]);
        run(&project, 0, "agentcoord inbox --json").assert_mentions(&[reason]);
    }
}

#[test]
fn report_says_what_it_lacks_if_the_remote_is_gone_at_the_end() {
    let upload = r#"! git -C "$1" cat-file -e team/plan:One 2> /dev/null && exec git upload-pack "$1""#;
    let project = project(&["One"], "touch $task; rm a_test.py");
    project.sh("repo", "change a_test.py x");
    let project = with_remote(project, upload, r#"exec git receive-pack "$1""#);

    run(&project, 0, "team").assert_mentions(&[
        "This report is incomplete",
        "may be out of date",
        "deleted the test file a_test.py",
    ]);

    assert_eq!(landed(&project), "One a_test.py");
}
