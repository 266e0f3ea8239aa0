//! A git repository that tests drive with shell scripts, and a gate that pauses a check.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};

use agentcoord_testkit::TEST_TIMEOUT;

use super::terminal::{Repository, Running, Said, Terminal, named_pipe};

/// Shell functions that every script can use. `$TOP` is the directory that holds `repo` and the other checkouts.
const PRELUDE: &str = r#"
set -e
# save MESSAGE: commit everything.
save() { git add --all; git commit --quiet --message "$1"; }
# put FILE LINE...: write a file, creating its directory.
put() { file=$1; shift; mkdir -p "$(dirname "$file")"; printf '%s\n' "$@" > "$file"; }
# change FILE LINE...: write a file and commit it, with its name as the message.
change() { put "$@"; save "$1"; }
# program FILE LINE: write an executable script.
program() { put "$1" '#!/bin/sh' "$2"; chmod +x "$1"; }
# hook NAME LINE: install a git hook.
hook() { program "$TOP/repo/.git/hooks/$1" "$2"; }
# branch NAME [START]: create a branch with a worktree in $TOP/NAME.
branch() { git worktree add --quiet -b "$1" "$TOP/$1" "${2:-main}"; }
# settings LINE...: write the user's own settings file.
settings() { put "$HOME/.config/agentcoord/config.toml" "$@"; }
# add_origin: publish the repository as $TOP/server.
add_origin() { git clone --quiet --bare . "$TOP/server"; git remote add origin "$TOP/server"; git fetch --quiet; }
# add_submodule LINE: create $TOP/lib with that line in lib.sh, and commit it as the submodule `lib`.
add_submodule() {
    git init --quiet "$TOP/lib"
    (cd "$TOP/lib"; change lib.sh "$1")
    git submodule --quiet add "$TOP/lib" lib
    save lib
}
# sign_commits [PASSPHRASE]: sign all commits from now on, with a new SSH key.
sign_commits() {
    ssh-keygen -q -t ed25519 -N "$1" -f "$TOP/key"
    git config gpg.format ssh
    git config user.signingKey "$TOP/key"
    git config commit.gpgSign true
}
land() { agentcoord land --wait "$PATIENCE" "$@"; }
"#;

/// A repository with main checked out in `repo`. Its first commit, `start`, has the file `f`.
pub(crate) struct Project {
    repository: Repository,
    terminal: Terminal,
}

impl Project {
    /// Creates a project whose check always passes, and runs `script` in `repo`.
    pub(crate) fn new(script: &str) -> Self {
        Self::without_check(script).with_check("true")
    }

    /// Like `new`, but leaves the check to the settings files.
    pub(crate) fn without_check(script: &str) -> Self {
        let repository = Repository::init();
        let root = repository.root();
        let top = root.parent().unwrap();
        let terminal = repository
            .terminal()
            .with_binary_on_path()
            .variable("GIT_CONFIG_NOSYSTEM", "1")
            .variable("TOP", top.to_str().unwrap())
            .variable("PATIENCE", &format!("{}s", TEST_TIMEOUT.as_secs()));

        let project = Self { repository, terminal };
        let setup = "git config --global protocol.file.allow always; put f old; save start";
        project.sh("repo", &format!("{setup}\n{script}"));
        project
    }

    pub(crate) fn with_check(self, check: &str) -> Self {
        self.with_variable("AGENTCOORD_CHECK", check)
    }

    pub(crate) fn with_variable(mut self, name: &str, value: &str) -> Self {
        self.terminal = self.terminal.variable(name, value);
        self
    }

    /// Resolves a path relative to `$TOP`.
    pub(crate) fn path(&self, path: &str) -> PathBuf {
        self.repository.root().parent().unwrap().join(path)
    }

    /// Returns a person's terminal in `dir`.
    pub(crate) fn person(&self, dir: &str) -> Terminal {
        self.terminal.clone().directory(self.path(dir))
    }

    /// Returns the terminal of the agent that works in `dir` and is named after it.
    pub(crate) fn agent(&self, dir: &str) -> Terminal {
        self.person(dir).agent(dir.rsplit('/').next().unwrap())
    }

    /// Starts a script as the agent in `dir`.
    pub(crate) fn start(&self, dir: &str, script: &str) -> Running {
        Running::spawn(
            self.agent(dir)
                .program("sh")
                .args(["-c", &format!("{PRELUDE}{script}")]),
        )
    }

    /// Runs a script and asserts its exit code.
    #[track_caller]
    pub(crate) fn expect(&self, dir: &str, exit: i32, script: &str) -> Output {
        expect_exit(self.start(dir, script), exit)
    }

    /// Runs a script that must succeed, and returns its output without the final newline.
    #[track_caller]
    pub(crate) fn sh(&self, dir: &str, script: &str) -> String {
        self.expect(dir, 0, script).stdout.trim_end_matches('\n').to_owned()
    }

    /// Runs `land` and asserts its exit code.
    #[track_caller]
    pub(crate) fn land(&self, dir: &str, exit: i32) -> Output {
        self.expect(dir, exit, "land")
    }

    /// Approves the settings in `dir`, as a person.
    #[track_caller]
    pub(crate) fn trust(&self, dir: &str) {
        self.person(dir).typing("y", &["trust"]).expect_success();
    }

    /// Returns a file as it is on main.
    #[track_caller]
    pub(crate) fn show(&self, file: &str) -> String {
        self.sh("repo", &format!("git cat-file blob main:{file}"))
    }

    /// Returns the subjects of main's commits, oldest first and separated by commas.
    pub(crate) fn log(&self) -> String {
        self.sh(
            "repo",
            "git log --no-show-signature --first-parent --reverse --format=%s main",
        )
        .replace('\n', ", ")
    }

    /// Returns the files on main, separated by spaces.
    pub(crate) fn files(&self) -> String {
        self.sh("repo", "git ls-tree -r --name-only main").replace('\n', " ")
    }

    /// Counts the lines of a file in `$TOP`, to which a command appends each time it runs.
    pub(crate) fn count_lines(&self, file: &str) -> usize {
        std::fs::read_to_string(self.path(file))
            .unwrap_or_default()
            .lines()
            .count()
    }
}

/// Waits for a script and asserts its exit code.
#[track_caller]
pub(crate) fn expect_exit(script: Running, exit: i32) -> Output {
    let output = Output(script.finish());
    assert_eq!(output.exit, exit, "{}", output.text());
    output
}

/// What a script printed.
pub(crate) struct Output(pub(crate) Said);

impl Deref for Output {
    type Target = Said;

    fn deref(&self) -> &Said {
        &self.0
    }
}

impl Output {
    #[track_caller]
    pub(crate) fn assert_mentions(&self, names: &[&str]) {
        let text = self.text();
        for name in names {
            assert!(text.contains(name), "`{name}` is missing from:\n{text}");
        }
    }

    /// Returns the suggested command that starts with these words.
    #[track_caller]
    pub(crate) fn find_command(&self, start: &str) -> &str {
        let mut lines = self.stderr.lines().chain(self.stdout.lines());
        let found = lines.find_map(|line| Some(&line[line.find(&format!("  {start}"))? + 2..]));
        found.unwrap_or_else(|| panic!("`{start}` isn't suggested in:\n{}", self.text()))
    }

    /// Returns the files of a conflict that `land --json` reported, sorted.
    #[track_caller]
    pub(crate) fn conflicts(&self) -> Vec<String> {
        let data = self.data();
        assert_eq!(data["state"], "conflict");

        let files = data["files"].as_array().unwrap();
        let mut paths: Vec<_> = files
            .iter()
            .map(|file| file["path"].as_str().unwrap().to_owned())
            .collect();
        paths.sort();
        paths
    }
}

/// Pauses the first process that runs `sh $TOP/gate`, until the gate is opened or dropped. Later ones pass through.
pub(crate) struct Gate {
    release: File,
    arrivals: Receiver<()>,
}

impl Gate {
    /// The command that waits at the gate.
    pub(crate) const WAIT: &str = r#"sh "$TOP/gate""#;

    pub(crate) fn new(project: &Project) -> Self {
        let script = r#"mkdir "$0.used" 2> /dev/null || exit 0
            exec 8< "$0.release" 9> "$0.arrived"; echo >&9; read line <&8"#;
        std::fs::write(project.path("gate"), script).unwrap();

        let release = project.path("gate.release");
        let arrived = project.path("gate.arrived");
        named_pipe(&release);
        named_pipe(&arrived);

        // The channel disconnects when the waiting process exits, because that closes the pipe.
        let (sender, arrivals) = mpsc::channel();
        std::thread::spawn(move || {
            BufReader::new(File::open(arrived).unwrap())
                .lines()
                .map_while(Result::ok)
                .try_for_each(|_| sender.send(()))
        });

        // Opening a pipe for both reading and writing doesn't block.
        Self {
            release: File::options().read(true).write(true).open(release).unwrap(),
            arrivals,
        }
    }

    #[track_caller]
    pub(crate) fn wait_for_arrival(&self) {
        self.arrivals
            .recv_timeout(TEST_TIMEOUT)
            .expect("nothing reached the gate");
    }

    /// Waits until the process that arrived is gone.
    #[track_caller]
    pub(crate) fn wait_for_exit(&self) {
        assert_eq!(
            self.arrivals.recv_timeout(TEST_TIMEOUT),
            Err(RecvTimeoutError::Disconnected),
            "it's still running"
        );
    }

    pub(crate) fn open(&self) {
        (&self.release).write_all(b"\n").unwrap();
    }
}
