//! Reads and validates the two settings files: the repository's and the user's.

use std::fmt;
use std::path::{Path, PathBuf};

use agentcoord_util::environment::Environment;
use agentcoord_util::suggest;
use toml::{Table, Value};

use super::error::SettingsError;
use super::keys::{self, Key, MAX_SLOTS, SLOTS_PREFIX, Scope};
use super::kind::Kind;
use crate::approver::read_named;

/// The repository's settings file, relative to the worktree root or to a directory below it.
pub const REPOSITORY_FILE: &str = ".agentcoord/config.toml";

/// A key that this version doesn't know.
///
/// It's ignored rather than refused, because a newer version may have written it, and one new key shouldn't break every
/// older version.
#[derive(Clone, Debug)]
pub struct UnknownKey {
    /// Its name, as `section.name`.
    pub name: String,
    /// The file that sets it.
    pub file: PathBuf,
}

impl UnknownKey {
    /// Suggests what may have been meant.
    #[must_use]
    pub fn advice(&self) -> String {
        match suggest::closest(&self.name, keys::ALL.iter().map(|key| key.name)) {
            Some(closest) => format!("did you mean `{closest}`?"),
            None => "it may need a newer version of agentcoord".to_owned(),
        }
    }
}

impl fmt::Display for UnknownKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: ignoring unknown key `{}`; {}",
            self.file.display(),
            self.name.escape_debug(),
            self.advice()
        )
    }
}

/// A settings file whose values have the right types.
#[derive(Debug)]
pub(super) struct SettingsFile {
    pub(super) path: PathBuf,
    /// The values by their full names, such as `hooks.mode`.
    values: Table,
}

impl SettingsFile {
    /// Reads the nearest repository file between `cwd` and the worktree root.
    pub(super) fn read_repository_file(
        cwd: &Path,
        root: &Path,
        environment: &Environment,
    ) -> Result<Option<Self>, SettingsError> {
        let directories = cwd.ancestors().take_while(|dir| dir.starts_with(root));
        let Some(path) = directories
            .map(|dir| dir.join(REPOSITORY_FILE))
            .find(|path| path.is_file())
        else {
            return Ok(None);
        };

        let file = Self::read(path)?;
        file.reject_personal_settings(environment)?;
        Ok(Some(file))
    }

    pub(super) fn read_user_file(environment: &Environment) -> Result<Option<Self>, SettingsError> {
        user_file_path(environment)
            .filter(|path| path.is_file())
            .map(Self::read)
            .transpose()
    }

    fn read(path: PathBuf) -> Result<Self, SettingsError> {
        let bytes = read_named("configuration", &path)?;
        Self::parse(path, bytes)
    }

    pub(super) fn parse(path: PathBuf, bytes: Vec<u8>) -> Result<Self, SettingsError> {
        match parse_values(&bytes) {
            Ok(values) => Ok(Self { path, values }),
            Err(problem) => Err(SettingsError::InvalidFile { path, problem }),
        }
    }

    fn reject_personal_settings(&self, environment: &Environment) -> Result<(), SettingsError> {
        let Some(name) = self
            .values
            .keys()
            .find(|name| find_scope(name) == Some(Scope::UserFile))
        else {
            return Ok(());
        };

        // Slot counts can't be set through environment variables.
        let variable = Key::find(name).and_then(|key| key.variable());
        let alternative = variable
            .map(|variable| format!("set {variable}, or "))
            .unwrap_or_default();
        let user_file = user_file_path(environment)
            .map_or_else(|| "your own config file".to_owned(), |path| path.display().to_string());

        Err(SettingsError::InvalidFile {
            path: self.path.clone(),
            problem: format!(
                "`{name}` is a personal setting, so a repository cannot set it; {alternative}move it to {user_file}"
            ),
        })
    }

    pub(super) fn unknown_keys(&self) -> impl Iterator<Item = UnknownKey> {
        let unknown = self.values.keys().filter(|name| find_scope(name).is_none());
        unknown.map(|name| UnknownKey {
            name: name.clone(),
            file: self.path.clone(),
        })
    }

    /// The value as text, exactly as it's written. Approvals cover this form.
    pub(super) fn raw_value(&self, key: Key) -> Option<String> {
        match self.values.get(key.name)? {
            Value::String(text) => Some(text.clone()),
            list @ Value::Array(_) => as_strings(list).map(|items| items.join(", ")),
            other => other.as_integer().map(|number| number.to_string()),
        }
    }

    /// The value as text. A blank command counts as unset: a template may leave `check = ""`, which would always pass.
    pub(super) fn value(&self, key: Key) -> Option<String> {
        self.raw_value(key)
            .filter(|value| !key.is_command() || !value.trim().is_empty())
    }

    pub(super) fn list(&self, key: Key) -> Vec<String> {
        self.values.get(key.name).and_then(as_strings).unwrap_or_default()
    }

    /// Lists the slot counts under `[machine]`, by name.
    pub(super) fn slot_counts(&self) -> impl Iterator<Item = (String, usize)> {
        self.values.iter().filter_map(|(name, value)| {
            let name = name.strip_prefix(SLOTS_PREFIX)?;
            let count = usize::try_from(value.as_integer()?).ok()?;
            Some((name.to_owned(), count))
        })
    }

    /// Lists the values that need a person's approval if this is a repository's file, sorted by key.
    pub(super) fn values_needing_approval(&self) -> Vec<(Key, String)> {
        let keys = keys::ALL.iter().filter(|key| key.scope == Scope::NeedsApproval);
        keys.filter_map(|&key| Some((key, self.raw_value(key)?))).collect()
    }
}

/// Returns the path of the user's own settings file, which may not exist.
#[must_use]
pub fn user_file_path(environment: &Environment) -> Option<PathBuf> {
    environment
        .config_home()
        .map(|home| home.join("agentcoord/config.toml"))
}

/// Finds which files may set `name`, or `None` if it's unknown.
fn find_scope(name: &str) -> Option<Scope> {
    match Key::find(name) {
        Some(key) => Some(key.scope),
        None => name.starts_with(SLOTS_PREFIX).then_some(Scope::UserFile),
    }
}

/// Parses and validates a file, or describes its first problem.
fn parse_values(bytes: &[u8]) -> Result<Table, String> {
    let values = flatten_sections(parse_toml(bytes)?);

    for (name, value) in &values {
        match find_scope(name) {
            None => {}
            Some(Scope::NoFile) => {
                return Err(format!(
                    "`{name}` cannot be set in a file, because every shell would act as that agent; use --as or \
                     AGENTCOORD_AGENT"
                ));
            }
            Some(_) => check_type(name, value)?,
        }
    }
    Ok(values)
}

/// An error names its line. Unlike toml's own errors, it doesn't quote that line, which may have a password.
fn parse_toml(bytes: &[u8]) -> Result<Table, String> {
    let text = str::from_utf8(bytes).map_err(|error| {
        format!(
            "line {}: the file is not valid UTF-8",
            find_line(bytes, error.valid_up_to())
        )
    })?;

    toml::from_str(text).map_err(|error| match error.span() {
        Some(span) => format!("line {}: {}", find_line(bytes, span.start), error.message()),
        None => error.message().to_owned(),
    })
}

/// Returns the number of the line that has this offset. The end of the file belongs to its last line.
fn find_line(bytes: &[u8], offset: usize) -> usize {
    let before = bytes.trim_ascii_end().iter().take(offset);
    before.filter(|&&byte| byte == b'\n').count() + 1
}

fn check_type(name: &str, value: &Value) -> Result<(), String> {
    let (is_valid, expected) = match Key::find(name).map(|key| *key.kind) {
        Some(Kind::Number(_)) => (value.is_integer() || value.is_str(), "a whole number".to_owned()),
        Some(kind) if kind.is_list() => (as_strings(value).is_some(), kind.describe()),
        Some(_) => (value.is_str(), "a string".to_owned()),
        // A slot count.
        None => (
            value.as_integer().is_some_and(|count| (0..=MAX_SLOTS).contains(&count)),
            format!("a whole number from 0 (off) to {MAX_SLOTS}"),
        ),
    };
    if is_valid {
        return Ok(());
    }

    let given = match value {
        Value::Integer(number) => number.to_string(),
        Value::Float(number) => number.to_string(),
        Value::Boolean(boolean) => boolean.to_string(),
        Value::Array(_) if as_strings(value).is_none() => "a list with items that aren't strings".to_owned(),
        Value::Array(_) => "a list".to_owned(),
        other => format!("a {}", other.type_str()),
    };
    Err(format!("`{name}` must be {expected} (got {given})"))
}

fn as_strings(value: &Value) -> Option<Vec<String>> {
    value
        .as_array()?
        .iter()
        .map(|item| item.as_str().map(str::to_owned))
        .collect()
}

/// Renames the keys inside each section to `section.key`.
fn flatten_sections(table: Table) -> Table {
    let mut flat = Table::new();
    for (name, value) in table {
        match value {
            Value::Table(section) => {
                flat.extend(section.into_iter().map(|(key, value)| (format!("{name}.{key}"), value)));
            }
            value => {
                flat.insert(name, value);
            }
        }
    }
    flat
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_syntax_error_names_its_line_without_quoting_it() {
        let cases: [(&[u8], usize); 7] = [
            (b"[land\ncheck = \"hunter2\"\n", 1),
            (b"# Ours\nredis_url = redis://:hunter2@host\n\n[land]\n", 2),
            (b"\r\n\r\nredis_url = \"redis://:hunter2@host\r\n[land]\r\n", 3),
            (b"[land]\nhunter2\n", 2),
            (b"hunter2 = 1\n\nhunter2 = 2\n", 3),
            (b"[land]\ncheck = '''hunter2\n", 2),
            (b"[land]\ncheck = \"hunter2\xe9\"\n", 2),
        ];

        for (bytes, line) in cases {
            let problem = parse_values(bytes).expect_err("a syntax error");
            assert!(problem.starts_with(&format!("line {line}: ")), "{problem}");
            assert!(!problem.contains("hunter2"), "{problem}");
        }
    }
}
