//! The sources of settings, in order of precedence.

use std::path::{Path, PathBuf};

use agentcoord_util::environment::Environment;

use super::adopted_redis::GENERIC_REDIS_VARIABLE;
use super::error::SettingsError;
use super::file::SettingsFile;
use super::keys::{APPROVERS, COLOR, HOOKS_PROMPTS, Key, REDIS_URL, REVOKED_APPROVERS, Scope};
use super::setting::{Origin, Setting};
use super::trust::Trust;
use crate::paths::workspace::Workspace;

/// Values that a caller gives explicitly. They take precedence over variables and files.
#[derive(Clone, Debug)]
pub struct Overrides {
    pub(super) directory: PathBuf,
    ignores_files: bool,
    is_for_hooks: bool,
    values: Vec<Setting>,
}

impl Overrides {
    /// Asks for the settings that apply in `directory`.
    pub fn in_dir(directory: impl Into<PathBuf>) -> Self {
        Self {
            directory: directory.into(),
            ignores_files: false,
            is_for_hooks: false,
            values: Vec::new(),
        }
    }

    /// Overrides a setting, unless `value` is `None`. Errors name `argument` as the source.
    #[must_use]
    pub fn with(mut self, key: Key, value: Option<String>, argument: &'static str) -> Self {
        if value.is_some() {
            self.values.push(Setting::new(key, value, Origin::Argument(argument)));
        }
        self
    }

    /// Asks for the settings of a hook, which has to keep guarding files while others are waiting for approval. Those are
    /// ignored, unless they select the workspace.
    #[must_use]
    pub fn for_hooks(mut self) -> Self {
        self.is_for_hooks = true;
        self
    }

    /// Leaves a setting unset whatever the other sources say, for a caller that applies its own value.
    #[must_use]
    pub(crate) fn without(mut self, key: Key) -> Self {
        self.values.push(Setting::new(key, None, Origin::Argument(key.name)));
        self
    }

    /// Leaves both settings files unread.
    #[must_use]
    pub(crate) fn without_files(mut self) -> Self {
        self.ignores_files = true;
        self
    }
}

/// Everything that can set a value.
pub(super) struct Sources<'a> {
    overrides: &'a Overrides,
    environment: &'a Environment,
    repository_file: Option<SettingsFile>,
    pub(super) user_file: Option<SettingsFile>,
    pub(super) trust: Option<Trust>,
}

impl<'a> Sources<'a> {
    pub(super) fn read(
        overrides: &'a Overrides,
        environment: &'a Environment,
        cwd: &Path,
        workspace: &Workspace,
    ) -> Result<Self, SettingsError> {
        let (repository_file, user_file) = if overrides.ignores_files {
            (None, None)
        } else {
            (
                SettingsFile::read_repository_file(cwd, &workspace.root, environment)?,
                SettingsFile::read_user_file(environment)?,
            )
        };
        let trust = repository_file
            .as_ref()
            .and_then(|file| Trust::load(file, workspace, environment));

        Ok(Self {
            overrides,
            environment,
            repository_file,
            user_file,
            trust,
        })
    }

    /// Leaves out an invalid file. This doesn't look up approvals, so it's only for settings that need none.
    pub(super) fn read_usable(overrides: &'a Overrides, environment: &'a Environment, root: &Path) -> Self {
        let repository_file = SettingsFile::read_repository_file(&overrides.directory, root, environment);
        Self {
            overrides,
            environment,
            repository_file: repository_file.unwrap_or_default(),
            user_file: SettingsFile::read_user_file(environment).unwrap_or_default(),
            trust: None,
        }
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &SettingsFile> {
        self.repository_file.iter().chain(&self.user_file)
    }

    /// Takes a setting from the first source that has it, and validates it.
    pub(super) fn resolve(&self, key: Key) -> Result<Setting, SettingsError> {
        let setting = self
            .find_override(key)
            .or_else(|| self.find_in_environment(key))
            .or_else(|| {
                self.find_in_repository_file(key)
                    .filter(|setting| !self.is_ignored(setting))
            })
            .or_else(|| self.find_in_user_file(key));

        match setting {
            // Without its list of approvers, a permission prompt would accept anyone's vote.
            Some(setting) if !(key == HOOKS_PROMPTS && self.ignores_approvers()) => validate(setting),
            _ => Ok(Setting::new(key, None, Origin::Default)),
        }
    }

    fn is_ignored(&self, setting: &Setting) -> bool {
        self.overrides.is_for_hooks && !setting.is_approved && !setting.key.selects_workspace()
    }

    fn ignores_approvers(&self) -> bool {
        [APPROVERS, REVOKED_APPROVERS]
            .into_iter()
            .filter_map(|key| self.find_in_repository_file(key))
            .any(|setting| self.is_ignored(&setting))
    }

    fn find_override(&self, key: Key) -> Option<Setting> {
        self.overrides.values.iter().find(|setting| setting.key == key).cloned()
    }

    fn find_in_environment(&self, key: Key) -> Option<Setting> {
        let setting = |value, name: &str| Setting::new(key, Some(value), Origin::Environment(name.to_owned()));

        let name = key.variable()?;
        if let Some(value) = self.environment.variable(&name)
            && !(key.is_command() && value.trim().is_empty())
        {
            return Some(setting(value, &name));
        }

        // These conventional variables are shared with other programs.
        match key {
            REDIS_URL => self
                .environment
                .variable(GENERIC_REDIS_VARIABLE)
                .map(|url| setting(url, GENERIC_REDIS_VARIABLE)),
            COLOR => self
                .environment
                .variable("NO_COLOR")
                .map(|_| setting("never".to_owned(), "NO_COLOR")),
            _ => None,
        }
    }

    fn find_in_repository_file(&self, key: Key) -> Option<Setting> {
        let file = self.repository_file.as_ref()?;

        let mut setting = Setting::new(key, Some(file.value(key)?), Origin::Repository(file.path.clone()));
        setting.is_approved = key.scope == Scope::AnyFile || self.trust.as_ref().is_none_or(|trust| trust.covers(key));
        Some(setting)
    }

    fn find_in_user_file(&self, key: Key) -> Option<Setting> {
        let file = self.user_file.as_ref()?;
        Some(Setting::new(
            key,
            Some(file.value(key)?),
            Origin::User(file.path.clone()),
        ))
    }
}

fn validate(setting: Setting) -> Result<Setting, SettingsError> {
    let Some(value) = &setting.value else {
        return Ok(setting);
    };

    if !setting.key.kind.accepts(value) {
        return Err(SettingsError::InvalidValue {
            key: setting.key,
            given: value.clone(),
            origin: setting.origin,
        });
    }
    Ok(setting)
}
