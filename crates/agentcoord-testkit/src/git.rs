//! Temporary git repositories, which don't depend on the user's git configuration.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use agentcoord_system::files;
use tempfile::TempDir;

/// The settings of the user that tests commit as.
pub const USER_SETTINGS: [(&str, &str); 4] = [
    ("user.name", "t"),
    ("user.email", "t@example.invalid"),
    ("init.defaultBranch", "main"),
    ("maintenance.auto", "false"),
];

/// Runs git in `dir` with [`USER_SETTINGS`], asserts that it succeeds, and returns its output.
#[track_caller]
pub fn git(dir: &Path, args: &[&str]) -> String {
    let mut command = Command::new("git");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"GIT_")) {
        command.env_remove(name);
    }
    command.envs([("GIT_CONFIG_GLOBAL", "/dev/null"), ("GIT_CONFIG_NOSYSTEM", "1")]);
    // Git reads the user's ignore and attributes files even without a configuration.
    command.args(["-c", "core.excludesFile=", "-c", "core.attributesFile="]);
    for (key, value) in USER_SETTINGS {
        command.arg("-c").arg(format!("{key}={value}"));
    }

    let output = command.args(args).current_dir(dir).output().expect("git starts");
    assert!(output.status.success(), "git {args:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// A repository on `main` in a directory called `repo`, with a home directory next to it. Both are deleted on drop.
#[derive(Debug)]
pub struct TestRepository {
    parent: PathBuf,
    _dir: TempDir,
}

impl TestRepository {
    /// Runs `git init`, and writes [`USER_SETTINGS`] to `.gitconfig` in the home directory.
    pub fn init() -> Self {
        let repository = Self::create_dirs();
        git(&repository.parent, &["init", "repo"]);

        let sections = USER_SETTINGS.map(|(key, value)| format!("[{} = {value}\n", key.replace('.', "]\n")));
        repository.write("../home/.gitconfig", &sections.concat());
        repository
    }

    /// Creates the least that git accepts as a repository, without starting a process. Git has no identity in it.
    pub fn stub() -> Self {
        let repository = Self::create_dirs();
        repository.neighbour("repo");
        repository
    }

    fn create_dirs() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let parent = files::real(dir.path()).expect("a real path");
        fs::create_dir(parent.join("home")).expect("a home directory");
        Self { parent, _dir: dir }
    }

    /// Creates a stub repository next to this one, and returns its root.
    pub fn neighbour(&self, name: &str) -> PathBuf {
        let root = self.parent.join(name);
        for dir in [".git/objects", ".git/refs"] {
            fs::create_dir_all(root.join(dir)).expect("a git directory");
        }
        fs::write(root.join(".git/HEAD"), "ref: refs/heads/main\n").expect("a writable HEAD");
        root
    }

    /// Returns the root of the checkout, with symbolic links resolved.
    pub fn root(&self) -> PathBuf {
        self.parent.join("repo")
    }

    /// Returns the directory to use as `HOME` for the programs under test.
    pub fn home(&self) -> PathBuf {
        self.parent.join("home")
    }

    /// Runs [`git`] in the root.
    #[track_caller]
    pub fn git(&self, args: &[&str]) -> String {
        git(&self.root(), args)
    }

    /// Writes a file relative to the root, creating its directory.
    pub fn write(&self, file: &str, text: &str) {
        let path = self.root().join(file);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory for the file");
        fs::write(path, text).expect("a writable file");
    }

    /// Commits all changes, even if there are none.
    #[track_caller]
    pub fn commit(&self, message: &str) {
        self.git(&["add", "--all"]);
        self.git(&["commit", "--allow-empty", "--message", message]);
    }
}
