//! The two configuration files, the repository's and the user's, and the keys that each may set.

use std::fmt;
use std::path::{Path, PathBuf};

use agentcoord_system::machine::HOME;

use super::keys::{self, KEYS, Key, Kind, MOST_SLOTS, Right, SLOTS};
use crate::environment::variable;
use crate::error::CliError;
use crate::suggest;

/// The repository's file, from the worktree root or a directory below it.
pub(crate) const REPOSITORY_FILE: &str = ".agentcoord/config.toml";

/// Returns which files may set a key; none for an unknown one.
fn right(key: &str) -> Option<Right> {
    keys::find(key)
        .map(|key| key.right)
        .or_else(|| key.starts_with(SLOTS).then_some(Right::Own))
}

/// A key of a file that this version does not know. It has no effect, because a newer version of the program may have
/// written it: with an error, one new key would stop all programs that are older.
#[derive(Clone, Debug)]
pub(crate) struct UnknownKey {
    pub(crate) key: String,
    pub(crate) file: PathBuf,
}

impl UnknownKey {
    /// Returns what may be meant.
    pub(crate) fn advice(&self) -> String {
        match suggest::nearest(&self.key, KEYS.iter().map(|known| known.name)) {
            Some(near) => format!("did you mean `{near}`?"),
            None => "a newer version of agentcoord may know it".to_owned(),
        }
    }
}

impl fmt::Display for UnknownKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: unknown key `{}` is ignored; {}",
            self.file.display(),
            self.key.escape_debug(),
            self.advice()
        )
    }
}

/// A configuration file.
#[derive(Debug)]
pub(super) struct File {
    pub(super) path: PathBuf,
    values: toml::Table,
}

impl File {
    /// Reads the repository's file: the nearest one from the working directory up to the worktree root.
    ///
    /// # Errors
    /// `INVALID` for an unreadable file, for invalid values, and for keys that no repository may set.
    pub(super) fn of_project(cwd: &Path, root: &Path) -> Result<Option<Self>, CliError> {
        let places = cwd
            .ancestors()
            .take_while(|dir| dir.starts_with(root))
            .map(|dir| dir.join(REPOSITORY_FILE));
        let Some(file) = places
            .into_iter()
            .find(|path| path.is_file())
            .map(Self::read)
            .transpose()?
        else {
            return Ok(None);
        };
        let Some(key) = file.values.keys().find(|key| right(key) == Some(Right::Own)) else {
            return Ok(Some(file));
        };
        // The settings of slots have no variables.
        let variable = KEYS.iter().find(|known| known.name == key).and_then(Key::variable);
        Err(file.bad(&format!(
            "`{key}` is a personal setting, which a repository cannot make; {}write it into your own {}",
            variable.map(|name| format!("set {name}, or ")).unwrap_or_default(),
            own_path().map_or_else(|| "configuration".to_owned(), |path| path.display().to_string())
        )))
    }

    /// Reads the user's file.
    ///
    /// # Errors
    /// As [`File::of_project`].
    pub(super) fn of_user() -> Result<Option<Self>, CliError> {
        own_path().filter(|path| path.is_file()).map(Self::read).transpose()
    }

    fn read(path: PathBuf) -> Result<Self, CliError> {
        let bytes = agentcoord::read_named("configuration", &path)?;
        Self::parse(path, bytes)
    }

    pub(super) fn parse(path: PathBuf, bytes: Vec<u8>) -> Result<Self, CliError> {
        let mut file = Self {
            path,
            values: toml::Table::new(),
        };
        let text = String::from_utf8(bytes).map_err(|_| file.bad("it must be text in UTF-8"))?;
        file.values = flat(toml::from_str(&text).map_err(|e| file.bad(e.message()))?);
        for (key, value) in file.values.iter().filter(|(key, _)| right(key).is_some()) {
            if right(key) == Some(Right::Never) {
                return Err(file.bad(&format!(
                    "`{key}` cannot be set in a file, because every shell would be that agent; use --as or \
                     AGENTCOORD_AGENT"
                )));
            }
            let (fits, kind) = match keys::find(key).map(|key| key.kind) {
                Some(Kind::Number(_)) => (value.is_integer() || value.is_str(), "a whole number".to_owned()),
                Some(list @ (Kind::Commands | Kind::Patterns)) => (words(value).is_some(), list.allowed()),
                Some(_) => (value.is_str(), "a string".to_owned()),
                None => (
                    value.as_integer().is_some_and(|n| (0..=MOST_SLOTS).contains(&n)),
                    format!("a whole number from 0, which is off, to {MOST_SLOTS}"),
                ),
            };
            if !fits {
                let given = match value {
                    toml::Value::Integer(number) => number.to_string(),
                    toml::Value::Float(number) => number.to_string(),
                    toml::Value::Boolean(word) => word.to_string(),
                    other => format!("a value of type {}", other.type_str()),
                };
                return Err(file.bad(&format!("`{key}` is {given}; it must be {kind}")));
            }
        }
        Ok(file)
    }

    fn bad(&self, what: &str) -> CliError {
        CliError::invalid(format!("{}: {what}", self.path.display()))
    }

    /// Returns the keys that this version does not know.
    pub(super) fn unknown_keys(&self) -> impl Iterator<Item = UnknownKey> {
        let unknown = self.values.keys().filter(|key| right(key).is_none());
        unknown.map(|key| UnknownKey {
            key: key.clone(),
            file: self.path.clone(),
        })
    }

    /// Returns the value of a key as text.
    pub(super) fn value(&self, key: &str) -> Option<String> {
        match self.values.get(key)? {
            toml::Value::String(text) => Some(text.clone()),
            list @ toml::Value::Array(_) => words(list).map(|words| words.join(", ")),
            other => other.as_integer().map(|number| number.to_string()),
        }
    }

    /// Returns a shell command, unless it's blank. A template may leave `check = ""`, which would always pass.
    pub(super) fn command(&self, key: &str) -> Option<String> {
        self.value(key).filter(|command| !command.trim().is_empty())
    }

    /// Returns the numbers of slots that the file sets, by name.
    pub(super) fn slots(&self) -> impl Iterator<Item = (String, usize)> {
        self.values.iter().filter_map(|(key, value)| {
            Some((
                key.strip_prefix(SLOTS)?.to_owned(),
                usize::try_from(value.as_integer()?).ok()?,
            ))
        })
    }

    /// Returns a value that is a list of texts.
    pub(super) fn list(&self, key: &str) -> Vec<String> {
        self.values.get(key).and_then(words).unwrap_or_default()
    }

    /// Returns the values that need a person's approval, in the order of the keys.
    pub(super) fn asks_for(&self) -> Vec<(&'static str, String)> {
        let asked = KEYS.iter().filter(|key| key.right == Right::Asked);
        asked
            .filter_map(|key| Some((key.name, self.value(key.name)?)))
            .collect()
    }
}

/// Returns a list of texts; none for any other value.
fn words(value: &toml::Value) -> Option<Vec<String>> {
    value
        .as_array()?
        .iter()
        .map(|word| word.as_str().map(str::to_owned))
        .collect()
}

/// Returns a table with the keys of its sections written as `section.key`.
fn flat(table: toml::Table) -> toml::Table {
    let of = |(key, value): (String, toml::Value)| match value {
        toml::Value::Table(section) => section
            .into_iter()
            .map(|(name, value)| (format!("{key}.{name}"), value))
            .collect(),
        value => vec![(key, value)],
    };
    table.into_iter().flat_map(of).collect()
}

/// Returns the path of the user's file: `agentcoord/config.toml` in the configuration home.
fn own_path() -> Option<PathBuf> {
    config_home().map(|home| home.join("agentcoord/config.toml"))
}

pub(crate) fn config_home() -> Option<PathBuf> {
    home("XDG_CONFIG_HOME", ".config")
}

/// Returns a directory of the user, by its variable, else below the home directory.
pub(super) fn home(name: &str, below: &str) -> Option<PathBuf> {
    let absolute = |path: PathBuf| path.is_absolute().then_some(path);
    let named = variable(name).map(PathBuf::from).and_then(absolute);
    named.or_else(|| {
        variable(HOME)
            .map(|home| Path::new(&home).join(below))
            .and_then(absolute)
    })
}

/// Returns the directory that paths in a file are relative to: the repository, or the directory of the user's file.
pub(super) fn base(path: &Path, is_project: bool) -> &Path {
    path.ancestors().nth(if is_project { 2 } else { 1 }).unwrap_or(path)
}

/// Resolves a path; `~/` is the home directory.
pub(crate) fn place(value: &str, base: &Path) -> PathBuf {
    match value.strip_prefix("~/").zip(variable(HOME)) {
        Some((below, home)) => Path::new(&home).join(below),
        None => base.join(value),
    }
}

/// Returns the directory for the state of workspaces outside git.
pub(crate) fn state_home() -> Option<PathBuf> {
    home("XDG_STATE_HOME", ".local/state")
}
