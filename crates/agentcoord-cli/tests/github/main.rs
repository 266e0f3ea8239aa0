//! Tests `land --pr` with the real `gh` against a mock GitHub. They need `gh`, so `cargo test` leaves them out. Run
//! them with `cargo xtask ci github`.
#![cfg(unix)]
#![allow(clippy::unwrap_used)]

mod fixture;
mod no_wait;
mod reviewed;
mod server;

use crate::fixture::Project;

/// Creates the branch `topic`, with one commit that adds the file `ours`.
const TOPIC: &str = "branch topic; append ours one";

#[test]
fn a_branch_lands_through_a_new_pull_request() {
    let project = Project::new(TOPIC);
    project.sh(
        "topic",
        "git commit --quiet --amend -m '--title with dashes' -m '@Why it matters.'; land --pr",
    );

    project.assert_main_has("log ours");
    assert_eq!(project.list_pull_requests(), ["topic into main: merged"]);
    assert_eq!(project.list_checks(), ["log ours"]);
    assert_eq!(
        project.on_server("git rev-parse main^2"),
        project.sh("topic", "git rev-parse HEAD")
    );

    let request = project.github.state().pull_requests[0].clone();
    assert_eq!(
        [request.title, request.body],
        ["--title with dashes", "@Why it matters."]
    );
}

#[test]
fn a_teams_run_lands_with_its_report_as_the_description() {
    let project = Project::new("");
    let team = "printf '# Add payments\\n- [ ] Add it\\n' > PLAN.md; agentcoord team PLAN.md --yes -- sh -c 'touch work; echo CAVEAT: untested by @ann, so it may not fix \\#56'";

    project.sh("repo", &format!("{team}; agentcoord land team/plan --pr"));

    assert_eq!(project.github.state().pull_requests[0].title, "Add payments");
    let body = project.github.state().pull_requests[0].body.clone();
    assert!(
        body.starts_with("**team/plan: 1 done.**")
            && body.contains("its agent says: untested by `@ann`, so it may not fix `#56`"),
        "{body}"
    );
    assert_eq!(
        project.sh(
            "repo",
            "git branch --list 'team/*'; git ls-tree --name-only origin/main work"
        ),
        "work"
    );
}

#[test]
fn required_checks_are_waited_for() {
    let project = Project::new(TOPIC);
    project.github.state().checks = vec![None, Some("PENDING"), Some("SUCCESS")];

    project.sh("topic", "land --pr");

    project.assert_main_has("log ours");
    assert_eq!(project.count_pushes(), 1);
}

#[test]
fn checks_that_outlast_the_wait_are_pending_and_only_failed_ones_are_a_refusal() {
    let project = Project::new(TOPIC);
    project.github.state().checks = vec![Some("PENDING")];
    let output = project.expect("topic", 6, "export AGENTCOORD_LAND_TIMEOUT=3s; land --pr");
    assert!(output.contains("still waiting for its checks"), "{output}");

    project.sh(
        "topic",
        "enqueue --pr; until agentcoord land --wait 1s 2>&1 | grep 'checks of pull request #1 are running'; do sleep 0.05; done",
    );
    project.sh("topic", "agentcoord land --cancel");

    project.github.state().checks = vec![Some("FAILURE")];
    project.expect("topic", 5, "land --pr");
    project.assert_main_has("log");
}

#[test]
fn a_second_landing_of_a_branch_gets_its_own_pull_request() {
    let project = Project::new(TOPIC);
    project.sh("topic", "land --pr; append ours two; land --pr");

    project.assert_main_has("log ours");
    assert_eq!(project.on_server("git show main:ours"), "one two");
    assert_eq!(project.list_pull_requests(), ["topic into main: merged"; 2]);
}

#[test]
fn a_branch_named_like_a_number_is_not_taken_for_that_pull_request() {
    let project = Project::new("branch 1; append ours one; push_as_colleague other");
    project.open_pull_request("other", "main", false);
    project.sh("1", "land --pr");

    project.assert_main_has("log ours");
    assert_eq!(
        project.list_pull_requests(),
        ["other into main: open", "1 into main: merged"]
    );
}

#[test]
fn the_pull_request_goes_to_origin_even_with_an_upstream_remote() {
    let project = Project::new(TOPIC);
    project.sh(
        "topic",
        r#"git clone --quiet --bare ../ann/shop.git ../acme/shop.git
        git remote add upstream "git@$GH_HOST:acme/shop.git"
        git fetch --quiet upstream
        land --pr"#,
    );

    project.assert_main_has("log ours");
    assert_eq!(project.github.state().pull_requests[0].repository, "ann/shop");
    assert_eq!(project.sh("acme/shop.git", "git log --all --format=%s"), "start");
}

#[test]
fn an_ssh_alias_is_resolved_to_the_real_host() {
    let project = Project::new(TOPIC);
    project.sh("topic", "git remote set-url origin work:ann/shop.git; land --pr");

    project.assert_main_has("log ours");
}

#[test]
fn pull_requests_into_another_base_or_from_a_fork_stay_open() {
    let project = Project::new(TOPIC);
    project.sh("topic", "git push --quiet origin topic main:release");
    project.open_pull_request("topic", "release", false);
    project.open_pull_request("topic", "main", true);
    project.sh("topic", "land --pr");

    project.assert_main_has("log ours");
    assert_eq!(
        project.list_pull_requests(),
        [
            "topic into release: open",
            "topic into main: open",
            "topic into main: merged"
        ]
    );
}

/// Lands two commits, a further one, and then a branch that was stacked on the first two.
fn land_repeatedly_with(method: &'static str) -> Project {
    let project =
        Project::new("branch topic; append log one; append log two; branch stacked topic; append ours stacked");
    project.github.state().only_method = Some(method);

    project.sh("topic", "land --pr; append log three; land --pr");
    project.sh("stacked", "land --pr");
    project
}

#[test]
fn no_change_lands_twice_in_a_squash_only_repository() {
    let project = land_repeatedly_with("SQUASH");

    project.assert_main_has("log ours");
    assert_eq!(project.on_server("git show main:log"), "start one two three");
    assert_eq!(
        project.on_server("git log --reverse --format=%s main"),
        "start squash squash squash"
    );

    let titles: Vec<_> = project
        .github
        .state()
        .pull_requests
        .iter()
        .map(|request| request.title.clone())
        .collect();
    assert_eq!(titles, ["topic", "three", "stacked"]);
}

#[test]
fn no_change_lands_twice_in_a_rebase_only_repository() {
    let project = land_repeatedly_with("REBASE");

    project.assert_main_has("log ours");
    assert_eq!(project.on_server("git show main:log"), "start one two three");
    assert_eq!(
        project.on_server("git log --reverse --format=%s main"),
        "start one two three stacked"
    );
}

#[test]
fn a_merge_is_retried_when_the_base_branch_was_modified() {
    let project = Project::new(TOPIC);
    project.github.state().merge_errors = vec!["Base branch was modified. Review and try the merge again."];
    project.sh("topic", "land --pr");

    project.assert_main_has("log ours");
    assert_eq!(project.list_checks().len(), 1);
    assert_eq!(project.count_pushes(), 1);
}

#[test]
fn a_pull_request_in_the_servers_merge_queue_has_not_landed() {
    let project = Project::new(TOPIC);
    project.github.state().has_merge_queue = true;
    let output = project.expect("topic", 5, "land --pr");

    assert!(output.contains("#1") && output.contains("queued"), "{output}");
    assert!(project.github.state().pull_requests[0].is_queued);
    assert_eq!(project.count_pushes(), 1);
    project.assert_main_has("log");
}

#[test]
fn a_required_review_stops_the_landing_until_it_is_given() {
    const REASON: &str = "At least 1 approving review is required";
    let project = Project::new(TOPIC);

    // GitHub works out the merge state lazily, so at first only the merge itself fails.
    project.github.state().merge_errors = vec![REASON];
    let output = project.expect("topic", 5, "land --pr");
    assert!(output.contains(REASON), "{output}");

    project.github.state().is_blocked = true;
    let output = project.expect("topic", 5, "land --pr --json");
    assert!(output.contains("base branch policy"), "{output}");
    project.assert_main_has("log");

    project.github.state().is_blocked = false;
    project.sh("topic", "land --pr");
    project.assert_main_has("log ours");
    assert_eq!(project.list_pull_requests(), ["topic into main: merged"]);
}

#[test]
fn a_pull_request_that_a_reviewer_squashes_later_does_not_land_again() {
    let project = Project::new("branch topic; append log one; append log two");
    project.github.state().is_blocked = true;
    let output = project.expect("topic", 5, "land --pr");
    assert!(!output.contains("--admin"), "{output}");

    project.github.state().merge(0, "SQUASH").unwrap();
    project.github.state().is_blocked = false;
    project.sh("topic", "append log three; land --pr");

    assert_eq!(project.on_server("git show main:log"), "start one two three");
}

#[test]
fn someone_elses_commit_on_the_remote_branch_is_not_overwritten() {
    let project = Project::new(TOPIC);
    project.sh("topic", "push_as_colleague topic");

    // A fetch would be enough to get past a plain `--force-with-lease`.
    for script in ["land --pr", "git fetch --quiet; land --pr"] {
        let output = project.expect("topic", 5, script);
        assert!(output.contains("origin/topic"), "{output}");
    }

    assert_eq!(project.on_server("git log --format=%s topic"), "theirs start");
    project.assert_main_has("log");
}

#[test]
fn the_check_runs_again_when_the_servers_main_moves_during_it() {
    let project = Project::new(TOPIC);
    let output = project.sh("topic", "pause_landing --pr; push_as_colleague main; resume_landing");

    assert!(!output.contains("unchecked"), "{output}");
    assert_eq!(project.list_checks(), ["log ours", "log ours theirs"]);
    assert_eq!(project.list_pull_requests(), ["topic into main: merged"]);
    project.assert_main_has("log ours theirs");
}

#[test]
fn a_merge_at_the_same_moment_causes_a_warning() {
    let project = Project::new(TOPIC);
    project.github.state().rival = Some("rival");
    let output = project.sh("topic", "push_as_colleague rival; land --pr");

    assert!(output.contains("unchecked"), "{output}");
    project.assert_main_has("log ours theirs");
}

/// Lands `a` and then `b`, which wait together while an earlier landing is checked.
fn land_from_one_queue(a_flags: &str, landing_of_b: &str) -> Project {
    let project = Project::new("for name in first a b; do branch $name; append $name $name; done");
    let script = format!(
        "pause_landing --pr
        cd ../a; enqueue {a_flags}
        cd ../b; enqueue --pr
        resume_landing
        cd ../a; land {a_flags}
        cd ../b; {landing_of_b}"
    );

    project.sh("first", &script);
    project
}

#[test]
fn two_pull_requests_are_never_checked_together() {
    let project = land_from_one_queue("--pr", "land --pr");

    assert_eq!(project.list_checks(), ["first log", "a first log", "a b first log"]);
    assert_eq!(
        project.list_pull_requests(),
        ["first into main: merged", "a into main: merged", "b into main: merged"]
    );
    project.assert_main_has("a b first log");
}

#[test]
fn a_plain_landing_does_not_take_a_pull_request_along() {
    // The pull request has to wait until the local landing has been published.
    let project = land_from_one_queue("", "land --pr && exit 1; git push --quiet origin main; land --pr");

    assert_eq!(project.list_checks(), ["first log", "a first log", "a b first log"]);
    assert_eq!(
        project.list_pull_requests(),
        ["first into main: merged", "b into main: merged"]
    );
    project.assert_main_has("a b first log");
}

#[test]
fn unpushed_commits_that_the_branch_started_from_are_part_of_its_pull_request() {
    let project = Project::new(&format!("append plan plan; {TOPIC}"));

    project.sh("topic", "land --pr");

    project.assert_main_has("log ours plan");
}

#[test]
fn a_landing_still_uses_a_pull_request_after_a_conflict() {
    let project = Project::new("branch topic; echo ours > log; git commit --quiet --all --message ours");
    project.sh(
        "repo",
        "echo theirs > log; git commit --quiet --all --message theirs; git push --quiet origin main",
    );

    project.expect("topic", 12, "land --pr");
    project.sh("topic", "echo both > log; land");

    assert_eq!(project.list_pull_requests(), ["topic into main: merged"]);
    assert_eq!(project.on_server("git show main:log"), "both");
}

#[test]
fn nothing_is_pushed_without_gh() {
    let project = Project::new(TOPIC);
    let output = project.expect(
        "topic",
        5,
        r#"for name in agentcoord git ls rm sh; do ln -s "$(command -v $name)" "$TOP/bin"; done
        PATH=$TOP/bin
        land --pr"#,
    );

    assert!(output.contains("needs gh"), "{output}");
    assert_eq!(project.count_pushes(), 0);
    project.assert_main_has("log");
}
