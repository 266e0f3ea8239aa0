//! Why a configuration file can't be changed.

use serde::{Serialize, Serializer};

/// Why a configuration file can't be changed. Each message is meant to follow the file's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum ConfigError {
    #[error("it is outside the repository")]
    OutsideRepository,

    #[error("{0}")]
    Unreadable(String),

    #[error("it is not UTF-8")]
    NotUtf8,

    #[error("it starts with a byte order mark, which JSON doesn't allow; save it as UTF-8 without one")]
    ByteOrderMark,

    #[error("it is not valid JSON: {0}")]
    InvalidJson(String),

    #[error("it does not contain an object")]
    NoRootObject,

    #[error("`{key}` is not an object")]
    NotAnObject { key: &'static str },

    #[error("`hooks.{event}` is not a list")]
    NotAHookList { event: &'static str },

    #[error("`permissions.allow` is not a list")]
    NotARuleList,

    #[error("it is not valid TOML: {message} on line {line}")]
    InvalidToml { message: String, line: usize },

    #[error("{other_file} has hooks too, and {coding_agent} reads only one of the two files; move them here")]
    CompetingHooks {
        other_file: &'static str,
        coding_agent: &'static str,
    },

    #[error("it already exists; add `{command}` to it")]
    ForeignFile { command: String },

    #[error("it is a `{interpreter}` script; make it run `{command}` and fail if that exits with 4")]
    NotAShellScript { interpreter: String, command: &'static str },

    #[error("`core.hooksPath` points outside this repository; add this line to the file: {line}")]
    SharedGitHooks { line: &'static str },

    #[error("git ignores the file, because it is not executable; run: chmod +x {quoted_path}")]
    NotExecutable { quoted_path: String },

    #[error("could not write it, because it changed in the meantime; run `agentcoord init` again")]
    ChangedSincePlanned,

    #[error("could not write it, because it is read-only; make it writable and run `agentcoord init` again")]
    ReadOnly,

    #[error("could not write it: {0}")]
    Unwritable(String),
}

impl Serialize for ConfigError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
