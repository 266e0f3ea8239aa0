//! Another user's files aren't used, unless git's `safe.directory` lists them.

use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use crate::terminal::{Repository, Terminal, hook};

const OTHER_UID: u32 = 65_534;

/// A path that belongs to another user until the test ends.
struct ForeignPath {
    path: PathBuf,
    original_uid: u32,
}

impl ForeignPath {
    fn new(path: &Path) -> Self {
        let original_uid = path.symlink_metadata().unwrap().uid();
        set_owner(path, OTHER_UID);
        Self {
            path: path.to_owned(),
            original_uid,
        }
    }
}

impl Drop for ForeignPath {
    fn drop(&mut self) {
        set_owner(&self.path, self.original_uid);
    }
}

/// Changes the owner, which only root can do.
fn set_owner(path: &Path, uid: u32) {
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

/// Returns a terminal whose git config lists `path` as a `safe.directory`.
fn with_safe_directory(terminal: &Terminal, path: &Path) -> Terminal {
    let terminal = terminal
        .clone()
        .variable("GIT_CONFIG_COUNT", "1")
        .variable("GIT_CONFIG_KEY_0", "safe.directory");
    terminal.variable("GIT_CONFIG_VALUE_0", path.to_str().unwrap())
}

#[test]
fn another_users_repository_is_refused_unless_git_considers_it_safe() {
    let repository = Repository::new();
    let shared = repository.neighbour("shared");
    std::fs::create_dir(shared.join("mine")).unwrap();
    let terminal = repository.terminal().directory(shared.join("mine"));

    for path in [shared.clone(), shared.join(".git")] {
        let _foreign = ForeignPath::new(&path);
        let output = terminal.run(&["tasks", "add", "secret"]);
        assert!(
            output.exit == 5 && output.stderr.contains("safe.directory"),
            "{} {}",
            output.exit,
            output.stderr
        );

        let with_state_dir = terminal.clone().flag("--state-dir").flag("state").run(&["tasks"]);
        assert_eq!(with_state_dir.exit, 5, "it isn't used to resolve lock paths either");
        assert!(!shared.join(".git/agentcoord").exists());
    }

    let _foreign = ForeignPath::new(&shared);
    let above = with_safe_directory(&terminal, &repository.root().with_file_name("")).run(&["tasks"]);
    assert_eq!(above.exit, 5, "a directory above it is not the repository");

    with_safe_directory(&terminal, &shared).data(&["tasks", "add", "shared"]);
    assert!(shared.join(".git/agentcoord").is_dir());
}

#[test]
fn sudo_accepts_its_callers_repository_and_leaves_it_usable() {
    let repository = Repository::new();
    let _foreign = [repository.root(), repository.root().join(".git")].map(|path| ForeignPath::new(&path));

    // Run as root, with `SUDO_UID` set as if the other user had called sudo.
    let is_root = rustix::process::geteuid().is_root();
    let mut command = repository.terminal().program(if is_root { "env" } else { "sudo" });
    command.args(if is_root { &[][..] } else { &["-n", "env"] });
    command.args([
        &format!("SUDO_UID={OTHER_UID}"),
        env!("CARGO_BIN_EXE_agentcoord"),
        "--backend=sqlite",
        "tasks",
        "add",
        "x",
    ]);

    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let state = repository.root().join(".git/agentcoord");
    let others = Command::new("find")
        .arg(&state)
        .args(["!", "-uid", &OTHER_UID.to_string()])
        .output()
        .unwrap();
    assert!(
        state.is_dir() && others.stdout.is_empty(),
        "the caller cannot use these: {others:?}"
    );

    if !is_root {
        // Only root can delete another user's files.
        let removed = Command::new("sudo").args(["-n", "rm", "-r"]).arg(&state).status();
        assert!(removed.unwrap().success());
    }
}

#[test]
fn agent_is_warned_at_startup_that_another_users_repository_is_unprotected() {
    let repository = Repository::new();
    let _foreign = ForeignPath::new(&repository.root());
    let fire = |event: &str| {
        let event = json!({"hook_event_name": event, "session_id": "one", "cwd": repository.root(), "tool_name": "Edit",
            "tool_input": {"file_path": "src/a.rs"}});
        hook(
            &repository.terminal(),
            &["hook", "claude-code"],
            event.to_string().as_bytes(),
        )
        .stdout
    };

    let response = fire("SessionStart");
    assert!(
        response.contains("isn't protecting your edits") && response.contains("safe.directory"),
        "{response}"
    );
    assert_eq!(fire("PreToolUse"), "", "the warning is shown once");
}

#[test]
fn state_directory_owned_or_writable_by_others_is_refused() {
    let repository = Repository::new();
    let state = repository.root().join("state");
    let terminal = repository
        .terminal()
        .variable("AGENTCOORD_STATE_DIR", state.to_str().unwrap());
    terminal
        .clone()
        .variable("AGENTCOORD_NAMESPACE", "n")
        .data(&["tasks", "add", "x"]);
    let terminal = terminal.variable("AGENTCOORD_NAMESPACE", "n");

    for path in ["", "namespaces", "namespaces/n"] {
        let path = state.join(path);
        let set_mode =
            |bits| std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(bits)).unwrap();
        let assert_refused = |case: &str| {
            let output = terminal.run(&["tasks"]);
            assert!(
                output.exit == 5 && output.stderr.contains("other users"),
                "{case} {path:?}: {}",
                output.stderr
            );
        };

        let foreign = ForeignPath::new(&path);
        assert_refused("owner of");

        drop(foreign);

        set_mode(0o777);
        assert_refused("writers of");

        with_safe_directory(&terminal, &state).data(&["tasks"]);
        let foreign = ForeignPath::new(&path);
        with_safe_directory(&terminal, &state).data(&["tasks"]);
        drop(foreign);
        set_mode(0o700);
    }

    terminal.data(&["tasks"]);
}
