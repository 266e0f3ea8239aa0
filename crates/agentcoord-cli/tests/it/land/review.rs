//! The setting `land.review` has a command approve each branch before it's checked.

use crate::support::project::{Gate, Project};

fn with_reviewer(reviewer: &str) -> Project {
    Project::new("branch ann; branch bob")
        .with_check("echo >> $TOP/checks")
        .with_variable("AGENTCOORD_LAND_REVIEW", &format!("echo >> $TOP/reviews; {reviewer}"))
}

#[test]
fn reviewer_gets_the_task_and_the_diff_and_its_reason_reaches_the_agent() {
    let project = with_reviewer(r#"! grep +ugly || { echo "no way to do $AGENTCOORD_REVIEW_TASK"; exit 1; }"#);
    project.sh(
        "ann",
        "agentcoord tasks add login; agentcoord tasks claim; change a ugly",
    );

    project
        .land("ann", 8)
        .assert_mentions(&["review rejected", "no way to do login", "yours again"]);

    assert!(!project.path("checks").exists());
    project.sh("ann", "change a fine; land");
    assert_eq!(project.files(), "a f");
}

#[test]
fn branch_under_review_holds_up_nobody_and_is_not_batched() {
    let project = with_reviewer(&format!("{}; ! grep +ugly", Gate::WAIT));
    let gate = Gate::new(&project);
    project.sh("ann", "change a ugly; agentcoord land --no-wait");
    gate.wait_for_arrival();

    project.sh("bob", "change b b; land");
    gate.open();

    project.land("ann", 8);
    assert_eq!(project.files(), "b f");
}

#[test]
fn approval_survives_a_clean_rebase_but_not_a_resolution() {
    let project = with_reviewer("true").with_check("test -e $TOP/open -o ! -e a");
    project.expect("ann", 8, "change a a; land");
    project.sh("bob", "change b b; land");

    project.expect("ann", 8, "git rebase --quiet main; land");
    assert_eq!(project.count_lines("reviews"), 2);

    project.sh("bob", "touch ../open; change a other; land");
    project.land("ann", 12);
    project.sh("ann", "put a both; land");
    assert_eq!(project.count_lines("reviews"), 4);
}

#[test]
fn reviewer_without_a_verdict_has_not_approved_and_costs_no_attempt() {
    for reviewer in ["kill -9 $$", "sleep 600", "missing-program", "exit 75"] {
        let project = with_reviewer(reviewer).with_variable("AGENTCOORD_LAND_REVIEW_TIMEOUT", "1s");
        let script = "agentcoord tasks add one --max-attempts 1; change a a
            agentcoord tasks work --limit 1 -- agentcoord land 2>&1 || true";

        assert!(project.sh("ann", script).contains("no verdict"), "{reviewer}");

        let task = project.person("repo").data(&["tasks", "list"])["items"][0].take();
        assert_eq!(
            (task["status"].as_str(), project.files()),
            (Some("scheduled"), "f".into())
        );
    }
}

#[test]
fn missing_verdict_is_blamed_on_neither_the_check_nor_the_branch() {
    let project = with_reviewer("exit 75");

    let failed = project.expect("ann", 8, "change a a; land");

    failed.assert_mentions(&["Once the reviewer is working"]);
    assert!(project.sh("ann", "agentcoord queue").contains("no verdict"));
}

#[test]
fn branch_cannot_turn_its_own_review_off() {
    let project =
        Project::new("change .agentcoord/config.toml 'land.review = \"false\"'; branch ann").with_check("true");
    project.trust("repo");

    project.expect("ann", 8, "git rm -q .agentcoord/config.toml; save off; land");
}

#[test]
fn review_that_nobody_has_approved_is_not_skipped_silently() {
    let project =
        Project::new("branch ann; change .agentcoord/config.toml 'land.review = \"false\"'").with_check("true");

    project
        .expect("ann", 0, "change a a; land")
        .assert_mentions(&["without a review", "agentcoord trust"]);
}

#[test]
fn person_can_review_through_an_approval() {
    let project = with_reviewer(PERSON);
    project.sh("ann", "change a new-line; agentcoord land --no-wait");
    let answer = "unset AGENTCOORD_AGENT
        until id=$(agentcoord approvals -o id | grep .); do sleep 0.05; done
        agentcoord approvals show $id | grep +new-line
        agentcoord reject $id -m 'not on a Friday'";

    project.sh("repo", answer);

    project.land("ann", 8).assert_mentions(&["not on a Friday"]);
}

#[test]
fn request_lasts_as_long_as_its_review_and_no_longer() {
    let project = with_reviewer(PERSON);
    let wait = "until agentcoord approvals -o id | grep -q .; do sleep 0.05; done";
    project.sh("ann", &format!("change a a; agentcoord land --no-wait; {wait}"));
    let person = project.person("repo");
    let listing = person.run(&["approvals"]).stdout;
    assert!(listing.contains("in 1d") || listing.contains("in 23h"), "{listing}");

    project.sh("ann", "agentcoord land --cancel");

    assert_eq!(person.data(&["approvals"])["items"], serde_json::json!([]));
}

#[test]
fn request_that_nobody_answers_is_not_a_rejection() {
    for limits in ["--wait 1d --ttl 1s", "--wait 1s"] {
        let project = with_reviewer(&PERSON.replace("--wait 1d", limits));

        let failed = project.expect("ann", 8, "change a a; land");

        failed.assert_mentions(&["no verdict", "nobody answered"]);
        assert_eq!(project.sh("repo", "agentcoord approvals -o id"), "");
    }
}

/// The recipe in the guide.
const PERSON: &str = r#"agentcoord approvals request land "$AGENTCOORD_REVIEW_BRANCH" --diff - --wait 1d"#;

#[test]
fn moving_an_approved_line_needs_another_review() {
    let project = with_reviewer("true").with_check("test -e $TOP/open");
    project.expect("ann", 8, "(echo wipe; git show main:f) > f; save one; land");

    project.sh("ann", "touch ../open; (git show main:f; echo wipe) > f; save two; land");

    assert_eq!(project.count_lines("reviews"), 2);
}
