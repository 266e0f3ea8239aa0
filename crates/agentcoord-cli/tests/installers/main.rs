//! Lands branches in projects that use real package managers, with the commands that `init` proposes.
//!
//! Each branch must get the verdict that a fresh clone of it gets. `projects.sh` creates the projects, whose packages
//! are all local, so nothing is downloaded. `cargo xtask ci installers` installs the package managers and runs this.

#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::Path;
use std::process::Command;

/// The variables that lead to the tools.
const INHERITED: [&str; 4] = ["RUSTUP_HOME", "RUSTUP_TOOLCHAIN", "PYENV_ROOT", "CLASSIC_YARN_DIR"];

/// Creates a project with a function of `projects.sh`, and tries to land one change after another.
#[track_caller]
fn assert_verdicts(project: &str, changes: &[(&str, bool)]) {
    let top = tempfile::tempdir().unwrap();
    let bin = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();

    let mut script = format!("{}\n{project}; adopt\n", include_str!("projects.sh"));
    let mut expected = String::new();
    for (change, is_good) in [&[("add_notes", true)], changes, &[("add_notes", true)]].concat() {
        script += &format!("try_to_land {change}\n");
        let verdict = if is_good { "passes, lands" } else { "fails, exit 8" };
        expected += &format!("{change}: {verdict}\n");
    }

    let output = Command::new("sh")
        .args(["-c", &script])
        .current_dir(top.path())
        .env_clear()
        .envs(
            INHERITED
                .iter()
                .filter_map(|name| Some((name, std::env::var_os(name)?))),
        )
        .env("PATH", format!("{}:{}", bin.display(), std::env::var("PATH").unwrap()))
        .output()
        .unwrap();
    let verdicts = std::fs::read_to_string(top.path().join("verdicts")).unwrap_or_default();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(verdicts, expected, "{log}");
    assert!(output.status.success(), "{log}");
}

#[track_caller]
fn assert_javascript_verdicts(manager: &str) {
    assert_verdicts(&format!("{manager}; javascript"), &[("drop_package", false)]);
    assert_verdicts(
        &format!("{manager}; javascript; add_local_package; add_install_script"),
        &[("break_local_package", false), ("break_schema", false)],
    );
}

#[test]
fn npm() {
    assert_javascript_verdicts("use_npm");
    assert_verdicts(
        "use_npm; echo package-lock.json >> .gitignore; javascript",
        &[("drop_package", false)],
    );
}

#[test]
fn pnpm() {
    assert_javascript_verdicts("use_pnpm isolated");
    assert_javascript_verdicts("use_pnpm hoisted");
}

#[test]
fn yarn_classic() {
    assert_javascript_verdicts("use_yarn_classic");
}

#[test]
fn yarn() {
    assert_javascript_verdicts("use_yarn pnp");
    assert_javascript_verdicts("use_yarn node-modules");
}

#[test]
fn bun() {
    assert_javascript_verdicts("use_bun");
}

#[test]
fn uv() {
    assert_verdicts(
        "use_uv; python_project",
        &[("break_module", false), ("drop_wheel", false)],
    );
    assert_verdicts(
        "use_uv; python_project; add_local_library",
        &[("break_local_library", false)],
    );
}

#[test]
fn pip() {
    assert_verdicts(
        "use_pip; python_project",
        &[("add_wheel", true), ("break_module", false), ("drop_wheel", false)],
    );
}

#[test]
fn poetry() {
    assert_verdicts(
        "use_poetry; python_project",
        &[("break_module", false), ("drop_wheel", false)],
    );
}

#[test]
fn poetry_with_an_active_environment() {
    assert_verdicts(
        "use_poetry; activate_environment; python_project",
        &[("break_module", false), ("assert_environment_is_empty", true)],
    );
}

#[test]
fn cargo() {
    assert_verdicts(
        "cargo_project",
        &[("break_crate", false), ("assert_target_is_unused", true)],
    );
}
