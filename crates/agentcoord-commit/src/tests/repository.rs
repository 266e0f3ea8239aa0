//! A temporary repository with a workspace of its own.

use std::cell::RefCell;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use agentcoord::core::lock::LockPath;
use agentcoord::settings::{Overrides, Settings};
use agentcoord_caller::{Invocation, NoticeLog};
use agentcoord_git::{Checkout, Git, RepoPath};
use agentcoord_system::files;
use agentcoord_system::machine::HOME;
use agentcoord_util::environment::Environment;
use tempfile::TempDir;

use crate::{Choice, CommitError, Notice, Reporter, Selection};

/// A repository on `main`, whose only commit has the files `a` and `b`, each containing "old".
pub(super) struct Repository {
    pub(super) checkout: Checkout,
    home: PathBuf,
    notices: RefCell<Vec<String>>,
    _dir: TempDir,
}

impl Repository {
    pub(super) fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let base = files::real(dir.path()).expect("a real path");
        let root = base.join("shop");
        let hooks_dir = root.join(".git/hooks");

        let init = Git::at(&base).command(["init", "--quiet", "--initial-branch=main", "--template=", "shop"]);
        init.run().expect("git creates a repository");
        for (name, value) in [
            ("user.name", "Ada"),
            ("user.email", "ada@example.invalid"),
            ("commit.gpgSign", "false"),
            ("core.autocrlf", "false"),
            ("core.hooksPath", &hooks_dir.to_string_lossy()),
        ] {
            Git::at(&root)
                .command(["config", name, value])
                .run()
                .expect("git stores a setting");
        }

        let repository = Self {
            checkout: Checkout::discover(&root).expect("a checkout"),
            home: base.join("home"),
            notices: RefCell::default(),
            _dir: dir,
        };
        repository.write("a", "old");
        repository.write("b", "old");
        repository.git(&["add", "."]);
        repository.git(&["commit", "--message=Start"]);
        repository
    }

    pub(super) fn git(&self, args: &[&str]) -> String {
        self.checkout
            .git
            .command(args.iter().copied())
            .text()
            .expect("git succeeds")
    }

    pub(super) fn status(&self) -> Vec<String> {
        self.git(&["status", "--porcelain"])
            .lines()
            .map(str::to_owned)
            .collect()
    }

    pub(super) fn write(&self, file: &str, line: &str) {
        fs::write(self.checkout.root.join(file), format!("{line}\n")).expect("a writable file");
    }

    pub(super) fn read(&self, file: &str) -> String {
        let text = fs::read_to_string(self.checkout.root.join(file)).expect("a readable file");
        text.trim_end().to_owned()
    }

    pub(super) fn install_pre_commit_hook(&self, script: &str) {
        let hook = self.checkout.hooks_dir.join("pre-commit");
        fs::create_dir_all(&self.checkout.hooks_dir).expect("a directory for hooks");
        fs::write(&hook, format!("#!/bin/sh\n{script}\n")).expect("a writable hook");

        if let Some(executable) = files::permissions(0o755) {
            fs::set_permissions(&hook, executable).expect("an executable hook");
        }
    }

    pub(super) async fn select(&self, paths: &[&str]) -> Result<Selection, CommitError> {
        let choice = Choice {
            only: paths.iter().map(RepoPath::new).collect(),
            ..Choice::default()
        };
        Selection::new(self.checkout.clone(), &self.invocation("finch"), None, &choice).await
    }

    pub(super) fn settings(&self) -> Settings {
        self.settings_for("finch")
    }

    pub(super) fn invocation(&self, agent: &str) -> Invocation {
        Invocation::new(self.settings_for(agent), Arc::new(NoticeLog::default()))
    }

    pub(super) fn notices(&self) -> Vec<String> {
        self.notices.borrow().clone()
    }

    fn settings_for(&self, agent: &str) -> Settings {
        let environment = Environment::fixed([
            (HOME, self.home.display().to_string()),
            ("PATH", Environment::process().variable("PATH").unwrap_or_default()),
            ("AGENTCOORD_AGENT", agent.to_owned()),
            ("AGENTCOORD_BACKEND", "sqlite".to_owned()),
        ]);
        Settings::resolve(&Overrides::in_dir(&self.checkout.root), &environment).expect("valid settings")
    }
}

impl Reporter for Repository {
    fn report(&self, notice: &Notice) {
        self.notices.borrow_mut().push(notice.to_string());
    }
}

pub(super) fn lock_paths(paths: &[&str]) -> Vec<LockPath> {
    paths
        .iter()
        .map(|path| LockPath::parse(path).expect("a valid path"))
        .collect()
}
