//! A branch that has main's new commit but its old files doesn't silently undo a landing.

use crate::support::project::Project;

/// Leaves `next` as `git switch --create next main` does if main moves between git's lookups.
const STALE_START: &str = "git switch -qc next main; git read-tree -u --reset ann";

/// Bob has landed `work` since Ann started her branch.
fn after_landing(work: &str) -> Project {
    let project = Project::new("put NEWS '- start'; seq 30 > long; save more; branch ann; branch bob");
    project.sh("bob", &format!("{work}; land"));
    project
}

#[test]
fn accidental_undo_is_refused_with_a_step_that_keeps_both_changes() {
    let soft_reset = "git reset -q --soft main; git commit -qm squashed";
    let add_news = |name: &str| format!("echo '- {name}' >> NEWS; put {name} x; save {name}");
    let append = |name: &str| format!("echo '- {name}' >> NEWS; save {name}");

    for (landed, accident) in [
        (
            "change f new; change bob x".to_owned(),
            format!("{STALE_START}; change g g; change h h"),
        ),
        (add_news("apples"), format!("{STALE_START}; {}", add_news("pears"))),
        (add_news("apples"), format!("{}; {soft_reset}", add_news("pears"))),
        (append("apples"), format!("{}; {soft_reset}", append("pears"))),
        (
            "change f new".to_owned(),
            format!("change g g; {soft_reset} -m 'reverts to the default on failure'"),
        ),
        (
            "change f new".to_owned(),
            format!("change g g; {soft_reset}; git switch -qc clean"),
        ),
        (
            "change f new".to_owned(),
            "change g g; git reset -q --soft main; git switch -qc clean; save squashed".to_owned(),
        ),
        (
            "git rm -q long; save drop".to_owned(),
            format!("change g g; {soft_reset}; change h h"),
        ),
    ] {
        let project = after_landing(&landed);
        let before = project.sh("repo", "git rev-parse main");

        let refusal = project.expect("ann", 5, &format!("{accident}; land")).text();
        let step = &refusal[refusal.find("git reset").unwrap()..];
        project.sh("ann", &format!("{}; land", step.lines().next().unwrap()));

        let removed = project.sh(
            "repo",
            &format!("git diff {before} main | grep -c '^-[^-]\\|^-- ' || true"),
        );
        assert_eq!(removed, "0", "{accident}");
    }
}

#[test]
fn squash_is_refused_even_if_it_has_its_own_version_of_a_landed_line() {
    for commit in [
        "git reset -q --soft main; save squashed",
        "git reset -q main; git add g; git commit -qm g; save rest",
    ] {
        let project = after_landing("put f theirs; change new x");

        project.expect("ann", 5, &format!("put f ours; change g g; {commit}; land"));

        assert_eq!(project.files(), "NEWS f long new");
    }
}

#[test]
fn file_that_has_just_landed_can_be_replaced_in_a_later_commit() {
    for update in ["rebase", "merge"] {
        let project = after_landing("change helper x");

        project.sh(
            "ann",
            &format!("change g g; git {update} -q main; git rm -q helper; change f inlined; land"),
        );

        assert_eq!(project.files(), "NEWS f g long");
    }
}

#[test]
fn landing_from_another_clone_is_not_undone_either() {
    let project = Project::new("add_origin; git clone -q ../server ../here; git clone -q ../server ../there")
        .with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    project.sh("here", "git switch -qc work; change g g");
    project.sh("there", "git switch -qc other; change f new; land");

    let refusal = project.expect(
        "here",
        5,
        "git fetch -q; git reset -q --soft origin/main; save squashed; land",
    );

    refusal.assert_mentions(&["git reset"]);
}

#[test]
fn deliberate_undo_lands() {
    for undo in [
        format!("{STALE_START}; put g g; save 'Revert f'; land"),
        format!("{STALE_START}; save undo; land"),
        format!("{STALE_START}; change g g; land --allow-revert"),
        "change g g; git rebase -q main; git revert --no-edit main; land".to_owned(),
        // This one had landed before the branch started.
        "branch cid; cd ../cid; put f old; change g g; land".to_owned(),
        "cd ../repo; put f old; change g g; git switch -qc next; git branch -f main HEAD~; land --keep-removed"
            .to_owned(),
        "git reset -q --hard main; git switch -qc next; put f old; change g g; land".to_owned(),
    ] {
        let project = after_landing("change f new");

        project.sh("ann", &undo);

        assert_eq!(project.show("f"), "old", "{undo}");
    }
}

#[test]
fn later_changes_to_landed_work_are_not_an_undo() {
    let project = after_landing("put one 1; change two 2");

    project.sh("ann", "git merge -q main; git rm -q one; save part; land");
    project.sh("ann", "change own x; land; git rm -q own; change two changed; land");

    assert_eq!(project.files(), "NEWS f long two");
}

#[test]
fn renaming_a_file_that_has_just_landed_is_not_an_undo() {
    for start in ["git switch -qc next main", "change g g; git rebase -q main"] {
        let project = after_landing("seq 40 60 > util; change f 'import util'");

        project.sh(
            "ann",
            &format!("{start}; git mv util helpers; change f 'import helpers'; land"),
        );

        assert_eq!(project.show("f"), "import helpers");
    }
}

#[test]
fn task_may_replace_what_the_one_before_it_added() {
    let project = after_landing("change shim x");

    project.sh(
        "ann",
        "agentcoord tasks add one; agentcoord tasks claim --branch; git rm -q shim; change real y; land",
    );

    assert_eq!(project.files(), "NEWS f long real");
}
