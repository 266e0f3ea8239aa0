//! Git says what is conflicted, and the agent says what is resolved.

use crate::support::project::{Gate, Project, expect_exit};

/// Main and ann both change the only line of `f`.
const CONFLICT: &str = "branch ann; change f main; cd ../ann; put f ann; save ann";

#[test]
fn files_without_markers_stay_conflicted_until_the_agent_picks_a_side() {
    let project = Project::new(
        r#"edit() { printf 'PNG\0%s' $1 > logo.png; ln -sfn $1 link; put schema.sql $1; save $1; }
        put .gitattributes 'schema.sql -merge'; edit base; branch ann; edit main; cd ../ann; edit ann"#,
    );
    let tip = project.sh("ann", "git rev-parse ann");

    assert_eq!(
        project.expect("ann", 12, "land --json").conflicts(),
        ["link", "logo.png", "schema.sql"]
    );
    assert_eq!(
        project.expect("ann", 12, "land --json").conflicts(),
        ["link", "logo.png", "schema.sql"]
    );
    assert_eq!(project.sh("ann", "git rev-parse ann"), tip);

    project.sh("ann", "git add schema.sql; git checkout --theirs link; git add link");
    assert_eq!(project.expect("ann", 12, "land --json").conflicts(), ["logo.png"]);

    project.sh("ann", "git checkout --theirs logo.png; git add logo.png; land");
    assert_eq!(
        ["logo.png", "link", "schema.sql"].map(|file| project.show(file)),
        ["PNG\0ann", "ann", "main"]
    );
}

#[test]
fn submodule_that_both_sides_moved_is_a_conflict() {
    let project = Project::new(
        "add_submodule base; branch ann
        (cd ../lib; git switch -qc x; change lib.sh x; git switch -qc y main; change lib.sh y)
        git -C lib fetch -q; git -C lib checkout -q origin/x; save main
        cd ../ann; git submodule -q update --init; git -C lib checkout -q origin/y; save ann",
    );

    assert_eq!(project.expect("ann", 12, "land --json").conflicts(), ["lib"]);
    assert_eq!(project.expect("ann", 12, "land --json").conflicts(), ["lib"]);

    project.sh("ann", "git -C lib checkout -q origin/y; git add lib; land");
    assert_eq!(
        project.sh("repo", "git rev-parse main:lib"),
        project.sh("lib", "git rev-parse y")
    );
}

#[test]
fn file_that_main_deleted_stays_conflicted_until_it_is_added_or_removed() {
    let project = Project::new("branch ann; git rm -q f; save main; cd ../ann; put x x; change f ann");

    project.land("ann", 12);
    assert_eq!(project.expect("ann", 12, "land --json").conflicts(), ["f"]);

    project.sh("ann", "git rm -q f; land");
    assert_eq!(project.files(), "x");
}

#[test]
fn markers_of_any_size_never_land_even_if_edited_or_staged() {
    let project = Project::new(&format!(
        "change .gitattributes 'f conflict-marker-size=32'; {CONFLICT}"
    ));

    project.land("ann", 12);
    project.expect("ann", 12, "echo more >> f; land");
    project.expect("ann", 12, "git add f; land");

    project.sh("ann", "put f both; land");
    assert_eq!(project.show("f"), "both");
}

#[test]
fn only_conflicted_files_are_staged_for_the_agent() {
    let project = Project::new(&format!("change tracked old; {CONFLICT}"));
    project.land("ann", 12);

    project
        .expect("ann", 5, "put f both; put local.env secret; land")
        .assert_mentions(&["local.env"]);
    project
        .expect("ann", 5, "rm local.env; put tracked new; land")
        .assert_mentions(&["tracked"]);

    project.sh("ann", "git add tracked; land");
    assert_eq!(project.files(), "f tracked");
    assert_eq!([project.show("f"), project.show("tracked")], ["both", "new"]);
}

#[test]
fn merge_or_rebase_that_the_agent_started_is_left_alone() {
    let project = Project::new(&format!(
        "branch idea; (cd ../idea; put f idea; change risky x); {CONFLICT}"
    ));
    project.land("ann", 12);

    project.sh("ann", "git rebase --abort; git rebase idea || put f mine");
    project.land("ann", 5);

    project.sh(
        "ann",
        "git rebase --abort; git reset -q --hard main; change x x; git merge --no-commit -X ours idea",
    );
    project.land("ann", 5);

    project.sh("ann", "git merge --abort; land");
    assert_eq!(project.files(), "f x");
}

#[test]
fn index_lock_of_a_running_commit_is_not_deleted() {
    let project = Project::new(CONFLICT);
    let gate = Gate::new(&project);
    project.land("ann", 12);

    let script = "git rebase --abort; put f more; GIT_EDITOR='sh $TOP/gate; echo message >' git commit -qa";
    let commit = project.start("ann", script);
    gate.wait_for_arrival();
    let refused = project
        .start(
            "ann",
            "touch -t 200001010000 ../repo/.git/worktrees/ann/index.lock; land",
        )
        .finish();

    assert_ne!(refused.exit, 0);
    assert!(project.path("repo/.git/worktrees/ann/index.lock").exists());
    gate.open();
    expect_exit(commit, 0);
}

#[test]
fn resolved_commit_keeps_its_author_date_and_hash_lines() {
    let project = Project::new(
        r"branch ann; change f main; cd ../ann; put f ann
        git commit -qam '#42 Parse times' -m '# Why' \
            --author 'Ann <ann@example.invalid>' --date '2001-02-03 04:05 +0600'",
    );
    let describe = "git log -1 --format='%an %ae %ai %B'";
    let original = project.sh("ann", describe);

    project.land("ann", 12);
    project.sh("ann", "put f both; land");

    assert_eq!(project.sh("repo", describe), original);
}

#[test]
fn squash_and_task_are_remembered_across_a_conflict() {
    let project = Project::new(&format!("{CONFLICT}; change x x"));
    let ann = project.agent("ann");
    let tasks = ["One", "Two"].map(|title| {
        ann.data(&["tasks", "add", title]);
        ann.data(&["tasks", "claim"])["task"]["id"].as_str().unwrap().to_owned()
    });

    project.expect("ann", 12, &format!("land --squash --task {}", tasks[1]));
    project
        .expect("ann", 0, "put f both; land")
        .assert_mentions(&[&tasks[1][..8]]);

    assert_eq!(project.sh("repo", "git rev-list --count main"), "3");
    assert_eq!(project.files(), "f x");
}

#[test]
fn resetting_at_a_conflict_does_not_drop_the_commit() {
    let project = Project::new("branch ann; change f main");
    project.expect("ann", 12, "put feature work; change f ann; land");

    project
        .expect("ann", 5, "git reset --quiet --hard; land")
        .assert_mentions(&["git rebase --abort"]);

    assert_eq!(project.sh("ann", "git rebase --abort; cat feature"), "work");
}

#[test]
fn markers_in_a_file_that_both_sides_renamed_never_land() {
    let project =
        Project::new("seq 30 > f; save long; branch ann; git mv f m; seq 30 | sed s/^5$/main/ > m; save main");
    project.expect("ann", 12, "git mv f a; seq 30 | sed s/^5$/ann/ > a; save ann; land");

    assert_eq!(
        project
            .expect("ann", 12, "git rm --quiet f m; git add a; land --json")
            .conflicts(),
        ["a"]
    );

    project.sh("ann", "put a both; land");
    assert_eq!(project.show("a"), "both");
}

#[test]
fn edit_counts_at_a_conflict_that_the_agent_reached_by_itself() {
    let project = Project::new("change g old; branch ann; put f main; change g main");
    project.expect("ann", 12, "change f ann; change g ann; land");

    project.sh(
        "ann",
        "put f both; git add f; GIT_EDITOR=true git rebase --continue || put g both; land",
    );

    assert_eq!([project.show("f"), project.show("g")], ["both", "both"]);
}

#[test]
fn rebase_is_still_ours_after_a_kill_right_after_it_started() {
    let project = Project::new(
        r#"branch ann; change f main
        program ../bin/git "$(command -v git)"' "$@"; code=$?; case "$*" in *" rebase "*) kill -9 $PPID;; esac; exit $code'"#,
    );
    project.expect(
        "ann",
        137,
        "change f ann; change g g; PATH=$TOP/bin:$PATH land --squash",
    );

    project.land("ann", 12);
    project.sh("ann", "put f both; land");

    assert_eq!(project.log(), "start, f, f", "it was squashed");
}

#[test]
fn conflict_over_a_split_directory_is_reported() {
    let project = Project::new(
        "mkdir d; seq 10 > d/a; seq 20 40 > d/b; save d; branch ann; mkdir x y; git mv d/a x; git mv d/b y; save split",
    );

    project
        .expect("ann", 12, "change d/c new; land")
        .assert_mentions(&["CONFLICT"]);
    project.sh("ann", "git mv d/c x; land");

    assert_eq!(project.files(), "f x/a x/c y/b");
}

#[test]
fn resolution_has_to_pass_the_pre_commit_hook() {
    for history in [
        "true",
        "branch side; (cd ../side; git reset -q --hard HEAD^; change s s); git merge -q --no-edit side",
    ] {
        let project = Project::new(&format!(
            "{CONFLICT}; {history}; change later x; hook commit-msg false
            hook pre-commit 'echo >> $TOP/hooks; ! git diff --cached | grep ^+.*SECRET'"
        ));
        project.land("ann", 12);

        project
            .expect("ann", 5, "put f SECRET; land")
            .assert_mentions(&["pre-commit", "+SECRET"]);
        project.sh("ann", "put f both; land");

        assert_eq!(project.show("f"), "both");
        assert_eq!(project.sh("repo", "git log --all --oneline -m -G SECRET"), "");
        assert_eq!(project.count_lines("hooks"), 2);
    }
}
