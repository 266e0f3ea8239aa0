//! A branch that got main's new commit but its old files doesn't silently undo a landing.

use super::fixture::Project;

/// Leaves `next` as `git switch --create next main` does if two commits land between git's lookups. The reflog says
/// that the branch was created `delay` seconds after them.
fn start_during_landing(delay: u64) -> Project {
    let project = Project::new("branch ann; branch bob");
    let at = |seconds: u64| format!("export GIT_COMMITTER_DATE='{} +0000'", 1_700_000_000 + seconds);

    project.sh("bob", "change f new; change added x");
    project.sh("repo", &format!("{}; git merge -q --ff-only bob", at(0)));
    project.sh(
        "ann",
        &format!("{}; git switch -qc next main; git read-tree -u --reset ann", at(delay)),
    );
    project
}

#[test]
fn accidental_undo_is_refused_with_a_step_that_keeps_both_changes() {
    let project = start_during_landing(0);
    project.sh("ann", "change g g; change h h");

    let refusal = project.land("ann", 5).text();
    let step = &refusal[refusal.find("git reset").unwrap()..];
    project.sh("ann", &format!("{}; land", step.lines().next().unwrap()));

    assert_eq!(project.show("f"), "new");
    assert_eq!(project.files(), "added f g h");
}

#[test]
fn deliberate_undo_lands() {
    for (delay, work) in [(0, "put g g; save 'Revert f'"), (0, "save undo"), (60, "change g g")] {
        let project = start_during_landing(delay);

        project.sh("ann", &format!("{work}; land"));

        assert_eq!(project.show("f"), "old", "{work}");
    }
}
