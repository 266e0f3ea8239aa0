//! A temporary repository with a workspace of its own.

use std::cell::RefCell;
use std::fs;
use std::sync::Arc;

use agentcoord::core::lock::LockPath;
use agentcoord::settings::{Overrides, Settings};
use agentcoord_caller::{Invocation, NoticeLog};
use agentcoord_git::{Checkout, RepoPath};
use agentcoord_system::files;
use agentcoord_system::machine::HOME;
use agentcoord_testkit::git::{TestRepository, USER_SETTINGS};
use agentcoord_util::environment::Environment;

use crate::{Choice, CommitError, Notice, Reporter, Selection};

/// A repository on `main`, whose only commit has the files `a` and `b`, each containing "old".
pub(super) struct Repository {
    pub(super) checkout: Checkout,
    inner: TestRepository,
    notices: RefCell<Vec<String>>,
}

impl Repository {
    pub(super) fn new() -> Self {
        let inner = TestRepository::init();
        inner.write("a", "old\n");
        inner.write("b", "old\n");
        inner.commit("Start");

        // The code under test runs git with the real user's configuration, which local settings override.
        let hooks_dir = inner.root().join(".git/hooks").display().to_string();
        let overrides = [
            ("commit.gpgSign", "false"),
            ("core.autocrlf", "false"),
            ("core.hooksPath", &hooks_dir),
        ];
        for (key, value) in USER_SETTINGS.iter().chain(&overrides) {
            inner.git(&["config", key, value]);
        }

        Self {
            checkout: Checkout::discover(&inner.root()).expect("a checkout"),
            inner,
            notices: RefCell::default(),
        }
    }

    pub(super) fn git(&self, args: &[&str]) -> String {
        self.inner.git(args).trim_end().to_owned()
    }

    pub(super) fn status(&self) -> Vec<String> {
        self.git(&["status", "--porcelain"])
            .lines()
            .map(str::to_owned)
            .collect()
    }

    pub(super) fn write(&self, file: &str, line: &str) {
        self.inner.write(file, &format!("{line}\n"));
    }

    pub(super) fn read(&self, file: &str) -> String {
        let text = fs::read_to_string(self.checkout.root.join(file)).expect("a readable file");
        text.trim_end().to_owned()
    }

    pub(super) fn install_pre_commit_hook(&self, script: &str) {
        let hooks_dir = self.checkout.git.hooks_dir().expect("a repository");
        let hook = hooks_dir.join("pre-commit");
        fs::create_dir_all(&hooks_dir).expect("a directory for hooks");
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
            (HOME, self.inner.home().display().to_string()),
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
