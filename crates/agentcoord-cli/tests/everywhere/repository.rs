//! A scratch repository, and helpers that run commands in it.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use agentcoord_system::machine::HOME;
use tempfile::TempDir;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_agentcoord");

/// A repository with one file, `src/a.rs`.
pub(crate) struct Repository {
    home: TempDir,
    pub(crate) root: PathBuf,
    takes_snapshots: bool,
}

impl Repository {
    pub(crate) fn new() -> Self {
        let home = tempfile::tempdir().unwrap();
        let repository = Self {
            root: home.path().join("my shop"),
            home,
            takes_snapshots: true,
        };
        repository.write(".git/HEAD", "ref: refs/heads/main\n");
        repository.write("src/a.rs", "fn a() {}\n");
        for dir in [".git/objects", ".git/refs"] {
            fs::create_dir(repository.root.join(dir)).unwrap();
        }

        repository
    }

    /// Keeps the hooks from warning that snapshots need git, which Wine doesn't have.
    pub(crate) fn without_snapshots(mut self) -> Self {
        self.takes_snapshots = false;
        self
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        let path = self.root.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.root.join(file)).unwrap()
    }

    /// Returns a command to run as a person. `..` is the home directory, and `PATH` includes it and `agentcoord`.
    pub(crate) fn program(&self, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new(program.as_ref());
        let is_setting = |name: &str| {
            ["AGENTCOORD_", "XDG_", "HOME"]
                .iter()
                .any(|prefix| name.starts_with(prefix))
        };
        for (name, _) in std::env::vars_os().filter(|(name, _)| is_setting(&name.to_string_lossy())) {
            command.env_remove(name);
        }
        if !self.takes_snapshots {
            command.env("AGENTCOORD_HOOKS_SNAPSHOTS", "off");
        }

        let mut path = vec![
            self.home.path().to_owned(),
            Path::new(PROGRAM).parent().unwrap().to_owned(),
        ];
        path.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap()));

        command
            .current_dir(&self.root)
            .env(HOME, self.home.path())
            .env("PATH", std::env::join_paths(path).unwrap());
        command
    }

    /// Returns an `agentcoord` command to run as an agent, or as a person if the name is empty.
    pub(crate) fn agent(&self, name: &str) -> Command {
        let mut command = self.program(PROGRAM);
        command.env("AGENTCOORD_AGENT", name);
        command
    }

    pub(crate) fn run(&self, name: &str, args: &[&str]) -> Output {
        self.agent(name).args(args).output().unwrap()
    }

    /// Runs a command that must succeed, and returns its stdout.
    pub(crate) fn run_ok(&self, name: &str, args: &[&str]) -> String {
        run_with_input(self.agent(name).args(args), "")
    }

    /// Returns a coding agent's recorded event, as if it had happened here.
    pub(crate) fn recorded_event(&self, name: &str) -> String {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../../compat/events")
            .join(name);
        let root = self.root.to_str().unwrap().replace('\\', r"\\");
        fs::read_to_string(path)
            .unwrap()
            .replace("/w/shop", &root)
            .replace(r"C:\\w\\shop", &root)
    }

    /// Passes a recorded event to its hook, and returns the response.
    pub(crate) fn send_event(&self, program: &str, name: &str) -> String {
        run_with_input(self.agent("").args(["hook", program]), &self.recorded_event(name))
    }
}

/// Runs a command that must succeed with `input` on stdin, and returns its stdout.
pub(crate) fn run_with_input(command: &mut Command, input: &str) -> String {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    // A hook whose command is missing exits without reading its input.
    if let Err(error) = child.stdin.take().unwrap().write_all(input.as_bytes()) {
        assert_eq!(error.kind(), std::io::ErrorKind::BrokenPipe);
    }

    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{:?}: {output:?}", command.get_args());

    String::from_utf8(output.stdout).unwrap()
}

#[track_caller]
pub(crate) fn assert_refused(response: &str) {
    assert!(
        response.contains(r#""permissionDecision":"deny""#) && response.contains("locked by bob"),
        "{response}"
    );
}
