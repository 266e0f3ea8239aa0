//! The check sees the tree that lands, and nothing else.

use crate::support::project::{Gate, Project, expect_exit};

#[test]
fn submodules_are_checked_at_the_commits_that_land() {
    let project = Project::new(
        "add_submodule 'old() { :; }'; branch ann; git -C ../ann submodule -q update --init
        (cd ../lib; change lib.sh 'new() { :; }'); git -C lib pull -q; save upgrade",
    )
    .with_check(". lib/lib.sh; . ./test.sh");

    project.expect("ann", 8, "change test.sh old; land");
    assert_eq!(project.sh("ann", "cat lib/lib.sh"), "old() { :; }");

    project.sh("ann", "change test.sh new; land");
    assert_eq!(project.show("test.sh"), "new");
}

#[test]
fn submodule_that_the_agent_never_initialized_is_checked_unless_skipped() {
    let project = Project::new("add_submodule true; branch ann");

    project.sh("ann", "export AGENTCOORD_CHECK='test -f lib/lib.sh'; change x x; land");

    project.sh("ann", "settings '[scratch]' 'skip = [\"lib\"]'");
    project.sh(
        "ann",
        "export AGENTCOORD_CHECK='test ! -e lib/lib.sh'; change y y; land",
    );
    assert_eq!(project.log(), "start, lib, x, y");
}

#[test]
fn submodule_commit_has_to_be_pushed_before_it_can_land() {
    let project = Project::new(
        "add_submodule old; branch ann; cd ../ann; git submodule -q update --init
        (cd lib; change lib.sh new); save upgrade",
    );

    project.land("ann", 8).assert_mentions(&["lib"]);

    project.sh("ann", "git -C lib push -q origin HEAD:refs/heads/upgrade; land");
    assert_eq!(project.log(), "start, lib, upgrade");
}

#[test]
fn sparse_checkout_applies_to_try_but_not_to_land() {
    let project = Project::new(
        "put lib/name old; change app/test.sh 'grep -q old lib/name'; branch ann
        git -C ../ann sparse-checkout set lib",
    )
    .with_check("test ! -e app/test.sh || sh app/test.sh");

    project.sh("ann", "put lib/name new; agentcoord try lib/name; save rename");
    project.land("ann", 8);

    project.sh("ann", "change lib/name old new; land");
    assert!(!project.path("ann/app").exists());
}

#[test]
fn lfs_files_are_pointers_unless_their_content_is_asked_for() {
    // These filters stand in for Git LFS.
    let project = Project::new(
        r#"git config filter.lfs.clean 'sed s/content/pointer/'
        git config filter.lfs.smudge 'if [ "$GIT_LFS_SKIP_SMUDGE" = 1 ]; then cat; else sed s/pointer/content/; fi'
        put .gitattributes 'model filter=lfs'; change model content; branch ann"#,
    )
    .with_check("cat model >> $TOP/checked");

    project.sh("ann", "change x x; land");
    project.sh("ann", "settings '[scratch]' 'lfs = \"content\"'; change y y; land");
    project.sh("ann", "put z z; agentcoord try z");

    assert_eq!(project.sh(".", "cat checked"), "pointer\ncontent\npointer");
}

#[test]
fn only_build_caches_survive_from_one_check_to_the_next() {
    let project = Project::new(
        "change .gitignore generated target objects; settings '[scratch]' 'cache = [\"objects\"]'; branch ann",
    )
    .with_check(
        "echo * $(cat f) >> $TOP/checked; mkdir -p target objects; touch generated untracked target/a objects/a
        echo changed > f",
    );

    project.sh("ann", "change x x; land; change y y; land");

    assert_eq!(project.sh(".", "cat checked"), "f x old\nf objects target x y old");
}

#[test]
fn unchanged_sources_are_not_rebuilt() {
    let project = Project::new(
        r"printf 'target/out: f\n\tmkdir -p target; cp f $@; echo >> $(TOP)/builds\n' > Makefile
        change .gitignore target; branch ann; branch ben",
    )
    .with_check("make");

    project.sh("ann", "change x x; land");
    project.sh("ben", "change y y; land");

    assert_eq!(project.count_lines("builds"), 1);
}

#[test]
fn search_paths_that_point_into_a_checkout_are_redirected() {
    let project = Project::new("put tools/data old; save tools; branch ann; change tools/data new").with_check(
        r#"for dir in "${PATH%%:*}" "${PYTHONPATH%%:*}" "$NODE_PATH" "$VIRTUAL_ENV"; do
            grep new "$dir/data" && test -f "$dir/../x" || exit 1
        done"#,
    );

    project.sh(
        "ann",
        "change x x
        export PATH=$PWD/tools:$PATH PYTHONPATH=$PWD/tools NODE_PATH=$TOP/repo/tools VIRTUAL_ENV=$PWD/tools; land",
    );

    assert_eq!(project.log(), "start, tools, tools/data, x");
}

#[test]
fn landings_on_two_targets_do_not_disturb_each_other() {
    let project = Project::new("settings '[machine]' 'build = 2'; git branch release; branch ann; branch ben")
        .with_check("before=$(ls); sh $TOP/gate && test \"$(ls)\" = \"$before\"");
    let gate = Gate::new(&project);

    let first = project.start("ann", "change x x; land");
    gate.wait_for_arrival();
    project.sh(
        "ben",
        "change y y; export AGENTCOORD_LAND_ONTO=release; agentcoord land --wait 0 || test $? = 6",
    );
    let second = project.start("ben", "export AGENTCOORD_LAND_ONTO=release; land");
    gate.open();

    expect_exit(first, 0);
    expect_exit(second, 0);
    assert_eq!(project.log(), "start, x");
    assert_eq!(project.sh("repo", "git log --format=%s release"), "y\nstart");
}

#[test]
fn scratch_worktrees_can_be_deleted_and_need_no_writable_home() {
    let project = Project::new("branch ann; mkdir ../tmp").with_check("pwd -P > $TOP/checked");

    project.sh(
        "ann",
        "change x x; land; rm -r ~/.local/state/agentcoord/worktrees; change y y; land",
    );
    assert!(
        project
            .sh(".", "cat checked")
            .contains("/.local/state/agentcoord/worktrees/")
    );

    let read_only = "rm -r ~/.local; export XDG_STATE_HOME=/dev/null/state TMPDIR=$TOP/tmp";
    project.sh(
        "ann",
        &format!("{read_only}; hook pre-commit true; put z z; agentcoord commit -m z z; land"),
    );
    assert!(
        project
            .sh(".", "cat checked")
            .starts_with(project.path("tmp").to_str().unwrap())
    );
    assert_eq!(project.log(), "start, x, y, z");
}
