//! Where `check` and `setup` come from, when they run, and which passes count.

use super::fixture::Project;

/// A project whose setup installs a copy of its lockfile, and counts its runs in `$TOP/setups`.
fn create_project_with_setup() -> Project {
    Project::new(
        "put install.sh 'echo >> $TOP/setups; mkdir -p node_modules; cp package-lock.json node_modules/dep'
        put package.json {}; put package-lock.json 1; change .gitignore node_modules .env other; branch ann",
    )
    .with_variable("AGENTCOORD_SETUP", "sh install.sh")
    .with_check("cmp package-lock.json node_modules/dep")
}

#[test]
fn setup_runs_again_only_when_its_inputs_change() {
    let project = create_project_with_setup();

    for (file, setups) in [
        ("x", 1),
        ("y", 1),
        ("package-lock.json", 2),
        ("package.json", 3),
        ("install.sh", 4),
    ] {
        project.sh("ann", &format!("echo >> {file}; save {file}; land"));
        assert_eq!(project.count_lines("setups"), setups, "after changing {file}");
    }
}

#[test]
fn setup_runs_again_after_a_check_modifies_what_it_installed() {
    let project = create_project_with_setup()
        .with_check("cmp package-lock.json node_modules/dep && echo patched >> node_modules/dep");

    project.sh("ann", "change x x; land; change y y; land");

    assert_eq!(project.count_lines("setups"), 2);
}

#[test]
fn setup_starts_from_a_fresh_clone_plus_worktreeinclude() {
    let project = create_project_with_setup().with_check("echo $(cat .env) node_modules/* $(ls other) > $TOP/checked");

    project.sh(
        "ann",
        "put node_modules/undeclared x; put .env token; put other x; change .worktreeinclude .env; land",
    );

    assert_eq!(project.sh(".", "cat checked"), "token node_modules/dep");
}

#[test]
fn failed_setup_fails_the_landing_and_is_retried() {
    let project = Project::new("branch ann")
        .with_variable(
            "AGENTCOORD_SETUP",
            "test -e $TOP/online || { echo registry is down | tr a-z A-Z; exit 1; }",
        )
        .with_check("echo >> $TOP/checks");

    project
        .expect("ann", 8, "change x x; land")
        .assert_mentions(&["REGISTRY IS DOWN"]);
    project.land("ann", 8);
    assert_eq!(project.count_lines("checks"), 0);

    project.sh("ann", "touch ../online; land");
    assert_eq!(project.log(), "start, x");
}

#[test]
fn setup_is_approved_separately_from_the_check() {
    let project = Project::without_check("change .agentcoord/config.toml 'check = \"true\"'; branch ann");
    project
        .expect("ann", 5, "change x x; land")
        .assert_mentions(&["agentcoord trust"]);
    project.trust("repo");

    project.sh(
        "ann",
        "echo 'setup = \"echo >> $TOP/setups\"' >> .agentcoord/config.toml; save setup",
    );
    project.land("ann", 5).assert_mentions(&["agentcoord trust"]);

    // The check is still approved, so overriding the setup is enough.
    project.sh(
        "ann",
        "put f new; AGENTCOORD_SETUP=true agentcoord try f; git checkout f",
    );
    assert_eq!(project.count_lines("setups"), 0);

    project.trust("ann");
    project.land("ann", 0);
    assert_eq!(project.count_lines("setups"), 1);
}

#[test]
fn old_branch_gets_the_stricter_check_of_main_once_that_is_approved() {
    let project = Project::without_check("change .agentcoord/config.toml 'check = \"true\"'; branch ann; branch ben");
    project.trust("repo");
    project.sh(
        "repo",
        "change .agentcoord/config.toml 'check = \"test ! -e forbidden\"'",
    );

    let landed = project.expect("ben", 0, "change x x; land --json").data();
    assert_eq!(landed["check"]["command"], "true");

    project.trust("repo");
    project.expect("ann", 8, "change forbidden x; land");

    let landed = project
        .expect("ann", 0, "git mv forbidden allowed; save rename; land --json")
        .data();
    assert_eq!(landed["check"]["command"], "test ! -e forbidden");
}

#[test]
fn variable_overrides_the_repository_which_overrides_the_user() {
    let project = Project::without_check("settings 'check = \": user\"'; branch ann");
    let land = |script: &str| project.expect("ann", 0, script).data()["check"]["command"].take();

    assert_eq!(land("change x x; land --json"), ": user");

    project.sh("ann", "change .agentcoord/config.toml 'check = \": repository\"'");
    project.trust("ann");
    assert_eq!(land("land --json"), ": repository");
    assert_eq!(
        land("export AGENTCOORD_CHECK=': variable'; change y y; land --json"),
        ": variable"
    );
}

#[test]
fn empty_check_counts_as_none() {
    let project = Project::without_check("branch ann; cd ../ann; change x x");

    project.expect("ann", 3, "settings 'check = \"\"'; land");
    project.expect("ann", 3, "settings 'check = \" \"'; land");

    project.sh("ann", "settings 'check = \"true\"' 'setup = \"\"'; land");
    assert_eq!(project.log(), "start, x");
}

#[test]
fn pass_counts_only_for_the_same_tree_check_and_setup_and_not_from_try() {
    let project = Project::new("branch ann").with_check("echo >> $TOP/checks");
    project.sh("ann", "put f new; agentcoord try f; save new");

    let check = project.expect("ann", 0, "land --json").data()["check"].take();
    assert_eq!(check["cached"], false);
    assert!(check["seconds"].is_number(), "{check}");
    assert_eq!(project.count_lines("checks"), 2);

    for (setting, cached) in [
        ("AGENTCOORD_SETUP=", true),
        ("AGENTCOORD_CHECK=:", false),
        ("AGENTCOORD_SETUP=:", false),
    ] {
        let script = format!("export {setting}; change f other; change f new; land --json");
        assert_eq!(
            project.expect("ann", 0, &script).data()["check"]["cached"],
            cached,
            "{setting}"
        );
    }
}

#[test]
fn pass_that_an_earlier_version_stored_is_not_trusted() {
    let project = Project::new("branch ann").with_check("false");
    project.sh("ann", "change x x; agentcoord status");

    project.sh(
        "repo",
        r#"put .git/agentcoord/passed "[\"$(git rev-parse ann^{tree}) false\"]""#,
    );

    project.land("ann", 8);
}

#[test]
fn init_proposes_a_setup_for_each_package_manager() {
    for (lockfile, tool) in [
        ("package-lock.json", "npm"),
        ("pnpm-lock.yaml", "pnpm"),
        ("yarn.lock", "yarn"),
        ("bun.lock", "bun"),
        ("uv.lock", "uv"),
        ("poetry.lock", "poetry"),
    ] {
        let project = Project::without_check(&format!("touch {lockfile}; put Makefile test:"));

        let config = project.sh(
            "repo",
            "agentcoord init -y --host claude-code > /dev/null; cat .agentcoord/config.toml",
        );

        let setup = config
            .lines()
            .find(|line| line.starts_with("setup = "))
            .unwrap_or_default();
        assert!(setup.split(['"', ' ']).any(|word| word == tool), "{config}");
    }
}

#[test]
fn setup_that_generates_code_runs_every_time() {
    let project = Project::new("put .gitignore lib; change source.js old; branch ann")
        .with_variable("AGENTCOORD_SETUP", "mkdir lib; cat *.js > lib/index.js")
        .with_check("grep old lib/index.js");
    project.sh("ann", "change x x; land");

    project.expect("ann", 8, "change source.js broken; land");
}

#[test]
fn included_files_do_not_create_part_of_an_installation() {
    let project = Project::new(
        "put .gitignore .env .venv; change .worktreeinclude .env; branch ann; put .env x; put .venv/lib/.env x",
    )
    .with_variable("AGENTCOORD_SETUP", "mkdir .venv")
    .with_check("test -f .env");

    project.expect("ann", 0, "change x x; land");
}
