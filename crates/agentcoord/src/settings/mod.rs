//! Settings. The first source that sets a value wins: flag, environment, the repository's file, the user's file,
//! default.
//!
//! A repository's file is untrusted input until a person has approved it ([`trust`]). [`Settings::connection`] is the
//! only way to a store, and fails before that.

#[path = "../../../agentcoord-cli/src/backend_name.rs"]
pub(crate) mod backend;
#[path = "file.rs"]
mod file;
#[path = "../../../agentcoord-cli/src/flags.rs"]
pub(crate) mod flags;
#[path = "keys.rs"]
pub(crate) mod keys;
#[path = "../private_file.rs"]
pub(crate) mod private;
#[path = "commands.rs"]
pub(crate) mod recipe;
#[path = "setting.rs"]
mod setting;
#[path = "trust.rs"]
pub(crate) mod trust;
#[path = "../../../agentcoord-caller/src/under_lock.rs"]
pub(crate) mod under_lock;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agentcoord::approver::{Approvers, KeyList};
use agentcoord::core::history::PruneHistory;
use agentcoord::core::op::sha256;
use agentcoord::{BackendChoice, Config, Workspace};
use agentcoord_system::files::real;
use agentcoord_system::machine;

use crate::clock::duration;
use crate::environment::{is_agents_shell, variable};
use crate::error::CliError;
use crate::output::{Colour, Form, Format};

use self::file::File;
pub(crate) use self::file::{REPOSITORY_FILE, UnknownKey, config_home, place, state_home};
use self::flags::Global;
pub(crate) use self::keys::{
    CHECK, COMMIT_TRAILER, HOOKS_MODE, HOOKS_ON_ERROR, LAND_ONTO, LAND_REMOTE, LAND_TIMEOUT, LONGEST_PROMPT,
    STUCK_AFTER,
};
use self::keys::{
    COMMANDS, DETECTION, HOOKS_HEAVY, HOOKS_PROMPTS, KEYS, Key, Kind, RETAINED, RETENTION, RETURN_AFTER, Right,
};
pub(crate) use self::setting::{Origin, Setting};
use self::trust::Request;
use self::under_lock::UnderLock;

/// The settings of one command.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    /// The worktree root.
    pub(crate) root: PathBuf,
    /// The working directory, canonical.
    pub(crate) cwd: PathBuf,
    /// The state directory.
    pub(crate) state_dir: PathBuf,
    /// Which engines may serve.
    pub(crate) backend: BackendChoice,
    /// How to answer.
    pub(crate) format: Format,
    /// When to colour.
    pub(crate) colour: Colour,
    /// Print only the answer and errors.
    pub(crate) quiet: bool,
    /// Never ask or wait for a person at this terminal.
    pub(crate) no_input: bool,
    /// Verbosity of the log.
    pub(crate) verbose: u8,
    /// The lock under which this command writes, when `--under-lock` names it.
    pub(crate) under_lock: Option<UnderLock>,
    /// How many commands may use what the whole machine shares, by name.
    pub(crate) slots: BTreeMap<String, usize>,
    /// Commands that take a turn on this machine, besides those that hooks know.
    pub(crate) heavy: Vec<String>,
    /// The lists of file patterns from both files, by key.
    pub(crate) patterns: BTreeMap<&'static str, Vec<String>>,
    /// Every value with its origin, by key.
    pub(crate) all: Vec<Setting>,
    /// The values of the repository's file that need a person's approval.
    pub(crate) request: Option<Request>,
    /// The keys of both files that this version ignores.
    pub(crate) unknown_keys: Vec<UnknownKey>,
}

impl Settings {
    /// Reads flags, environment and files.
    ///
    /// # Errors
    /// `INVALID` for an invalid value, with its source; `REFUSED` in a repository of another user.
    pub(crate) fn resolve(global: &Global) -> Result<Self, CliError> {
        let dir = global.directory.clone().unwrap_or_else(|| PathBuf::from("."));
        let cwd = real(&dir)
            .map_err(|e| CliError::invalid(format!("the directory {} cannot be used: {e}", dir.display())))?;
        if let Some(caller) = variable("SUDO_UID").and_then(|uid| uid.parse().ok()) {
            agentcoord::accept_caller(caller);
        }
        let home = state_home();
        // No home directory is needed when the state directory is set.
        let workspace = Workspace::discover(&cwd, Some(home.as_deref().unwrap_or(Path::new(""))))?;
        let project = File::of_project(&cwd, &workspace.root)?;
        let request = project.as_ref().and_then(|file| Request::of(file, &workspace));
        let files = Files {
            project,
            user: File::of_user()?,
            request,
        };
        let both = || files.project.iter().chain(&files.user);
        let unknown_keys = both().flat_map(File::unknown_keys).collect();
        let all: Result<Vec<_>, _> = KEYS
            .iter()
            .map(|key| Setting::checked(key, sourced(key, global, &files)))
            .collect();
        let mut all = all?;
        let value = |name: &str| all.iter().find(|s| s.key == name).and_then(Setting::in_force);
        let format = value("output").and_then(flags::parse).unwrap_or_default();
        let colour = value("color").and_then(flags::parse).unwrap_or_default();
        let mut backend = match value("backend") {
            Some("redis") => BackendChoice::Redis,
            Some("fallback") => BackendChoice::Fallback,
            Some("files") => BackendChoice::Files,
            _ => BackendChoice::Auto,
        };
        let may_share = matches!(backend, BackendChoice::Auto | BackendChoice::Redis) && value("redis_url").is_some();
        let is_homeless = home.is_none() && workspace.git_dir.is_none();
        let named = all.iter_mut().find(|s| s.key == "state_dir" && s.counts);
        let state_dir = match named.as_ref().and_then(|setting| setting.path(&cwd)) {
            Some(path) => path,
            // In a container with a read-only root, all state is in Redis. Files that may vanish never take over.
            None if may_share && (is_homeless || !workspace.can_keep_state()) => {
                backend = BackendChoice::Redis;
                temporary(&workspace.root)
            }
            None if is_homeless => {
                let allowed = "a directory: HOME is not set, so name one in AGENTCOORD_STATE_DIR";
                return Err(agentcoord::Error::invalid("state-dir", "none", allowed).into());
            }
            None => workspace.state_dir,
        };
        if let Some(setting) = named {
            setting.value = Some(state_dir.display().to_string());
        }
        Ok(Self {
            root: workspace.root,
            cwd,
            state_dir,
            backend,
            format,
            colour,
            quiet: global.quiet,
            no_input: global.no_input,
            verbose: global.verbose,
            under_lock: global.under_lock.clone(),
            slots: files.user.iter().flat_map(File::slots).collect(),
            heavy: both().flat_map(|file| file.list(HOOKS_HEAVY)).collect(),
            patterns: KEYS
                .iter()
                .filter(|key| matches!(key.kind, Kind::Patterns))
                .map(|key| (key.name, both().flat_map(|file| file.list(key.name)).collect()))
                .collect(),
            all,
            request: files.request,
            unknown_keys,
        })
    }

    /// Returns settings for commands that need no workspace.
    pub(crate) fn bare(global: &Global) -> Self {
        Self {
            format: global.format(),
            colour: global.color.unwrap_or_default(),
            quiet: global.quiet,
            no_input: global.no_input,
            verbose: global.verbose,
            ..Self::default()
        }
    }

    /// Returns the settings of the workspace that all repositories of this user share on this machine.
    pub(crate) fn of_machine(&self) -> Self {
        let dir = state_home()
            .unwrap_or_else(std::env::temp_dir)
            .join("agentcoord/machine");
        Self {
            root: dir.clone(),
            cwd: dir.clone(),
            state_dir: dir,
            backend: BackendChoice::Files,
            under_lock: None,
            all: Vec::new(),
            request: None,
            ..self.clone()
        }
    }

    /// Returns whether these are the settings of that workspace.
    pub(crate) fn is_of_machine(&self) -> bool {
        self.root == self.of_machine().root
    }

    /// Returns the settings for answers.
    pub(crate) fn form(&self) -> Form<'_> {
        Form {
            format: self.format,
            colour: self.colour,
            agent: self.value("agent"),
        }
    }

    /// Returns whether a command acts for an agent, by its shell or by `--as`.
    pub(crate) fn is_agent(&self) -> bool {
        self.value("agent").is_some() || is_agents_shell()
    }

    /// Returns the value of a key, if it counts.
    pub(crate) fn value(&self, key: &str) -> Option<&str> {
        self.all.iter().find(|s| s.key == key).and_then(Setting::in_force)
    }

    /// Returns a duration: the value that counts, else the default.
    pub(crate) fn span(&self, key: &str) -> Duration {
        let given = self.value(key).and_then(|text| duration::parse(text).ok());
        given.unwrap_or_else(|| match keys::find(key).map(|key| key.kind) {
            Some(Kind::Span(default, _)) => Duration::from_millis(default),
            _ => Duration::ZERO,
        })
    }

    /// Returns how much history is kept.
    pub(crate) fn retention(&self) -> PruneHistory {
        let keep = self.value(RETAINED).and_then(|text| text.parse().ok());
        PruneHistory {
            older_than: duration::millis(self.span(RETENTION)),
            keep: keep.unwrap_or(PruneHistory::default().keep),
        }
    }

    /// Returns how long a permission prompt of a coding agent waits for an answer as an approval; none: it becomes none.
    pub(crate) fn permission_prompts(&self) -> Option<Duration> {
        Some(self.span(HOOKS_PROMPTS)).filter(|wait| !wait.is_zero())
    }

    /// Returns the value of a key as an absolute path.
    pub(crate) fn path(&self, key: &str) -> Option<PathBuf> {
        self.all
            .iter()
            .find(|s| s.key == key && s.counts)
            .and_then(|s| s.path(&self.cwd))
    }

    /// Returns the key list that a setting names: the content read with the repository's file, else the file itself.
    fn key_list(&self, key: &str) -> Option<KeyList> {
        let setting = self.all.iter().find(|s| s.key == key && s.counts)?;
        match (&setting.origin, &self.request) {
            (Origin::Project(_), Some(request)) => request.key_list(key),
            _ => setting.path(&self.cwd).map(KeyList::File),
        }
    }

    /// Returns a list of file patterns.
    pub(crate) fn list(&self, key: &str) -> Vec<String> {
        self.patterns.get(key).cloned().unwrap_or_default()
    }

    /// Fails when one of some values is set that no person has approved.
    fn approved(&self, is_used: impl Fn(&str) -> bool) -> Result<(), CliError> {
        let is_open = self.all.iter().any(|setting| !setting.counts && is_used(setting.key));
        match self.request.as_ref().filter(|_| is_open) {
            Some(request) => Err(request.refusal(self.is_agent())),
            None => Ok(()),
        }
    }

    /// Returns the configuration for the library.
    ///
    /// # Errors
    /// `NOT_TRUSTED` while a value is set that no person has approved: without the value, the command might use another
    /// store. An unapproved check or setup only stops the commands that run it.
    pub(crate) fn connection(&self) -> Result<Config, CliError> {
        self.approved(|key| !COMMANDS.contains(&key))?;
        let mut config = Config::new(&self.root, &self.state_dir);
        config.namespace = self.value("namespace").map(ToOwned::to_owned);
        config.redis_url = self.value("redis_url").map(ToOwned::to_owned);
        config.backend = self.backend;
        config.retention = self.retention();
        config.detection = self.span(DETECTION);
        config.return_after = self.span(RETURN_AFTER);
        config.approvers = self.key_list("approvers").map(|allowed_signers| Approvers {
            allowed_signers,
            revoked_keys: self.key_list("revoked_approvers"),
        });
        Ok(config)
    }
}

/// Returns the state directory of a worktree below the directory for temporary files.
fn temporary(root: &Path) -> PathBuf {
    let digest = sha256(root.as_os_str().as_encoded_bytes());
    std::env::temp_dir().join(format!("agentcoord-{}-{}", machine::user(), &digest[..16]))
}

/// Returns the value of the first source that sets a key.
fn sourced(key: &'static Key, global: &Global, files: &Files) -> Setting {
    if let Some((value, flag)) = global.given(key.name) {
        return Setting::new(key.name, Some(value), Origin::Flag(flag));
    }
    // Other programs use these variables too.
    let common = match key.name {
        "redis_url" => variable("REDIS_URL").map(|url| (url, "REDIS_URL")),
        "color" => variable("NO_COLOR").map(|_| ("never".to_owned(), "NO_COLOR")),
        _ => None,
    };
    let is_command = COMMANDS.contains(&key.name);
    let own = key.variable().and_then(|name| Some((variable(&name)?, name)));
    let own = own.filter(|(value, _)| !is_command || !value.trim().is_empty());
    if let Some((value, name)) = own.or_else(|| common.map(|(value, name)| (value, name.to_owned()))) {
        return Setting::new(key.name, Some(value), Origin::Environment(name));
    }
    let value = |file: &Option<File>| {
        let file = file.as_ref()?;
        Some((
            if is_command {
                file.command(key.name)
            } else {
                file.value(key.name)
            }?,
            file.path.clone(),
        ))
    };
    if let Some((value, path)) = value(&files.project) {
        let counts = key.right == Right::Free || files.request.as_ref().is_none_or(|request| request.covers(key.name));
        return Setting {
            counts,
            ..Setting::new(key.name, Some(value), Origin::Project(path))
        };
    }
    match value(&files.user) {
        Some((value, path)) => Setting::new(key.name, Some(value), Origin::User(path)),
        None => Setting::new(key.name, None, Origin::Default),
    }
}

/// The configuration files.
struct Files {
    project: Option<File>,
    user: Option<File>,
    /// What the repository's file may set only after a person's approval.
    request: Option<Request>,
}
