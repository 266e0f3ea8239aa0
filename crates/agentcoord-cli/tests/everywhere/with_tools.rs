//! Tests that need git and its `sh`, or the system's default shell. Wine has none of these.

use agentcoord_system::programs::{USES_POWERSHELL, startable};
use serde_json::Value;

use crate::repository::{Repository, assert_refused, run_with_input};

fn git(repository: &Repository, args: &[&str]) -> String {
    run_with_input(repository.program("git").args(args), "")
}

/// Returns a repository with a commit and a check, in which git writes CRLF line endings.
fn project_with_check() -> Repository {
    let repository = Repository::new();
    repository.write(
        ".git/config",
        "[user]\nname = Ann\nemail = ann@localhost\n[core]\nautocrlf = true\n",
    );
    repository.write(
        "../.config/agentcoord/config.toml",
        "check = 'grep -q good .env && ! grep -r \"is bad\" src'\r\n",
    );
    repository.write(".gitignore", ".env\n");
    repository.write(".env", "good");
    repository.write("CHANGELOG.md", "- first\r\n");

    repository.run_ok("ann", &["init", "--host", "claude-code", "--yes"]);
    git(&repository, &["add", "."]);
    git(&repository, &["commit", "--message", "begin"]);
    repository
}

#[test]
fn agent_checks_and_commits_only_its_own_files() {
    let repository = project_with_check();
    for (agent, file, text) in [("ann", "src/ü n.rs", "fine\r\n"), ("bob", "src/a.rs", "is bad\r\n")] {
        repository.run_ok(agent, &["locks", "acquire", file]);
        repository.write(file, text);
    }

    let all = repository
        .program("git")
        .args(["commit", "--all", "--message", "all"])
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&all.stderr).contains("src/a.rs (bob)"),
        "{all:?}"
    );

    let tried = repository.run("bob", &["try"]);
    assert!(
        !tried.status.success() && format!("{tried:?}").contains("a.rs:is bad"),
        "{tried:?}"
    );

    // An editor replaces the file that the scratch worktree has a copy of.
    for (text, passes) in [("other", false), ("good", true)] {
        std::fs::remove_file(repository.root.join(".env")).unwrap();
        repository.write(".env", text);
        let committed = repository.run("ann", &["commit", "--try", "--message", "mine"]);
        assert_eq!(committed.status.success(), passes, "{committed:?}");
    }

    assert_eq!(git(&repository, &["status", "--short"]), " M src/a.rs\n");
}

#[test]
fn branches_land_if_they_pass_the_check() {
    let repository = project_with_check();
    let branches = [
        ("one", "CHANGELOG.md", "- first\r\n- login\r\n", 0),
        ("two", "src/a.rs", "is bad\r\n", 8),
        ("three", "CHANGELOG.md", "- first\r\n- search\r\n", 0),
    ];
    let base = git(&repository, &["rev-parse", "HEAD"]);

    for (branch, file, text, code) in branches {
        let dir = format!("../{branch}");
        git(&repository, &["worktree", "add", "-b", branch, &dir, base.trim()]);
        repository.write(&format!("{dir}/.env"), "good");
        repository.write(&format!("{dir}/{file}"), text);
        repository.run_ok(branch, &["-C", &dir, "commit", "--message", branch, file]);
        let landed = repository.run(branch, &["-C", &dir, "land", "--wait", "10m"]);
        assert_eq!(landed.status.code(), Some(code), "{landed:?}");
    }

    assert_eq!(git(&repository, &["log", "--format=%s"]), "three\none\nbegin\n");
    assert_eq!(repository.read("CHANGELOG.md"), "- first\r\n- login\r\n- search\r\n");
}

#[test]
fn file_that_an_edit_has_replaced_can_be_restored() {
    let (event, file) = if cfg!(windows) {
        ("windows/claude-PreToolUse-Edit.json", r"src\a.rs")
    } else {
        ("claude-PreToolUse-Edit.json", "src/a.rs")
    };
    let repository = Repository::new();
    // Only a tool that replaces a file whole can cause a loss, and there's no recording of one on Windows.
    let event = repository.recorded_event(event).replace(r#""Edit""#, r#""Write""#);
    let hook = |event: &str| run_with_input(repository.agent("").args(["hook", "claude-code"]), event);

    hook(&event);
    repository.write("src/a.rs", "something else\r\n");
    hook(&event.replace("PreToolUse", "PostToolUse"));

    let id = repository.run_ok("", &["-o", "id", "restore"]);
    repository.run_ok("", &["restore", id.trim(), file]);
    assert_eq!(repository.read("src/a.rs"), "fn a() {}\n");
}

#[test]
fn installed_hook_runs_in_the_default_shell_and_passes_if_the_command_is_missing() {
    let repository = Repository::new();
    repository.run_ok("bob", &["init", "--host", "claude-code", "--yes"]);
    repository.run_ok("bob", &["locks", "acquire", "src/a.rs"]);

    let settings: Value = serde_json::from_str(&repository.read(".claude/settings.json")).unwrap();
    let path: Vec<_> = std::env::split_paths(&std::env::var_os("PATH").unwrap()).collect();
    let mut shell = repository.program(startable(if USES_POWERSHELL { "pwsh" } else { "sh" }, &path));
    shell.args([
        "-c",
        settings["hooks"]["PreToolUse"][0]["hooks"][0]["command"]
            .as_str()
            .unwrap(),
    ]);

    let event = repository.recorded_event("claude-PreToolUse-Edit.json");
    assert_refused(&run_with_input(&mut shell, &event));
    assert_eq!(run_with_input(shell.env("PATH", "/usr/bin:/bin"), &event), "");
}
