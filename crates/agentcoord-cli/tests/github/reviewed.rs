//! Tests pull requests that wait for a review, and that someone else updates, merges or closes.

use crate::TOPIC;
use crate::fixture::Project;
use crate::no_wait::{claim_task, task_status};

/// Opens a pull request for a task, and returns the task.
fn open_for_review(project: &Project) -> String {
    let task = claim_task(project);
    project.github.state().is_blocked = true;
    project.expect("topic", 5, "land --pr");
    task
}

/// Changes the pull request's branch from another clone.
fn as_reviewer(project: &Project, branch: &str, script: &str) {
    let clone = format!("git clone --quiet --branch {branch} ann/shop.git reviewer; cd reviewer");
    project.sh(
        ".",
        &format!("{clone}; {script}; git push --quiet --force origin {branch}"),
    );
}

#[test]
fn plain_land_never_gets_past_the_review() {
    let project = Project::new(TOPIC);
    let task = open_for_review(&project);

    for before in [
        "true",
        "append ours two",
        "git commit --quiet --amend -m amended",
        "agentcoord land --cancel",
        "git switch --quiet --create other",
        "git reset --quiet --hard HEAD~; echo three >> ours; git commit --quiet --all --amend --no-edit",
    ] {
        project.expect("topic", 5, &format!("{before}; land"));
        project.assert_main_has("log");
    }
    assert_eq!(task_status(&project, &task), "claimed");
}

/// Returns a script that adds an item to the plan, and has a team do it by creating a file of the same name.
fn run_item(item: &str) -> String {
    format!("echo '- [ ] {item}' >> PLAN.md; agentcoord team PLAN.md --yes -- touch {item}")
}

/// Opens a pull request for a run, and returns what that printed.
fn open_run_for_review(project: &Project) -> String {
    project.github.state().is_blocked = true;
    project.expect(
        "repo",
        5,
        &format!("{}; agentcoord land team/plan --pr", run_item("one")),
    )
}

/// Returns the suggested command that starts with `start`.
fn find_advice<'a>(output: &'a str, start: &str) -> &'a str {
    output[output.find(start).expect(output)..].lines().next().unwrap()
}

#[test]
fn run_carries_on_in_review_and_takes_a_reviewers_commit_without_touching_main() {
    let project = Project::new("");
    open_run_for_review(&project);
    as_reviewer(&project, "team/plan", "append one better");
    project.sh("repo", &run_item("two"));

    let refusal = project.expect("repo", 5, "agentcoord land team/plan");
    // An uncommitted edit mustn't get in the way of the advice.
    project.sh("repo", &format!("echo draft >> log; {}", find_advice(&refusal, "git ")));
    assert_eq!(project.sh("repo", "tail -n 1 log; git restore log"), "draft");
    let waiting = project.expect("repo", 5, find_advice(&refusal, "agentcoord land"));
    assert!(waiting.contains("/ann/shop/pull/1"), "{waiting}");
    assert_eq!(project.sh("repo", "git branch --show-current"), "main");
    project.assert_main_has("log");

    project.github.state().is_blocked = false;
    project.sh("repo", find_advice(&waiting, "agentcoord land"));
    project.assert_main_has("log one two");
    assert_eq!(project.on_server("git show main:one"), "better");
    assert_eq!(project.list_pull_requests(), ["team/plan into main: merged"]);
}

#[test]
fn each_push_refreshes_the_description_until_a_person_edits_it() {
    let project = Project::new("");
    let push = |item| project.expect("repo", 5, &format!("{}; agentcoord land team/plan", run_item(item)));
    let description = || project.github.state().pull_requests[0].body.clone();
    open_run_for_review(&project);

    project.github.state().edit_error = Some("not now");
    let output = push("two");
    assert!(
        output.contains("not now") && output.contains("waiting for a review"),
        "{output}"
    );

    let output = push("three");
    assert!(description().contains("3 done"), "{output}");

    project.github.state().pull_requests[0].body += "Closes #7";
    assert!(push("four").contains("someone has edited it"));
    assert!(description().ends_with("Closes #7"));
}

#[test]
fn new_plan_is_refused_until_github_says_that_the_pull_request_is_closed() {
    let project = Project::new("");
    open_run_for_review(&project);
    let new_plan = format!("rm PLAN.md; {}", run_item("two"));
    project.github.state().pull_requests[0].is_closed = true;

    project.expect("repo", 5, &format!("program $TOP/bin/gh false; {new_plan}"));
    let output = project.sh("repo", &format!("rm $TOP/bin/gh; {new_plan}"));

    assert!(!output.contains("/pull/1"), "{output}");
}

#[test]
fn local_merge_does_not_end_the_review_of_a_run_but_cancelling_does() {
    let project = Project::new("");
    open_run_for_review(&project);
    assert!(project.sh("repo", "agentcoord land --cancel").contains("gh pr close"));
    project.expect("repo", 3, "agentcoord land --cancel team/plan");

    // It's still open on GitHub, so the next landing takes it up again.
    project.expect("repo", 5, "agentcoord land team/plan");
    let refusal = project.expect("repo", 5, "git merge --quiet team/plan; agentcoord land team/plan");

    project.sh("repo", find_advice(&refusal, "agentcoord land --cancel"));
    assert_eq!(project.sh("repo", "git branch --list 'team/*'"), "");
}

#[test]
fn merge_on_the_server_ends_the_review_of_a_run() {
    for method in ["MERGE", "SQUASH"] {
        let project = Project::new("");
        let waiting = open_run_for_review(&project);
        project.github.state().merge(0, method).unwrap();
        project.sh("repo", "git pull --quiet origin main");
        if method == "MERGE" {
            project.expect("repo", 3, "agentcoord land --cancel");
        }

        project.sh("repo", find_advice(&waiting, "agentcoord land"));
        assert_eq!(project.sh("repo", "git branch --list 'team/*'"), "");
    }
}

#[test]
fn next_run_replaces_a_merged_branch_unless_it_has_gained_a_commit_since() {
    let project = Project::new("");
    open_run_for_review(&project);
    as_reviewer(&project, "team/plan", "append one better");
    project.github.state().merge(0, "SQUASH").unwrap();
    project.github.state().is_blocked = false;
    project.sh("repo", &format!("git pull --quiet origin main; {}", run_item("two")));

    project.sh("reviewer", "append one late; git push --quiet");
    project.expect("repo", 5, "agentcoord land team/plan --pr");
    assert_eq!(project.on_server("git show team/plan:one"), "better late");

    project.sh("reviewer", "git push --quiet --force origin HEAD~:team/plan");
    project.sh("repo", "agentcoord land team/plan --pr");
    project.assert_main_has("log one two");
    assert_eq!(project.on_server("git show main:one"), "better");
}

#[test]
fn plain_land_after_a_failed_check_still_opens_a_pull_request() {
    let project = Project::new(TOPIC);
    project.expect("topic", 8, "AGENTCOORD_CHECK=false land --pr");

    project.sh("topic", "append ours two; land");

    assert_eq!(project.list_pull_requests(), ["topic into main: merged"]);
}

#[test]
fn merge_completes_the_task_however_the_pull_request_was_updated() {
    let colleague = "git switch --quiet main; append theirs theirs; git push --quiet; git switch --quiet topic";
    for (update, method) in [
        (format!("{colleague}; git merge --quiet --no-edit main"), "SQUASH"),
        (format!("{colleague}; git rebase --quiet main"), "REBASE"),
        ("echo better > ours; git commit -qam suggestion".to_owned(), "SQUASH"),
        ("true".to_owned(), "MERGE"),
    ] {
        let project = Project::new(TOPIC);
        let task = open_for_review(&project);
        as_reviewer(&project, "topic", &update);
        project.github.state().merge(0, method).unwrap();

        project.sh("topic", "land");

        assert_eq!(task_status(&project, &task), "completed", "{update}");
        assert_eq!(project.list_pull_requests(), ["topic into main: merged"]);
        assert_eq!(
            project.sh("repo", "git rev-parse main"),
            project.on_server("git rev-parse main")
        );
    }
}

#[test]
fn agent_that_has_taken_the_task_over_completes_it_after_the_merge() {
    let project = Project::new(TOPIC);
    let task = open_for_review(&project);
    project.sh("topic", &format!("agentcoord tasks release {task}"));
    project.github.state().merge(0, "SQUASH").unwrap();

    let take_over = format!("branch heir; agentcoord tasks claim {task} --branch");
    project.sh("repo", &format!("export AGENTCOORD_AGENT=heir; {take_over}; land"));

    assert_eq!(task_status(&project, &task), "completed");
    project.assert_main_has("log ours");
}

#[test]
fn reviewers_commit_is_pulled_without_a_conflict() {
    let project = Project::new(&format!("{TOPIC}; push_as_colleague main"));
    open_for_review(&project);
    as_reviewer(&project, "topic", "echo better > ours; git commit -qam suggestion");
    project.github.state().is_blocked = false;

    let refusal = project.expect("topic", 5, "land");
    project.sh(
        "topic",
        &format!("{}; land", &refusal[refusal.find("git pull").unwrap()..]),
    );

    assert_eq!(project.on_server("git show main:ours"), "better");
}

#[test]
fn closed_pull_request_is_neither_landed_nor_reopened_unasked() {
    let project = Project::new(TOPIC);
    open_for_review(&project);
    project.github.state().pull_requests[0].is_closed = true;
    project.github.state().is_blocked = false;

    assert!(project.expect("topic", 5, "land").contains("#1 was closed"));
    project.assert_main_has("log");

    project.sh("topic", "land --pr");
    assert_eq!(
        project.list_pull_requests(),
        ["topic into main: closed", "topic into main: merged"]
    );
}
