//! The settings that apply to one command or session.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::Error;
use agentcoord_core::history::PruneHistory;
use agentcoord_fs::file_owner::accept_caller;
use agentcoord_redis::RedisUrl;
use agentcoord_system::files::real;
use agentcoord_util::duration::{self, millis};
use agentcoord_util::environment::Environment;

use super::adopted_redis::{AdoptedRedis, GENERIC_REDIS_VARIABLE};
use super::error::SettingsError;
use super::file::{SettingsFile, UnknownKey};
use super::keys::{self, Key};
use super::kind::Kind;
use super::setting::{Origin, Setting};
use super::sources::{Overrides, Sources};
use super::temporary_state::find_temporary_state_dir;
use super::trust::Trust;
use crate::approver::{Approvers, KeyList};
use crate::backend::config::{BackendChoice, Config, Durability};
use crate::backend::connection::Advisory;
use crate::backend::host::left_behind::has_unfinished_tasks;
use crate::backend::host::naming;
use crate::paths::workspace::{Workspace, state_dir_outside_git};

/// What hooks do about an edit to a file that another agent has locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookMode {
    /// Refuse the edit.
    Auto,
    /// Allow it, with a warning.
    Warn,
    /// Do nothing at all.
    Off,
}

/// The resolved settings. The default has no workspace, and is for commands that don't need one.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The worktree root.
    pub root: PathBuf,
    /// The canonical working directory.
    pub cwd: PathBuf,
    /// The workspace's state directory.
    pub state_dir: PathBuf,
    /// Which backends may be used.
    pub backend: BackendChoice,
    /// The workspace that the directory belongs to, unless a setting names the state directory.
    discovered: Option<Workspace>,
    values: Vec<Setting>,
    /// Lists combine both files, rather than one replacing the other.
    lists: BTreeMap<&'static str, Vec<String>>,
    slot_counts: BTreeMap<String, usize>,
    trust: Option<Trust>,
    unknown_keys: Vec<UnknownKey>,
    environment: Environment,
}

impl Settings {
    /// Resolves every setting from the overrides, the environment and the two settings files.
    pub fn resolve(overrides: &Overrides, environment: &Environment) -> Result<Self, SettingsError> {
        // Under sudo, the repository belongs to the user who ran it.
        if let Some(user) = environment.variable("SUDO_UID").and_then(|uid| uid.parse().ok()) {
            accept_caller(user);
        }

        let cwd = real(&overrides.directory).map_err(|cause| SettingsError::Directory {
            path: overrides.directory.clone(),
            cause: Arc::new(cause),
        })?;

        // A missing home directory isn't an error yet, because a setting may name the state directory.
        let state_home = environment.state_home();
        let workspace = Workspace::discover_from(&cwd, Some(&state_home.clone().unwrap_or_default()))?;
        let sources = Sources::read(overrides, environment, &cwd, &workspace)?;

        let list_keys = keys::ALL.iter().filter(|key| key.kind.is_list());
        let read_list = |&key: &Key| (key.name, sources.files().flat_map(|file| file.list(key)).collect());

        let mut settings = Self {
            root: workspace.root.clone(),
            cwd,
            state_dir: workspace.state_dir.clone(),
            backend: BackendChoice::Auto,
            discovered: None,
            values: keys::ALL
                .iter()
                .map(|&key| sources.resolve(key))
                .collect::<Result<_, _>>()?,
            lists: list_keys.map(read_list).collect(),
            slot_counts: sources.user_file.iter().flat_map(SettingsFile::slot_counts).collect(),
            unknown_keys: sources.files().flat_map(SettingsFile::unknown_keys).collect(),
            trust: sources.trust,
            environment: environment.clone(),
        };
        settings.choose_storage(&workspace, state_home.as_deref())?;

        settings.log_sources();
        Ok(settings)
    }

    /// Settings with no workspace, for commands that work without one.
    #[must_use]
    pub fn without_workspace(environment: &Environment) -> Self {
        Self {
            environment: environment.clone(),
            ..Self::default()
        }
    }

    /// Sets the backend and the state directory.
    fn choose_storage(&mut self, workspace: &Workspace, state_home: Option<&Path>) -> Result<(), SettingsError> {
        self.backend = self
            .value(keys::BACKEND)
            .and_then(BackendChoice::from_name)
            .unwrap_or_default();

        let has_no_location = state_home.is_none() && workspace.git_dir.is_none();

        if let Some(configured) = self.path(keys::STATE_DIR) {
            self.state_dir = configured;
        } else if self.value(keys::REDIS_URL).is_some()
            && let Some(temporary) = find_temporary_state_dir(workspace, state_home, self.backend, &self.environment)?
        {
            self.backend = BackendChoice::Redis;
            self.state_dir = temporary;
        } else if has_no_location {
            let allowed = "a directory in AGENTCOORD_STATE_DIR, because HOME is not set";
            return Err(Error::missing("state-dir", allowed).into());
        }

        if !self.is_configured(keys::STATE_DIR) {
            self.discovered = Some(workspace.clone());
        }

        // `agentcoord config` shows the directory that's actually used.
        let setting = self.values.iter_mut().find(|setting| setting.key == keys::STATE_DIR);
        if let Some(setting) = setting.filter(|setting| setting.is_approved) {
            setting.value = Some(self.state_dir.display().to_string());
        }
        Ok(())
    }

    /// Values aren't logged, because a URL or a command can contain a password.
    fn log_sources(&self) {
        for Setting {
            key,
            origin,
            is_approved,
            ..
        } in &self.values
        {
            if *origin != Origin::Default {
                tracing::debug!(%key, %origin, is_approved, "resolved a setting");
            }
        }
    }

    /// The settings for the workspace that all of this user's repositories share on this machine.
    #[must_use]
    pub fn for_machine(&self) -> Self {
        let dir = self.machine_dir();
        Self {
            root: dir.clone(),
            cwd: dir.clone(),
            state_dir: dir,
            backend: BackendChoice::Sqlite,
            discovered: None,
            values: Vec::new(),
            trust: None,
            ..self.clone()
        }
    }

    /// The state directory of the machine's workspace.
    #[must_use]
    pub fn machine_dir(&self) -> PathBuf {
        let home = self
            .environment
            .state_home()
            .unwrap_or_else(|| self.environment.temp_dir());
        home.join("agentcoord/machine")
    }

    /// The environment that the settings were resolved in.
    #[must_use]
    pub fn environment(&self) -> &Environment {
        &self.environment
    }

    /// Every setting with its origin, sorted by name.
    #[must_use]
    pub fn all(&self) -> &[Setting] {
        &self.values
    }

    /// One setting with its origin, even if it hasn't been approved.
    #[must_use]
    pub fn setting(&self, key: Key) -> Option<&Setting> {
        self.values.iter().find(|setting| setting.key == key)
    }

    /// The keys in either file that this version ignores.
    #[must_use]
    pub fn unknown_keys(&self) -> &[UnknownKey] {
        &self.unknown_keys
    }

    /// The approval state of the repository's file, if anything in it needs approval.
    #[must_use]
    pub fn trust(&self) -> Option<&Trust> {
        self.trust.as_ref()
    }

    /// A setting's value, if it's set and approved.
    #[must_use]
    pub fn value(&self, key: Key) -> Option<&str> {
        self.setting(key)?.approved_value()
    }

    /// A setting's value as an absolute path.
    #[must_use]
    pub fn path(&self, key: Key) -> Option<PathBuf> {
        let setting = self.setting(key).filter(|setting| setting.is_approved)?;
        setting.to_path(&self.cwd, &self.environment)
    }

    /// A setting's value as a duration, or its default.
    #[must_use]
    pub fn duration(&self, key: Key) -> Duration {
        let configured = self.value(key).and_then(|text| duration::parse(text).ok());
        configured.unwrap_or(match *key.kind {
            Kind::Duration { default, .. } => Duration::from_millis(default),
            _ => Duration::ZERO,
        })
    }

    /// The items of a list setting, from both files.
    #[must_use]
    pub fn list(&self, key: Key) -> &[String] {
        self.lists.get(key.name).map_or(&[], Vec::as_slice)
    }

    /// The number of slots configured for `@machine/NAME`.
    #[must_use]
    pub fn slot_count(&self, name: &str) -> Option<usize> {
        self.slot_counts.get(name).copied()
    }

    /// Whether an environment variable sets `key`, whatever the files say.
    #[must_use]
    pub fn is_set_by_variable(&self, key: Key) -> bool {
        self.setting(key)
            .is_some_and(|setting| matches!(setting.origin, Origin::Environment(_)))
    }

    /// The Redis that's in use, if its URL comes from the generic `REDIS_URL`.
    #[must_use]
    pub fn adopted_redis(&self) -> Option<AdoptedRedis> {
        let setting = self.setting(keys::REDIS_URL)?;

        match &setting.origin {
            Origin::Environment(name) if name == GENERIC_REDIS_VARIABLE => {
                AdoptedRedis::new(setting.value.as_deref()?, self.backend, &self.state_dir)
            }
            _ => None,
        }
    }

    /// The agent named by `--as` or `AGENTCOORD_AGENT`.
    #[must_use]
    pub fn agent(&self) -> Option<&str> {
        self.value(keys::AGENT)
    }

    /// Whether the caller is an agent, because it names one or runs in an agent's shell.
    #[must_use]
    pub fn is_agent(&self) -> bool {
        self.agent().is_some() || self.environment.is_agent_shell()
    }

    /// The `hooks.mode` setting.
    #[must_use]
    pub fn hook_mode(&self) -> HookMode {
        match self.value(keys::HOOKS_MODE) {
            Some("warn") => HookMode::Warn,
            Some("off") => HookMode::Off,
            _ => HookMode::Auto,
        }
    }

    /// Reads `hooks.mode` from the sources that are usable, for when [`Settings::resolve`] fails.
    #[must_use]
    pub fn read_hook_mode(directory: &Path, root: &Path, environment: &Environment) -> HookMode {
        let overrides = Overrides::in_dir(real(directory).unwrap_or_else(|_| root.to_owned()));
        let mode = Sources::read_usable(&overrides, environment, root).resolve(keys::HOOKS_MODE);
        let settings = Self {
            values: Vec::from_iter(mode),
            ..Self::default()
        };
        settings.hook_mode()
    }

    /// Whether hooks refuse edits while the backend is unavailable.
    #[must_use]
    pub fn hooks_fail_closed(&self) -> bool {
        self.value(keys::HOOKS_ON_ERROR) == Some("closed")
    }

    /// How long a coding agent's permission prompt waits as an approval request, or `None` if that's turned off.
    #[must_use]
    pub fn permission_prompt_wait(&self) -> Option<Duration> {
        Some(self.duration(keys::HOOKS_PROMPTS)).filter(|wait| !wait.is_zero())
    }

    /// How long after its turn an idle coding agent can be woken, or `None` if that's turned off.
    #[must_use]
    pub fn wake_period(&self) -> Option<Duration> {
        Some(self.duration(keys::HOOKS_WAKE)).filter(|period| !period.is_zero())
    }

    /// How much history is kept.
    #[must_use]
    pub fn retention(&self) -> PruneHistory {
        let keep = self.value(keys::RETAINED).and_then(|text| text.parse().ok());
        PruneHistory {
            older_than: millis(self.duration(keys::RETENTION)),
            keep: keep.unwrap_or(PruneHistory::default().keep),
        }
    }

    /// Whether a setting has a value from somewhere other than its default.
    pub(crate) fn is_configured(&self, key: Key) -> bool {
        self.setting(key)
            .is_some_and(|setting| setting.origin != Origin::Default)
    }

    /// How much history is kept, unless that's left to the defaults.
    pub(crate) fn configured_retention(&self) -> Option<PruneHistory> {
        (self.is_configured(keys::RETENTION) || self.is_configured(keys::RETAINED)).then(|| self.retention())
    }

    /// Reads only the settings for [`Settings::configured_retention`], so that a bad value elsewhere doesn't hide them.
    ///
    /// This includes values that nobody has approved, so only use the result to keep more history.
    pub(crate) fn read_retention(
        config: &Config,
        environment: &Environment,
    ) -> Result<Option<PruneHistory>, SettingsError> {
        let workspace = Workspace::new(&config.root, None, config.state_dir.clone());
        let overrides = Overrides::in_dir(&config.root);
        let sources = Sources::read(&overrides, environment, &config.root, &workspace)?;

        let mut values = vec![sources.resolve(keys::RETENTION)?, sources.resolve(keys::RETAINED)?];
        for setting in &mut values {
            setting.is_approved = true;
        }
        let settings = Self {
            values,
            ..Self::default()
        };
        Ok(settings.configured_retention())
    }

    /// Whether the workspace was chosen by a directory that cron and service managers start programs in.
    pub(crate) fn is_in_home_or_root(&self) -> bool {
        let is_home = || self.environment.home().and_then(|home| real(&home).ok()).as_ref() == Some(&self.cwd);
        self.discovered.is_some() && (self.cwd.parent().is_none() || is_home())
    }

    /// Points to the tasks that the working directory had before `git init`, if the repository has another workspace.
    #[must_use]
    pub fn find_tasks_before_git(&self) -> Option<Advisory> {
        self.discovered.as_ref()?.git_dir.as_ref()?;
        let state_dir = state_dir_outside_git(&self.cwd, &self.environment.state_home()?);

        // A workspace that's no longer used mustn't get in the way if it can't be read.
        let has_tasks = state_dir != self.state_dir && has_unfinished_tasks(&state_dir).unwrap_or(false);
        has_tasks.then_some(Advisory::BeforeGit { state_dir })
    }

    /// The backend to pass to a command that's given this workspace's namespace. A name alone would make a private
    /// server look like a shared one.
    #[must_use]
    pub fn backend_for_commands(&self) -> Option<&str> {
        let namespace = self.value(keys::NAMESPACE);
        let implied = self
            .redis_url()
            .map(|url| naming::implied_backend(self.backend, namespace, &url));

        match implied {
            Some(BackendChoice::Fallback) => Some(BackendChoice::Fallback.word()),
            _ => self.value(keys::BACKEND),
        }
    }

    /// Whether these settings name a workspace on a shared server, which is how several clones use the same one.
    #[must_use]
    pub fn names_shared_workspace(&self) -> bool {
        let namespace = self.value(keys::NAMESPACE);
        self.redis_url()
            .is_some_and(|url| naming::names_shared_workspace(self.backend, namespace, &url))
    }

    /// An invalid URL is reported when connecting.
    fn redis_url(&self) -> Option<RedisUrl> {
        RedisUrl::parse(self.value(keys::REDIS_URL)?).ok()
    }

    /// Builds the configuration for a connection.
    ///
    /// This fails while a value is waiting for approval, because ignoring it could mean using the wrong workspace. An
    /// unapproved check or setup only stops the commands that would run it.
    pub fn connection_config(&self) -> Result<Config, SettingsError> {
        self.require_approval(|key| !key.is_command())?;

        let approvers = self.key_list(keys::APPROVERS).map(|allowed_signers| Approvers {
            allowed_signers,
            revoked_keys: self.key_list(keys::REVOKED_APPROVERS),
        });

        let config = Config {
            namespace: self.value(keys::NAMESPACE).map(str::to_owned),
            redis_url: self.value(keys::REDIS_URL).map(str::to_owned),
            backend: self.backend,
            durability: self
                .value(keys::DURABILITY)
                .and_then(Durability::from_name)
                .unwrap_or_default(),
            retention: self.retention(),
            detection: self.duration(keys::DETECTION),
            return_after: self.duration(keys::RETURN_AFTER),
            approvers,
            ..Config::new(&self.root, &self.state_dir)
        };
        if self.adopted_redis().is_some() {
            naming::refuse_inherited_default(&config)?;
        }
        if let Some(workspace) = &self.discovered {
            naming::settle_discovered(workspace, &config)?;
        }
        Ok(config)
    }

    /// For a repository's key list, this returns the contents that were approved, even if the file has changed since.
    pub(crate) fn key_list(&self, key: Key) -> Option<KeyList> {
        let setting = self.setting(key).filter(|setting| setting.is_approved)?;

        match (&setting.origin, &self.trust) {
            (Origin::Repository(_), Some(trust)) => trust.key_list(key),
            _ => self.path(key).map(KeyList::File),
        }
    }

    /// Fails if any setting that `is_needed` selects is still waiting for approval.
    pub(super) fn require_approval(&self, is_needed: impl Fn(Key) -> bool) -> Result<(), SettingsError> {
        let is_waiting = self
            .values
            .iter()
            .any(|setting| !setting.is_approved && is_needed(setting.key));

        match &self.trust {
            Some(trust) if is_waiting => Err(trust.refusal(self.is_agent())),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::testing::Project;

    #[test]
    fn first_source_that_sets_a_value_wins() -> Result<(), SettingsError> {
        let project = Project::new("[land]\nonto = 'repository'");
        project.write_user_file("[land]\nonto = 'user'\nremote = 'user'");
        let with_variable = project.environment(&[("AGENTCOORD_LAND_ONTO", "variable")]);
        let with_flag = Overrides::in_dir(&project.root).with(keys::LAND_ONTO, Some("flag".to_owned()), "--onto");

        assert_eq!(
            Settings::resolve(&with_flag, &with_variable)?.value(keys::LAND_ONTO),
            Some("flag")
        );
        assert_eq!(
            project
                .resolve(&[("AGENTCOORD_LAND_ONTO", "variable")])?
                .value(keys::LAND_ONTO),
            Some("variable")
        );
        assert_eq!(project.resolve(&[])?.value(keys::LAND_ONTO), Some("repository"));
        assert_eq!(project.resolve(&[])?.value(keys::LAND_REMOTE), Some("user"));
        Ok(())
    }

    #[test]
    fn lists_combine_both_files() -> Result<(), SettingsError> {
        let project = Project::new("[hooks]\nheavy = ['./check.sh']");
        project.write_user_file("[hooks]\nheavy = ['bazel']");

        assert_eq!(project.resolve(&[])?.list(keys::HOOKS_HEAVY), ["./check.sh", "bazel"]);
        Ok(())
    }

    #[test]
    fn invalid_repository_file_is_refused_with_the_reason() {
        for (file, reason) in [
            ("agent = 'amber'", "cannot be set in a file"),
            ("signing_key = 'key'", "is a personal setting"),
            ("[machine]\nbuild = 2", "is a personal setting"),
            ("check = true", "`check` must be a string"),
            ("stuck_after = 'soon'", "invalid stuck_after `soon`"),
            ("state_dir = '../elsewhere'", "a path inside the worktree"),
        ] {
            let outcome = Project::new(file)
                .resolve(&[])
                .and_then(|settings| settings.connection_config());
            let message = outcome.expect_err(file).to_string();
            assert!(message.contains(reason), "{file}: {message}");
        }
    }
}
