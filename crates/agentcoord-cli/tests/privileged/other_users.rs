//! Data of another user of the machine is not used, unless git's `safe.directory` names it.

use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use crate::terminal::{Repository, Terminal, hook};

/// The uid of another user.
const OTHER: u32 = 65_534;

/// A path that belongs to another user until the test ends.
struct Foreign(PathBuf, u32);

impl Foreign {
    fn new(path: &Path) -> Self {
        let own = path.symlink_metadata().unwrap().uid();
        give(path, OTHER);
        Self(path.to_owned(), own)
    }
}

impl Drop for Foreign {
    fn drop(&mut self) {
        give(&self.0, self.1);
    }
}

/// Changes the owner, which only root can do.
fn give(path: &Path, uid: u32) {
    if chown(path, Some(uid), None).is_err() {
        let sudo = Command::new("sudo")
            .args(["-n", "chown", &uid.to_string()])
            .arg(path)
            .status();
        assert!(
            sudo.is_ok_and(|status| status.success()),
            "this test needs root, or sudo without a password"
        );
    }
}

/// Returns a terminal with a git configuration that accepts a directory.
fn accepting(terminal: &Terminal, path: &Path) -> Terminal {
    let terminal = terminal
        .clone()
        .variable("GIT_CONFIG_COUNT", "1")
        .variable("GIT_CONFIG_KEY_0", "safe.directory");
    terminal.variable("GIT_CONFIG_VALUE_0", path.to_str().unwrap())
}

#[test]
fn another_users_repository_is_refused_unless_git_considers_it_safe() {
    let place = Repository::new();
    let shared = place.neighbour("shared");
    std::fs::create_dir(shared.join("mine")).unwrap();
    let terminal = place.terminal().directory(shared.join("mine"));
    for part in [shared.clone(), shared.join(".git")] {
        let _foreign = Foreign::new(&part);
        let said = terminal.run(&["tasks", "add", "secret"]);
        assert!(
            said.exit == 5 && said.stderr.contains("safe.directory"),
            "{} {}",
            said.exit,
            said.stderr
        );
        let named = terminal.clone().flag("--state-dir").flag("state").run(&["tasks"]);
        assert_eq!(named.exit, 5, "nor does it name the paths of locks");
        assert!(!shared.join(".git/agentcoord").exists());
    }
    let _foreign = Foreign::new(&shared);
    let above = accepting(&terminal, &place.root().with_file_name("")).run(&["tasks"]);
    assert_eq!(above.exit, 5, "a directory above it is not the repository");
    accepting(&terminal, &shared).data(&["tasks", "add", "shared"]);
    assert!(shared.join(".git/agentcoord").is_dir());
}

#[test]
fn sudo_accepts_the_repository_of_its_caller_and_leaves_it_usable() {
    let place = Repository::new();
    let _foreign = [place.root(), place.root().join(".git")].map(|part| Foreign::new(&part));
    // As a user, sudo makes this process root; it would name that user as its caller.
    let is_root = rustix::process::geteuid().is_root();
    let mut command = place.terminal().program(if is_root { "env" } else { "sudo" });
    command.args(if is_root { &[][..] } else { &["-n", "env"] });
    command.args([
        &format!("SUDO_UID={OTHER}"),
        env!("CARGO_BIN_EXE_agentcoord"),
        "--backend=files",
        "tasks",
        "add",
        "x",
    ]);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let state = place.root().join(".git/agentcoord");
    let others = Command::new("find")
        .arg(&state)
        .args(["!", "-uid", &OTHER.to_string()])
        .output()
        .unwrap();
    assert!(
        state.is_dir() && others.stdout.is_empty(),
        "the caller cannot use these: {others:?}"
    );
    if !is_root {
        // Only root can delete the files of another user.
        let removed = Command::new("sudo").args(["-n", "rm", "-r"]).arg(&state).status();
        assert!(removed.unwrap().success());
    }
}

#[test]
fn agent_reads_at_its_start_that_a_repository_of_another_user_is_not_protected() {
    let place = Repository::new();
    let _foreign = Foreign::new(&place.root());
    let say = |event: &str| {
        let event = json!({"hook_event_name": event, "session_id": "one", "cwd": place.root(), "tool_name": "Edit",
            "tool_input": {"file_path": "src/a.rs"}});
        hook(
            &place.terminal(),
            &["hook", "claude-code"],
            event.to_string().as_bytes(),
        )
        .stdout
    };
    let said = say("SessionStart");
    assert!(
        said.contains("isn't protecting your edits") && said.contains("safe.directory"),
        "{said}"
    );
    assert_eq!(say("PreToolUse"), "", "it is told once");
}

#[test]
fn state_directory_owned_or_writable_by_others_is_refused() {
    let place = Repository::new();
    let state = place.root().join("state");
    let terminal = place
        .terminal()
        .variable("AGENTCOORD_STATE_DIR", state.to_str().unwrap());
    terminal
        .clone()
        .variable("AGENTCOORD_NAMESPACE", "n")
        .data(&["tasks", "add", "x"]);
    let terminal = terminal.variable("AGENTCOORD_NAMESPACE", "n");
    for part in ["", "namespaces", "namespaces/n"] {
        let part = state.join(part);
        let mode = |bits| std::fs::set_permissions(&part, std::os::unix::fs::PermissionsExt::from_mode(bits)).unwrap();
        let refused = |why: &str| {
            let said = terminal.run(&["tasks"]);
            assert!(
                said.exit == 5 && said.stderr.contains("other users"),
                "{why} {part:?}: {}",
                said.stderr
            );
        };
        let foreign = Foreign::new(&part);
        refused("owner of");
        drop(foreign);
        mode(0o777);
        refused("writers of");
        accepting(&terminal, &state).data(&["tasks"]);
        let foreign = Foreign::new(&part);
        accepting(&terminal, &state).data(&["tasks"]);
        drop(foreign);
        mode(0o700);
    }
    terminal.data(&["tasks"]);
}
