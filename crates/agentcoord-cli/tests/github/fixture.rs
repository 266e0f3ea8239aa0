//! A clone of `ann/shop` on the mock GitHub, which tests drive with shell scripts.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::server::{HOST, PullRequest, Server};

/// Shell functions that every script can use. `$TOP` holds the checkouts and the server's repositories.
const PRELUDE: &str = r#"
set -e
# append FILE LINE: add a line to a file and commit it, with the line as the message.
append() { echo "$2" >> "$1"; git add "$1"; git commit --quiet --message "$2"; }
# branch NAME [START]: create a branch with a worktree in $TOP/NAME, and go there.
branch() { git worktree add --quiet -b "$1" "$TOP/$1" "${2:-main}"; cd "$TOP/$1"; }
# program FILE LINE...: write an executable script.
program() { file=$1; shift; printf '%s\n' '#!/bin/sh' "$@" > "$file"; chmod +x "$file"; }
# push_as_colleague BRANCH: push a commit that adds the file `theirs` to main, from another clone.
push_as_colleague() (
    git clone --quiet "git@$GH_HOST:ann/shop.git" "$TOP/colleague"
    cd "$TOP/colleague"
    append theirs theirs
    git push --quiet origin "HEAD:refs/heads/$1"
)
land() { agentcoord land --wait 2m "$@"; }
# enqueue ARG...: join the queue without waiting.
enqueue() { code=0; agentcoord land --wait 0s "$@" || code=$?; [ $code = 6 ]; }
# pause_landing ARG...: start a landing, and return while its check waits for resume_landing.
pause_landing() {
    mkfifo "$TOP/arrived" "$TOP/release"
    exec 8<> "$TOP/arrived" 9<> "$TOP/release"
    touch "$TOP/pause"
    (trap 'echo >&8' EXIT; land "$@") &
    paused=$!
    trap 'echo >&9' EXIT
    read line <&8
}
resume_landing() { echo >&9; wait $paused; }
"#;

const SETUP: &str = r#"
mkdir home bin
git config --global user.name Ann
git config --global user.email ann@example.invalid
git config --global init.defaultBranch main
git config --global maintenance.auto false

# This ssh resolves every alias to the mock, and runs git's command locally.
program bin/ssh '[ "$1" != -G ] || { echo "hostname $GH_HOST"; exit; }' \
    'for command; do :; done; cd "$TOP" && exec sh -c "$command"'
program bin/record-check 'echo $(ls) >> "$TOP/checks"' \
    'if rm "$TOP/pause" 2> /dev/null; then echo > "$TOP/arrived"; read line < "$TOP/release"; fi'

git init --quiet repo
cd repo
append log start
git clone --quiet --bare . ../ann/shop.git
git remote add origin "git@$GH_HOST:ann/shop.git"
git fetch --quiet
program .git/hooks/pre-push 'echo >> "$TOP/pushes"'
touch "$TOP/checks" "$TOP/pushes"
"#;

/// A repository with main checked out in `repo`. Its first commit, `start`, has the file `log`.
pub(crate) struct Project {
    pub(crate) github: Server,
    top: PathBuf,
    _directory: TempDir,
}

impl Project {
    /// Creates a project, and runs `script` in `repo`.
    pub(crate) fn new(script: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();

        let project = Self {
            github: Server::start(&top),
            top,
            _directory: directory,
        };
        project.sh(".", &format!("{SETUP}{script}"));
        project
    }

    /// Runs a script, asserts its exit code, and returns everything that it printed.
    #[track_caller]
    pub(crate) fn expect(&self, dir: &str, exit: i32, script: &str) -> String {
        let output = self
            .create_shell(dir)
            .arg(format!("exec 2>&1{PRELUDE}{script}"))
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout).trim_end().to_owned();

        let unexpected = self.github.state().unexpected.clone();
        assert!(unexpected.is_empty(), "unexpected requests: {unexpected:#?}\n{text}");
        assert_eq!(output.status.code(), Some(exit), "{text}");
        text
    }

    /// Runs a script that must succeed.
    #[track_caller]
    pub(crate) fn sh(&self, dir: &str, script: &str) -> String {
        self.expect(dir, 0, script)
    }

    /// Runs a script in the server's copy of `ann/shop`, and joins the lines that it prints with spaces.
    #[track_caller]
    pub(crate) fn on_server(&self, script: &str) -> String {
        self.sh("ann/shop.git", script).replace('\n', " ")
    }

    /// Asserts which files the server's main has, and that the local main is at the same commit.
    #[track_caller]
    pub(crate) fn assert_main_has(&self, files: &str) {
        assert_eq!(self.on_server("git ls-tree --name-only main"), files);
        assert_eq!(
            self.on_server("git rev-parse main"),
            self.sh("repo", "git rev-parse main")
        );
    }

    /// Adds a pull request that was open before the landing.
    pub(crate) fn open_pull_request(&self, head: &str, base: &str, is_from_fork: bool) {
        self.github.state().pull_requests.push(PullRequest {
            repository: "ann/shop".to_owned(),
            head: head.to_owned(),
            base: base.to_owned(),
            is_from_fork,
            ..PullRequest::default()
        });
    }

    /// Describes each pull request, oldest first.
    pub(crate) fn list_pull_requests(&self) -> Vec<String> {
        let describe = |request: &PullRequest| {
            let state = request.state().to_lowercase();
            format!("{} into {}: {state}", request.head, request.base)
        };
        self.github.state().pull_requests.iter().map(describe).collect()
    }

    /// Returns the files that each run of the check saw.
    pub(crate) fn list_checks(&self) -> Vec<String> {
        std::fs::read_to_string(self.top.join("checks"))
            .unwrap()
            .lines()
            .map(str::to_owned)
            .collect()
    }

    pub(crate) fn count_pushes(&self) -> usize {
        std::fs::read_to_string(self.top.join("pushes"))
            .unwrap()
            .lines()
            .count()
    }

    fn create_shell(&self, dir: &str) -> Command {
        let bin = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();
        let path = format!(
            "{}/bin:{}:{}",
            self.top.display(),
            bin.display(),
            std::env::var("PATH").unwrap()
        );
        let proxy = format!("http://{}", self.github.address);

        let mut shell = Command::new("sh");
        shell
            .arg("-c")
            .current_dir(self.top.join(dir))
            .stdin(Stdio::null())
            .env_clear();
        shell
            .env("TOP", &self.top)
            .env("HOME", self.top.join("home"))
            .env("PATH", path);
        shell.envs([
            ("AGENTCOORD_AGENT", "amber"),
            ("AGENTCOORD_BACKEND", "sqlite"),
            ("AGENTCOORD_CHECK", "record-check"),
            ("GIT_CONFIG_NOSYSTEM", "1"),
            ("GH_HOST", HOST),
            ("GH_TOKEN", "mock"),
            ("GH_NO_UPDATE_NOTIFIER", "1"),
            ("GH_TELEMETRY", "false"),
            ("DO_NOT_TRACK", "1"),
            // Should `gh` try another host anyway, the mock gets the request and the test fails.
            ("HTTP_PROXY", &proxy),
            ("HTTPS_PROXY", &proxy),
        ]);
        shell
    }
}
