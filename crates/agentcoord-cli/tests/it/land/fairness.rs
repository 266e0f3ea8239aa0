//! A branch that keeps conflicting gets its turn.

use crate::support::project::{Project, expect_exit};

/// Ann has conflicted with Bob twice in `f`, and is resolving the second conflict.
fn conflict_twice() -> Project {
    let project = Project::new("branch ann; branch bob; branch cid; cd ../ann; change f ann");
    project.sh("bob", "change f one; land");
    project.land("ann", 12);
    project.sh("bob", "change f two; land");
    project.expect("ann", 12, "put f ann and one; land");
    project
}

#[test]
fn second_conflict_holds_back_only_the_branches_that_touch_its_files() {
    let project = conflict_twice();

    let mut rival = project.start("bob", "change f three; land");
    rival.read_error_up_to("ann keeps conflicting in f");
    project.sh("cid", "change g g; land");
    project.sh("ann", "put f resolved; land");

    expect_exit(rival, 12);
    assert_eq!(project.show("f"), "resolved");
}

#[test]
fn giving_up_ends_the_reservation() {
    let project = conflict_twice();
    let mut rival = project.start("bob", "change f three; land");
    rival.read_error_up_to("ann keeps conflicting in f");

    project.sh("ann", "git rebase --abort; agentcoord land --cancel");

    expect_exit(rival, 0);
}

#[test]
fn cancelling_during_a_conflict_says_how_to_end_the_rebase() {
    let project = conflict_twice();

    let cancelled = project.expect("ann", 0, "agentcoord land --cancel");

    cancelled.assert_mentions(&["git rebase --abort"]);
}
