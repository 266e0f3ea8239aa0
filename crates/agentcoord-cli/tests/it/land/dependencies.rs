//! Without `setup`, ignored files come from the agent's checkout, but never lead back to its sources.

use super::fixture::{Gate, Project};

/// A Python project in which main renames `lib.old` to `lib.new` after ann has branched off.
const PYTHON_PROJECT: &str = "put .gitignore .venv __pycache__; put pyproject.toml '[project]' 'name = \"lib\"'
    change src/lib/__init__.py 'old = 1'; branch ann; change src/lib/__init__.py 'new = 10'; cd ../ann";

/// Asserts that the check imports `lib` from the tree that lands, not from ann's checkout.
#[track_caller]
fn assert_imports_landing_tree(project: &Project, activate: &str) {
    let failed = project.expect(
        "ann",
        8,
        &format!("{activate}\nchange test.py 'import lib; lib.old'; land"),
    );
    failed.assert_mentions(&["AttributeError"]);

    project.sh(
        "ann",
        &format!("{activate}\nchange test.py 'import lib; lib.new'; land"),
    );
    assert_eq!(project.show("test.py"), "import lib; lib.new");
}

#[test]
fn workspace_links_lead_to_the_tree_that_lands() {
    for target in ["../packages/lib", "$PWD/packages/lib"] {
        let project = Project::new(&format!(
            "put .gitignore node_modules; change packages/lib/index 'old() {{ :; }}'; branch ann
            change packages/lib/index 'new() {{ :; }}'; cd ../ann; mkdir node_modules; ln -s {target} node_modules/lib"
        ))
        .with_check(". node_modules/lib/index; . ./test.sh");

        project.expect("ann", 8, "change test.sh old; land");

        project.sh("ann", "change test.sh new; land");
        assert_eq!(project.show("test.sh"), "new");
    }
}

#[test]
fn editable_install_is_redirected_to_the_tree_that_lands() {
    let project = Project::new(&format!(
        "{PYTHON_PROJECT}; python3 -m venv --without-pip .venv
        put $(echo .venv/lib/*/site-packages)/lib.pth $PWD/src"
    ))
    .with_check(".venv/bin/python test.py");

    assert_imports_landing_tree(&project, "");
    assert!(
        project
            .sh("ann", "cat .venv/lib/*/site-packages/lib.pth")
            .ends_with("/ann/src")
    );
}

#[test]
fn editable_install_in_an_environment_outside_the_checkouts_is_overridden() {
    let project = Project::new(&format!(
        "{PYTHON_PROJECT}; python3 -m venv --without-pip ../env
        put $(echo ../env/lib/*/site-packages)/lib.pth $PWD/src"
    ))
    .with_check("python test.py");

    assert_imports_landing_tree(&project, ". $TOP/env/bin/activate");
}

#[test]
fn installed_snapshot_of_the_project_is_refused_with_a_setup_line() {
    // This is what `pip install .` leaves behind.
    let project = Project::new(&format!(
        r#"{PYTHON_PROJECT}; change test.py 'import lib'; python3 -m venv --without-pip .venv
        cd .venv/lib/*/site-packages; cp -R $TOP/ann/src/lib .
        put lib-1.dist-info/direct_url.json '{{"dir_info": {{}}, "url": "file://'$TOP'/%61nn"}}'
        put lib-1.dist-info/METADATA 'Name: lib' 'Version: 1'; put lib-1.dist-info/RECORD lib/__init__.py,,"#
    ))
    .with_check(".venv/bin/python test.py");

    project.land("ann", 5).assert_mentions(&["setup = "]);

    project.sh(
        "ann",
        "export AGENTCOORD_SETUP=true AGENTCOORD_CHECK='test ! -e .venv'; land",
    );
    assert_eq!(project.show("test.py"), "import lib");
}

#[test]
fn dependencies_that_would_not_work_as_copies_are_refused() {
    for install in [
        r#"put .pnp.cjs '"packageLocation": "../cache/tax-1.zip/node_modules/tax/"'"#,
        "put node_modules/.pnpm/lock.yaml 'core@file:core:'",
    ] {
        let project = Project::new("put .gitignore node_modules .pnp.cjs; change pnpm-lock.yaml; branch ann");

        let refused = project.expect("ann", 5, &format!("{install}; change x x; land"));
        refused.assert_mentions(&[r#"setup = "pnpm install"#]);
    }
}

/// A project whose check fails if the version of its dependency is the one in the file `incompatible`.
fn create_project_with_lockfile() -> Project {
    Project::new(
        "put .gitignore node_modules; put incompatible 0; change yarn.lock 1
        for name in ann ben cid; do branch $name; put ../$name/node_modules/version 1; done",
    )
    .with_check(&format!("{}; ! cmp node_modules/version incompatible", Gate::WAIT))
}

const UPGRADE: &str = "change yarn.lock 2; put node_modules/version 2";

#[test]
fn check_uses_the_checkout_that_has_installed_the_trees_dependencies() {
    let project = create_project_with_lockfile();
    project.sh(".", "touch gate");
    project.sh("ann", &format!("{UPGRADE}; land"));

    // Ben has the old lockfile, and Cid has the new one but hasn't reinstalled.
    project.expect("ben", 8, "change incompatible 2; land");
    project.expect("cid", 8, "git merge --quiet main; change incompatible 2; land");

    project.sh("ann", "rm -r node_modules");
    project.land("cid", 0).assert_mentions(&["may not match yarn.lock"]);
}

#[test]
fn branches_are_not_checked_together_with_dependencies_that_match_neither() {
    let project = create_project_with_lockfile();
    let gate = Gate::new(&project);
    project.sh("ann", "change x x; agentcoord land --no-wait");
    gate.wait_for_arrival();

    project.sh(
        "ben",
        &format!("change incompatible 2; {UPGRADE}; agentcoord land --no-wait"),
    );
    project.sh(
        "cid",
        "change requirements.txt tax; touch node_modules/version; agentcoord land --no-wait",
    );
    gate.open();

    project.land("ben", 8);
    project.land("cid", 0);
    assert_eq!(project.show("yarn.lock"), "1");
}

#[test]
fn build_output_and_nested_checkouts_are_left_out() {
    let project = Project::new(
        "change .gitignore build dist '*.o' nested local; branch ann; cd ../ann
        put build/app old; put dist/app old; put lib.o old; put local mine; git init -q nested; put nested/f f",
    )
    .with_check("echo * > $TOP/checked");

    project.sh("ann", "change x x; land");

    assert_eq!(project.sh(".", "cat checked"), "f local x");
}

#[test]
fn check_cannot_write_into_the_agents_checkout() {
    let project = Project::new(
        "change .gitignore node_modules build cache .env; branch ann; cd ../ann
        for file in node_modules/dep build/app cache/entry .env; do put $file mine; done",
    )
    .with_check(
        "grep mine node_modules/dep && grep mine cache/entry && grep mine .env && mkdir -p build &&
        echo check | tee node_modules/dep build/app cache/entry .env",
    );

    project.sh("ann", "put x x; agentcoord try x; save x; land; change y y; land");

    assert_eq!(
        project.sh("ann", "sort -u node_modules/dep build/app cache/entry .env"),
        "mine"
    );
}

#[test]
fn copied_dependencies_follow_changes_in_the_checkout() {
    let project = Project::new("change .gitignore node_modules; branch ann")
        .with_check("echo $(cat node_modules/*) >> $TOP/checked");

    project.sh(
        "ann",
        "put node_modules/a one; put node_modules/b two; change x x; land",
    );
    project.sh(
        "ann",
        "put node_modules/a newer; rm node_modules/b; put node_modules/c added; change y y; land",
    );

    assert_eq!(project.sh(".", "cat checked"), "one two\nnewer added");
}

#[test]
fn nested_worktree_gets_the_dependencies_of_the_checkout_around_it() {
    // Like Node, the check looks for `node_modules` in each parent directory.
    let project = Project::new(
        "change .gitignore node_modules .claude; put node_modules/dep x; git worktree add -q .claude/worktrees/ann",
    )
    .with_check("until test -f node_modules/dep; do test $PWD != / || exit 1; cd ..; done");

    project.sh("repo/.claude/worktrees/ann", "change x x; land");

    assert_eq!(project.log(), "start, .gitignore, x");
}

#[test]
fn dependencies_shared_through_a_symlink_are_not_damaged() {
    let project = Project::new(
        "change .gitignore node_modules; branch ann; branch ben; cd ../ben
        put node_modules/.pnpm/pad/index code; ln -s .pnpm/pad node_modules/pad; ln -s $PWD/node_modules ../ann/",
    )
    .with_check("grep code node_modules/pad/index");

    project.sh("ann", "change x x; land");
    project.sh("ben", "change y y; land");

    assert_eq!(
        project.sh("ben", "readlink node_modules/pad; cat node_modules/pad/index"),
        ".pnpm/pad\ncode"
    );
}

/// Records how each of the ignored entries got into the scratch worktree.
const DESCRIBE_IGNORED: &str = r#"for name in datasets thumbnails fixtures; do
    if test $name/1 -ef $TOP/ann/$name/1; then echo linked
    elif test -e $name/1; then echo copied; else echo missing; fi
done | xargs > $TOP/checked"#;

/// Ann has one ignored directory with too many bytes to copy, one with too many files, and a small one.
const LARGE_DIRECTORIES: &str = "change .gitignore datasets thumbnails fixtures; branch ann; cd ../ann
    mkdir datasets thumbnails; dd if=/dev/null of=datasets/1 bs=1048576 seek=33 2> /dev/null
    (cd thumbnails; seq 2500 | xargs touch); put fixtures/1 x; change x x";

#[test]
fn large_ignored_directories_are_linked_and_named() {
    let project = Project::new(LARGE_DIRECTORIES).with_check(DESCRIBE_IGNORED);

    project
        .land("ann", 0)
        .assert_mentions(&["datasets", "thumbnails", "fixtures"]);
    assert_eq!(project.sh(".", "cat checked"), "linked linked copied");

    // Cleaning the scratch worktree for the next check must not follow the links.
    project.sh("repo", "branch ben; cd ../ben; change y y; land");
    assert_eq!(project.sh(".", "cat checked"), "missing missing missing");
    assert!(project.path("ann/datasets/1").exists());
}

#[test]
fn settings_override_what_is_copied_linked_or_skipped() {
    let project = Project::new(LARGE_DIRECTORIES).with_check(DESCRIBE_IGNORED);

    project.sh(
        "ann",
        r#"settings '[scratch]' 'copy = ["datasets"]' 'skip = ["thumb*"]' 'link = ["fixtures"]'; land"#,
    );
    assert_eq!(project.sh(".", "cat checked"), "copied missing linked");

    project.sh("ann", "export AGENTCOORD_SETUP=true; change y y; land");
    assert_eq!(project.sh(".", "cat checked"), "copied missing linked");
}

#[test]
fn dependency_that_is_a_clone_keeps_its_repository() {
    let project =
        Project::new("change .gitignore deps; branch ann").with_check("git -C deps/lib log --format=%s | grep -x own");

    project.expect(
        "ann",
        0,
        "git init --quiet deps/lib; (cd deps/lib; change own x); change x x; land",
    );
}

#[test]
fn build_caches_are_dropped_when_copied_code_changes() {
    let check = "mkdir -p target; test -f target/out || cp generated.rs target/out; cmp generated.rs target/out";
    let project = Project::new("change .gitignore target generated.rs; branch ann").with_check(check);
    project.sh("ann", "put generated.rs one; change x x; land");

    project.expect("ann", 0, "put generated.rs two; change y y; land");
}

#[test]
fn source_directory_named_target_is_not_a_cache() {
    let project = Project::new("change src/target/mod.rs x; branch ann").with_check("mkdir src/target/generated");
    project.sh("ann", "change x x; land");

    project.expect("ann", 0, "change y y; land");
}

#[test]
fn editable_install_behind_a_shim_is_overridden() {
    let project = Project::new(
        r#"put .gitignore __pycache__; change src/lib.py 'def old(): pass'; branch ann; change src/lib.py 'def renamed(): pass'
        python3 -m venv --without-pip ../venv; program ../shims/python 'exec "$TOP/venv/bin/python" "$@"'
        echo "$TOP/ann/src" > "$(echo ../venv/lib/python*/site-packages)/lib.pth""#,
    )
    .with_check("python test.py");

    project
        .expect(
            "ann",
            8,
            "change test.py 'import lib; lib.old()'; PATH=$TOP/shims:$PATH land",
        )
        .assert_mentions(&["AttributeError"]);
}

#[test]
fn editable_install_in_a_version_manager_is_overridden() {
    let project = Project::new(
        r#"put .gitignore __pycache__; change src/lib.py 'def old(): pass'; branch ann; change src/lib.py 'def renamed(): pass'
        python3 -m venv --without-pip ../pyenv/versions/3
        program ../pyenv/shims/python 'exec "$TOP/pyenv/versions/3/bin/python" "$@"'
        echo "$TOP/ann/src" > "$(echo ../pyenv/versions/3/lib/python*/site-packages)/lib.pth""#,
    )
    .with_check("python test.py");

    project
        .expect(
            "ann",
            8,
            "change test.py 'import lib; lib.old()'; PATH=$TOP/pyenv/shims:$PATH land",
        )
        .assert_mentions(&["AttributeError"]);
}

#[test]
fn checkouts_without_dependencies_are_not_searched_for_them() {
    let project = Project::new("change requirements.txt attrs; branch ann");
    let count_searches = |file: &str| {
        let script = format!("change {file} x; export GIT_TRACE=$TOP/{file}; land > /dev/null 2>&1");
        project.sh("ann", &format!("{script}; grep -c -e --ignored $GIT_TRACE"))
    };
    let alone = count_searches("one");

    project.sh("repo", "branch bob; branch cid");

    assert_eq!(count_searches("two"), alone);
}
