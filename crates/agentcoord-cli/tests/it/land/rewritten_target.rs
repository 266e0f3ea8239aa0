//! Commits that someone has taken off the target stay off. `land_histories/rewrites.rs` tries random combinations.

use crate::support::project::{Gate, Project, expect_exit};

const AMEND: &str = "git rm -q secret; git commit -q --amend --no-edit";

/// Ann has started from a commit that has a secret.
fn with_secret() -> Project {
    Project::new("put secret key; change feature x; branch ann; cd ../ann; change login x")
}

#[test]
fn commit_that_is_amended_away_during_the_check_stays_away() {
    let project = with_secret().with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    let landing = project.start("ann", "land");
    gate.wait_for_arrival();

    project.sh("repo", AMEND);
    gate.open();

    expect_exit(landing, 5).assert_mentions(&["removed from main", "feature", "git rebase --onto"]);
    assert_eq!(project.files(), "f feature");
}

#[test]
fn copy_that_a_plain_rebase_has_made_stays_away_too() {
    let project = with_secret();
    project.sh("repo", AMEND);

    let refusal = project.expect("ann", 5, "git rebase -q main; land");

    project.sh("ann", refusal.find_command("git rebase"));
    assert_eq!(project.files(), "f feature login");
}

#[test]
fn squash_that_includes_a_removed_commit_stays_away_too() {
    for (rewrite, files) in [
        (AMEND, "f feature login more"),
        ("git reset -q --hard HEAD~", "f login more"),
    ] {
        let project = with_secret();
        project.sh("repo", rewrite);

        let refusal = project.expect("ann", 5, "git reset -q --soft main; save squashed; change more x; land");

        project.sh("ann", refusal.find_command("git rebase"));
        assert_eq!(project.files(), files);
    }
}

#[test]
fn squash_that_was_abandoned_is_no_obstacle() {
    let project = Project::new("branch ann; change bad x; cd ../ann; change login x");
    project.sh(
        "ann",
        "tip=$(git rev-parse HEAD); git reset -q --soft main; save squashed; git reset -q --hard $tip",
    );
    project.sh("repo", "git reset -q --hard HEAD~");

    project.land("ann", 0);
}

#[test]
fn branch_can_follow_commits_that_were_squashed_on_main() {
    let project = Project::new("change a x; change b x; branch ann; cd ../ann; change login x");
    project.sh("repo", "git reset -q --soft HEAD~2; save both");

    let refusal = project.land("ann", 5);

    project.sh("ann", refusal.find_command("git rebase"));
    assert_eq!(project.log(), "start, both, login");
}

#[test]
fn commit_that_is_moved_from_main_to_a_new_branch_lands() {
    let project = Project::new("change mine x");

    project.sh(
        "repo",
        "git reset -q --soft HEAD~; git switch -qc work; save again; land",
    );

    assert_eq!(project.log(), "start, again");
}

#[test]
fn landing_that_was_dropped_does_not_return_under_its_old_id() {
    for flag in ["", "--squash"] {
        let project = Project::new("branch ann; change other x; cd ../ann; change bad x; branch bob ann");
        project.sh("ann", &format!("land {flag}"));
        project.sh("repo", "git reset -q --hard HEAD~");

        let refusal = project.expect("bob", 5, "change good x; land");

        project.sh("bob", refusal.find_command("git rebase"));
        assert_eq!(project.files(), "f good other");
    }
}

#[test]
fn own_commit_that_was_on_main_by_mistake_can_be_kept_even_through_a_conflict() {
    let project =
        Project::new("change f mine; branch ann; git reset -q --hard HEAD~; change f theirs; put g x; save g");
    project.sh("repo", "git commit -q --amend --no-edit");

    let refusal = project.land("ann", 5);
    project.expect("ann", 12, refusal.find_command("agentcoord land --keep"));
    project.sh("ann", "put f both; land");

    assert_eq!(project.show("f"), "both");
}

#[test]
fn commits_that_have_only_moved_are_no_obstacle() {
    let pull = "git switch -qc upstream HEAD~; change theirs x; git switch -q main; git rebase -q upstream";
    for rewrite in [pull, "git commit -q --amend -m reworded"] {
        let project = with_secret();
        project.sh("repo", rewrite);
        let before = project.log();

        project.land("ann", 0);

        assert_eq!(project.log(), format!("{before}, login"));
    }
}
