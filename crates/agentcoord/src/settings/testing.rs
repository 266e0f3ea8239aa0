//! A scratch repository with its own home directory, for tests of settings.

use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_system::files::real;
use agentcoord_system::machine::HOME;
use agentcoord_util::environment::Environment;
use tempfile::TempDir;

use super::error::SettingsError;
use super::file::REPOSITORY_FILE;
use super::resolved::Settings;
use super::sources::Overrides;

pub(crate) struct Project {
    pub(crate) root: PathBuf,
    home: PathBuf,
    _scratch: TempDir,
}

impl Project {
    /// Creates a repository whose settings file contains `settings`.
    pub(crate) fn new(settings: &str) -> Self {
        let scratch = tempfile::tempdir().expect("a scratch directory");
        let dir = real(scratch.path()).expect("its real path");
        let project = Self {
            root: dir.join("shop"),
            home: dir.join("home"),
            _scratch: scratch,
        };

        project.write(".git/HEAD", "ref: refs/heads/main\n");
        project.write(".git/objects/info/packs", "");
        project.write(".git/refs/.keep", "");
        project.write(REPOSITORY_FILE, settings);
        project
    }

    pub(crate) fn write(&self, path: &str, contents: &str) {
        write_file(&self.root.join(path), contents);
    }

    pub(crate) fn write_user_file(&self, settings: &str) {
        write_file(&self.home.join(".config/agentcoord/config.toml"), settings);
    }

    pub(crate) fn environment(&self, variables: &[(&str, &str)]) -> Environment {
        let home = self.home.to_str().expect("a Unicode path");
        Environment::fixed(variables.iter().copied().chain([(HOME, home)]))
    }

    pub(crate) fn resolve(&self, variables: &[(&str, &str)]) -> Result<Settings, SettingsError> {
        Settings::resolve(&Overrides::in_dir(&self.root), &self.environment(variables))
    }

    /// Does what a person does with `agentcoord trust`.
    pub(crate) fn approve(&self) {
        let settings = self.resolve(&[]).expect("valid settings");
        settings
            .trust()
            .expect("something to approve")
            .approve()
            .expect("a stored approval");
    }
}

fn write_file(path: &Path, contents: &str) {
    fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
    fs::write(path, contents).expect("a file");
}
