//! Every change lands exactly once, however branches are stacked, squashed, reverted or reused.

use crate::support::project::{Gate, Project, expect_exit};

#[test]
fn removal_committed_during_a_squashed_landing_lands_afterwards() {
    let project = Project::new("branch ann; cd ../ann; change x x; change debug x").with_check(Gate::WAIT);
    let gate = Gate::new(&project);

    project.expect("ann", 6, "agentcoord land --squash --wait 0");
    gate.wait_for_arrival();
    project.sh("ann", "git rm -q debug; save removal");
    gate.open();

    project.sh("ann", "land --squash");
    assert_eq!(project.files(), "f x");
    assert_eq!(project.expect("ann", 0, "land --json").data()["state"], "nothing");
}

#[test]
fn branch_stacked_on_a_queued_one_lands_each_change_once() {
    let project = Project::new(
        "change list.md '- start'; branch ann; change list.md '- start' '- main'
        cd ../ann; put list.md '- start' '- ann'; save lower",
    )
    .with_check(Gate::WAIT);
    let gate = Gate::new(&project);

    project.expect("ann", 6, "agentcoord land --wait 0");
    gate.wait_for_arrival();
    let queued = project.expect(
        "ann",
        6,
        "git switch -qc upper; change x x; agentcoord land --wait 0 --json",
    );
    assert_eq!(queued.data()["state"], "under_way");
    gate.open();
    project.land("ann", 0);

    assert_eq!(project.log(), "start, list.md, list.md, lower, x");
    assert_eq!(project.show("list.md").matches("- ann").count(), 1);
    assert_eq!(
        project.sh("ann", "git branch --show-current; git status --porcelain"),
        "upper"
    );
}

#[test]
fn stacked_branch_does_not_conflict_with_its_squashed_base() {
    let project = Project::new("branch ann; cd ../ann; change f one; change f two; branch ben ann");

    project.sh("ann", "land --squash");
    assert_ne!(project.sh("repo", "git for-each-ref refs/agentcoord/landed/"), "");
    project.sh("ben", "change x x; land");

    assert_eq!(project.sh("repo", "git rev-list --count main"), "3");
    assert_eq!([project.show("f"), project.show("x")], ["two", "x"]);
}

#[test]
fn reverted_commit_does_not_come_back_with_a_stacked_branch() {
    let project = Project::new("branch ann; change m m; cd ../ann; change mistake x; branch ben ann");
    project.land("ann", 0);
    project.sh("repo", "git revert --no-edit HEAD");

    project.sh("ben", "change x x; land");

    assert_eq!(project.files(), "f m x");
}

#[test]
fn amended_branch_lands_only_in_its_new_version() {
    let project = Project::new("branch ann; cd ../ann; change secret x").with_check(Gate::WAIT);
    let gate = Gate::new(&project);

    project.expect("ann", 6, "agentcoord land --wait 0");
    gate.wait_for_arrival();
    project.sh("ann", "git mv secret x; git commit -q --amend -m amended");
    gate.open();

    // The first call may report what became of the old version.
    project.sh("ann", "land || land");
    assert_eq!(project.log(), "start, amended");
}

#[test]
fn landing_that_is_killed_after_moving_main_is_finished_by_the_next() {
    let project = Project::new(
        r#"branch ann; change m m
        program ../bin/git "$(command -v git)"' "$@"; status=$?
        if test -e $TOP/repo/x && mkdir $TOP/killed 2> /dev/null; then kill -9 $PPID; fi; exit $status'
        cd ../ann; change x x"#,
    );
    let ann = project.agent("ann");
    ann.data(&["tasks", "add", "Work"]);
    let task = ann.data(&["tasks", "claim"])["task"]["id"].as_str().unwrap().to_owned();

    project
        .expect("ann", 0, "(PATH=$TOP/bin:$PATH; land) || land")
        .assert_mentions(&[&task[..8]]);

    assert!(project.path("killed").exists());
    assert_eq!(project.log(), "start, m, x");
    assert_eq!(
        project.sh("ann", "git rev-parse HEAD"),
        project.sh("repo", "git rev-parse main")
    );
}

#[test]
fn squash_leaves_commits_from_origin_as_they_are() {
    let project = Project::new(
        "add_origin; git branch -q -u origin/main; git clone -q ../server ../other
        (cd ../other; change u u; change v v; git push -q); git fetch -q; branch ann origin/main",
    );

    project.sh("ann", "change x x; change y y; land --squash");

    assert_eq!(
        project.sh("repo", "git rev-parse main~"),
        project.sh("server", "git rev-parse main")
    );
    assert_eq!(project.files(), "f u v x y");
}

#[test]
fn replayed_commits_keep_their_metadata_and_skip_commit_hooks() {
    let project = Project::new(
        r"branch ann; change m m; cd ../ann; put x x; git add x; printf 'caf\351\n\n# Why\n' > ../message
        git -c i18n.commitEncoding=latin1 commit -qF ../message \
            --author 'A <a@example.invalid>' --date '2001-02-03 04:05 +0600'
        for name in pre-commit commit-msg post-commit post-merge; do hook $name 'echo >> $TOP/hooks'; done
        sign_commits",
    );
    let describe = "git log -1 --format='%an %ae %ai %B'";
    let original = project.sh("ann", describe);

    project.land("ann", 0);

    assert_eq!(project.sh("repo", describe), original);
    assert_eq!(project.sh("repo", "git cat-file commit main | grep -ac ^gpgsig"), "1");
    assert_eq!(project.count_lines("hooks"), 0);
}

#[test]
fn branch_with_merges_lands_as_one_merge_without_signing_the_commits_of_others() {
    let project = Project::new(
        "branch ann; branch ben; (cd ../ben; change theirs x); sign_commits; change m m
        cd ../ann; change x x; git merge -q --no-edit ben",
    );
    let parents = project.sh("repo", "git rev-parse main ann");

    project.land("ann", 0);

    assert_eq!(project.sh("repo", "git rev-parse main^@"), parents);
    assert_eq!(project.sh("repo", "git cat-file commit main | grep -c ^gpgsig"), "1");
}

#[test]
fn branches_with_different_checks_are_not_batched() {
    let project = Project::new("branch ann; branch ben; branch cid").with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    let first = project.start("ann", "change x x; land");
    gate.wait_for_arrival();

    project
        .expect("ben", 6, "change y y; agentcoord land --wait 0")
        .assert_mentions(&["ann"]);
    project.expect("cid", 6, "change z z; AGENTCOORD_CHECK=false agentcoord land --wait 0");
    gate.open();

    expect_exit(first, 0);
    project.land("ben", 0);
    project.expect("cid", 8, "export AGENTCOORD_CHECK=false; land");
    assert_eq!(project.log(), "start, x, y");
}

#[test]
fn unreadable_queue_is_reported_instead_of_being_treated_as_empty() {
    let project = Project::new("branch ann").with_variable("QUEUE", "../repo/.git/agentcoord/land/submissions.json");
    project.sh("ann", "change x x; land; change y y");

    project
        .expect("ann", 1, "put $QUEUE '{\"submissions\": ['; land")
        .assert_mentions(&["submissions.json"]);
    project
        .expect("ann", 1, "rm $QUEUE; mkdir $QUEUE; land")
        .assert_mentions(&["submissions.json"]);

    project.sh("ann", "rmdir $QUEUE; land");
    assert_eq!(project.log(), "start, x, y");
}

#[test]
fn landing_releases_only_the_locks_on_files_that_landed() {
    let project = Project::new("branch ann");

    project.sh(
        "ann",
        "agentcoord locks acquire landed.rs; agentcoord locks acquire pending.rs",
    );
    project.sh("ann", "change landed.rs x; land");

    let locks = project.agent("ann").data(&["locks"]).to_string();
    assert!(locks.contains("pending.rs") && !locks.contains("landed.rs"), "{locks}");
}

#[test]
fn commit_that_a_stacked_branch_skipped_has_not_landed() {
    let project = Project::new(
        "branch ann; cd ../ann; put feature work; change f ann; branch ben ann; cd ../repo; change f main",
    );
    project.expect("ben", 12, "change g g; land");

    project.sh("ben", "git rebase --skip; land");

    project.land("ann", 12);
}

#[test]
fn merging_main_does_not_bring_back_a_reverted_commit() {
    let project = Project::new("branch ann; cd ../ann; change bad bad; branch ben ann; cd ../repo; change m m");
    project.land("ann", 0);
    project.sh("repo", "git revert --no-edit HEAD");

    project
        .expect("ben", 5, "change g g; git merge --quiet --no-edit main; land")
        .assert_mentions(&["bad"]);
    project.sh("ben", "git rm --quiet bad; save drop; land");

    assert_eq!(project.files(), "f g m");
}

#[test]
fn cherry_picked_commit_does_not_land_again() {
    let project = Project::new("seq 20 > f; save long; branch ann; change m m");
    project.sh("ann", "{ seq 3; echo charge; seq 4 20; } > f; save fix; change g g");
    project.sh(
        "repo",
        "git cherry-pick ann~; { seq 15; echo charge; seq 16 20; } > f; save move",
    );

    project.land("ann", 0);

    assert_eq!(project.show("f").matches("charge").count(), 1);
    assert_eq!(project.files(), "f g m");
}

#[test]
fn version_that_was_replaced_after_a_soft_reset_does_not_land() {
    let project = Project::new("branch ann").with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    project.expect("ann", 6, "put key secret; change g g; agentcoord land --wait 0");
    gate.wait_for_arrival();

    project.sh(
        "ann",
        "git reset --quiet --soft HEAD~; git rm --quiet --force key; save g",
    );
    gate.open();
    project.land("ann", 0);

    assert_eq!(project.files(), "f g");
}

#[test]
fn branch_lands_after_its_worktree_is_removed() {
    let project = Project::new("branch ann; branch ben").with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    project.expect("ann", 6, "change a a; agentcoord land --wait 0");
    gate.wait_for_arrival();

    project.sh("repo", "git worktree remove ../ann");
    gate.open();
    project.sh("ben", "change b b; land");

    assert_eq!(project.files(), "a b f");
}

#[test]
fn records_of_commits_that_git_has_collected_are_pruned() {
    let project = Project::new(
        r#"branch ann; main=$(git rev-parse main)
        for n in $(seq 200); do printf 'create refs/agentcoord/landed/%040d-%s %s\n' $n $main $main; done | git update-ref --stdin
        change m m"#,
    );

    project.sh("ann", "change a a; land");

    assert_eq!(
        project
            .sh("repo", "git for-each-ref refs/agentcoord/landed/")
            .lines()
            .count(),
        1
    );
}
