//! Without `setup`, ignored files come from the agent's checkout, but never lead back to its sources.

use agentcoord_system::files::clone_file;

use crate::support::project::{Gate, Project};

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

    // Ben's are for another lockfile, which is more than a suspicion.
    project
        .expect("ben", 5, "change x x; land")
        .assert_mentions(&["yarn.lock", "setup = "]);
}

/// An npm project, in which Ann installed the dependencies long ago.
const NPM_PROJECT: &str = r#"put .gitignore node_modules; put package-lock.json jwt
    change package.json '{"dependencies": {"jwt": "1"}}'; branch ann; cd ../ann
    put node_modules/.package-lock.json jwt; touch -t 202001010000 node_modules/.package-lock.json"#;
const DROP_PACKAGE: &str = r#"put package-lock.json none; change package.json '{"dependencies": {}}'"#;

#[test]
fn branch_whose_dependencies_nobody_has_installed_gets_no_verdict() {
    let project = Project::new(NPM_PROJECT).with_check("echo >> $TOP/checks");

    let refused = project.expect("ann", 5, &format!("{DROP_PACKAGE}; land"));
    refused.assert_mentions(&["package-lock.json", r#"setup = "npm ci"#]);
    assert_eq!(project.count_lines("checks"), 0);

    project.sh(
        "ann",
        "agentcoord tasks add one --max-attempts 1; agentcoord tasks work --limit 1 -- agentcoord land || true",
    );
    assert_eq!(
        project.person("repo").data(&["tasks", "list"])["items"][0]["attempt"],
        0
    );

    // An edit that comes after the installation is fine if it leaves the dependencies alone.
    project.sh(
        "ann",
        r#"put node_modules/.package-lock.json none
        change package.json '{"dependencies": {}, "scripts": {}}'; land --no-task"#,
    );
    assert_eq!(project.show("package-lock.json"), "none");
}

#[test]
fn update_of_only_the_lockfile_is_not_an_installation() {
    let project = Project::new(NPM_PROJECT);
    let lock = r#"change package-lock.json '{"packages": {"node_modules/jwt": {"version": "2"},
        "node_modules/fsevents": {"version": "1", "optional": true}}}'"#;
    let install = |version| format!(r#"put node_modules/jwt/package.json '{{"version": "{version}"}}'; land"#);

    project.expect("ann", 5, &format!("{lock}; {}", install(1)));
    project.expect("ann", 0, &install(2));
}

#[test]
fn changes_that_need_no_installation_still_land() {
    let project = Project::new(NPM_PROJECT);

    project.sh(
        "ann",
        r#"put package.json '{"dependencies": {"jwt": "1"}, "scripts": {"test": "x"}}'
        put examples/app/package-lock.json other; change requirements.txt sphinx; land"#,
    );

    assert_eq!(project.show("requirements.txt"), "sphinx");
}

#[test]
fn requirements_are_compared_with_what_is_installed() {
    let project = Project::new(
        "put .gitignore .venv; change requirements.txt Old.Name==1.0; branch ann; cd ../ann; put .venv/pyvenv.cfg
        for name in old_name-1.0 tax-2.10; do put .venv/lib/python3/site-packages/$name.dist-info/METADATA; done
        find .venv -exec touch -t 202001010000 {} +",
    );

    project.expect("ann", 5, "change requirements.txt Old.Name==1.0 tax==2.1; land");
    project.expect("ann", 5, "change requirements.txt tax==2.10; land");
    project.expect(
        "ann",
        0,
        "change requirements.txt Old.Name==1.0 'tax==2.10 # new'; land",
    );
}

#[test]
fn failure_on_new_dependencies_stands_if_nobody_has_the_old_ones() {
    let project = Project::new(NPM_PROJECT).with_check("grep jwt node_modules/.package-lock.json");

    project.expect(
        "ann",
        8,
        &format!("{DROP_PACKAGE}; put node_modules/.package-lock.json none; land"),
    );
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
fn large_ignored_directories_are_cloned_or_else_left_out_and_named() {
    let project = Project::new(LARGE_DIRECTORIES).with_check("rm datasets/1 thumbnails/1 fixtures/1");
    let can_clone = clone_file(&project.path("ann/datasets/1"), &project.path("clone")).is_ok();

    if can_clone {
        project.land("ann", 0);
    } else {
        let failed = project.land("ann", 8);
        failed.assert_mentions(&["from your checkout: datasets, thumbnails. ", "scratch.link"]);
    }

    project.sh("ann", "ls datasets/1 thumbnails/1 fixtures/1");
}

#[test]
fn links_from_an_earlier_check_are_removed_without_being_followed() {
    let project = Project::new(&format!("{LARGE_DIRECTORIES}; put datasets/target/1 x"));
    project.sh("ann", r#"settings 'scratch.link = ["datasets"]'; land"#);

    // Cleaning spares whatever has the name of a build cache.
    let project = project.with_check("rm -f datasets/target/*; ! test datasets/1 -ef $TOP/ann/datasets/1");
    project.sh("ann", "settings; change y y; land; ls datasets/1 datasets/target/1");
}

#[test]
fn links_in_a_copied_directory_do_not_lead_out_of_the_worktree() {
    let project = Project::new(
        "change .gitignore media; branch ann; put ../disk/uploads/1 mine; put ../disk/key mine
        mkdir ../ann/media; ln -s $TOP/disk/uploads $TOP/disk/key ../ann/media",
    )
    .with_check("rm -f media/uploads/*; grep mine media/key && echo check > media/key");

    project
        .expect("ann", 0, "change x x; land")
        .assert_mentions(&["ann/media/uploads"]);

    assert_eq!(project.sh(".", "cat disk/key disk/uploads/1"), "mine\nmine");
}

#[test]
fn copies_of_secrets_leave_the_scratch_worktree_however_the_command_ends() {
    let project =
        Project::new("change .gitignore .env keys; branch ann; cd ../ann; put .env hunter2; put keys/a hunter2");

    for (check, command) in [
        ("true", "put x x; hook pre-commit 'cat .env'; agentcoord commit -m x x"),
        ("true", "land"),
        ("false", "change y y 2> /dev/null; ! land"),
        ("kill -9 $$", "! agentcoord try --head"),
    ] {
        let script = format!(
            "export AGENTCOORD_CHECK='cat .env keys/a && {check}'; {command}
            grep -rl hunter2 ~/.local/state/agentcoord/worktrees > ../copies || true"
        );
        project.sh("ann", &script);
        assert_eq!(project.sh(".", "cat copies"), "", "{command}");
    }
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
