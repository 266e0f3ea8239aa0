//! Where `check` and `setup` come from, when they run, and which passes count.

use crate::support::project::Project;

/// A project whose setup installs a copy of its lockfile, and counts its runs in `$TOP/setups`.
fn create_project_with_setup() -> Project {
    Project::new(
        "put install.sh 'echo >> $TOP/setups; mkdir -p node_modules; cp package-lock.json node_modules/dep'
        put package.json {}; put package-lock.json 1; change .gitignore node_modules .env other; branch ann
        settings 'setup_inputs = [\"package*.json\", \"install.sh\"]'",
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
fn setup_starts_afresh_for_every_tree_unless_its_inputs_are_listed() {
    for list in ["[]", r#"["misspelled"]"#] {
        let project = Project::new(&format!(
            "put .gitignore node_modules; change schema old; branch ann; settings 'setup_inputs = {list}'"
        ))
        .with_variable(
            "AGENTCOORD_SETUP",
            "mkdir node_modules && cat schem? > node_modules/client",
        )
        .with_check("grep old node_modules/client");

        project.sh("ann", "change x x; land; change y y; land");
        project.expect("ann", 8, "change schema broken; land");
    }
}

#[test]
fn setup_inputs_come_from_the_tree_that_is_checked() {
    let commands = r#"'setup = "cp schema client"' 'check = "grep old client"'"#;
    let project = Project::without_check(&format!(
        r#"put schema old; change .agentcoord/config.toml {commands} 'setup_inputs = ["f"]'; branch ann; branch ben
        change .agentcoord/config.toml {commands}"#
    ));
    project.trust("repo");
    project.sh("ann", "change x x; land");

    project.expect("ben", 8, "change schema broken; land");
}

#[test]
fn slow_setup_suggests_listing_its_inputs() {
    let project = Project::new("branch ann").with_variable("AGENTCOORD_SETUP", "sleep 5");

    project
        .expect("ann", 0, "change x x; land")
        .assert_mentions(&["`setup_inputs`"]);
}

#[test]
fn setup_and_check_have_no_way_to_a_shared_environment() {
    let record = r#"echo "$VIRTUAL_ENV$CONDA_PREFIX" $UV_PROJECT_ENVIRONMENT $CARGO_TARGET_DIR $CARGO_BUILD_TARGET_DIR |
        sed "s,$(pwd -P),.,g" >> $TOP/seen"#;
    let project = Project::new("branch ann; put $HOME/.cargo/config.toml 'build.target-dir = \"/shared\"'")
        .with_variable("AGENTCOORD_SETUP", record)
        .with_check(record);

    project.sh(
        "ann",
        "export VIRTUAL_ENV=$TOP/a CONDA_PREFIX=$TOP/b UV_PROJECT_ENVIRONMENT=$TOP/c CARGO_TARGET_DIR=../d
        change x x; land",
    );

    assert_eq!(project.sh(".", "uniq seen"), " ./.venv ./target ./target");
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
fn init_lists_the_inputs_only_if_the_setup_reads_no_sources() {
    let npm = r#"["package.json", "package-lock.json"]"#;

    for (project, expected) in [
        ("", npm),
        ("put package.json '{\"scripts\": {\"postinstall\": \"x\"}}'", ""),
        ("put package-lock.json '{\"hasInstallScript\": true}'", ""),
        ("change core/package.json {}", ""),
        ("put uv.lock 'source = { directory = \"core\" }'", ""),
        ("put .agentcoord/config.toml 'setup = \"make deps\"'", ""),
    ] {
        let project = Project::without_check(&format!("touch package-lock.json; put Makefile test:\n{project}"));
        let list = |command: &str| {
            let print = "cat .agentcoord/config.toml | sed -n 's/^setup_inputs = //p'";
            project.sh("repo", &format!("agentcoord {command} > /dev/null; {print}"))
        };

        assert_eq!(list("init -y --host claude-code"), expected);
        assert_eq!(list("init -y --remove"), "");
    }
}

#[test]
fn init_proposes_the_test_extras_and_offers_to_try_its_commands() {
    let project = Project::without_check(
        r#"touch uv.lock; program $TOP/bin/uv 'echo "$@" >> $TOP/calls'
        change pyproject.toml '[project.optional-dependencies]' 'gpu = ["torch"]' 'test = ["pytest>=8"]' \
            '"a; b" = ["pytest"]' '[dependency-groups]' 'dev = ["pytest"]' 'cover = ["pytest-cov"]'"#,
    );

    let said = project.person("repo").run(&["init", "-y", "--host", "claude-code"]);
    assert!(said.stdout.contains("`agentcoord try --head`"), "{}", said.stdout);

    assert_eq!(
        project.sh(
            "repo",
            "PATH=$TOP/bin:$PATH agentcoord try --head > /dev/null; cat ../calls"
        ),
        "sync --locked --extra test --group cover\nrun pytest"
    );
    project.sh("repo", "agentcoord init -y --remove; test ! -e .agentcoord/config.toml");
}

#[test]
fn included_file_is_copied_out_of_a_dependency_that_its_pattern_names() {
    let project = Project::new(
        "put .gitignore vendor; change .worktreeinclude 'vendor/**/config.json'; branch ann
        put vendor/keys/config.json x; put vendor/other x",
    )
    .with_variable("AGENTCOORD_SETUP", "true")
    .with_check("test -f vendor/keys/config.json && test ! -e vendor/other");

    project.expect("ann", 0, "change x x; land");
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

#[test]
fn output_of_setup_is_not_shown_as_the_result_of_the_check() {
    let project = Project::new("branch ann").with_variable("AGENTCOORD_SETUP", "echo added 5 packages");

    let landed = project.expect("ann", 0, "change x x; land --json");

    assert_eq!(landed.data()["check"].get("last_line"), None);
}
