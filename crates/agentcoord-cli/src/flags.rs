//! The global flags: those of every command.

use std::path::PathBuf;

use clap::{ArgAction, Args, ValueEnum};

use super::under_lock::UnderLock;
use crate::environment::variable;
use crate::output::{Colour, Format};

/// Flags of every command.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Act as this agent: a name, an id, or a unique id prefix [env: AGENTCOORD_AGENT]
    #[arg(id = "as", long, value_name = "AGENT", global = true)]
    pub(crate) agent: Option<String>,
    /// Refuse to write to tasks, the board, approvals or the audit log if this lock has been lost; takes the id from
    /// `locks acquire -o id` [env: AGENTCOORD_LOCK]
    #[arg(long, value_name = "LOCK", alias = "fence", global = true)]
    pub(crate) under_lock: Option<UnderLock>,
    /// URL of the Redis server [env: AGENTCOORD_REDIS_URL, REDIS_URL] [default: the workspace's saved URL]
    #[arg(long, value_name = "URL", global = true)]
    pub(crate) redis_url: Option<String>,
    /// Backend for a new workspace: auto, sqlite, redis or fallback [env: AGENTCOORD_BACKEND] [default: auto]
    #[arg(long, value_name = "WHICH", global = true)]
    pub(crate) backend: Option<String>,
    /// The state directory [env: AGENTCOORD_STATE_DIR] [default: agentcoord/ in the git directory]
    #[arg(long, value_name = "DIR", global = true)]
    pub(crate) state_dir: Option<String>,
    /// Name that separates this project's data from others [env: AGENTCOORD_NAMESPACE] [default: the saved one]
    #[arg(long, value_name = "NAME", global = true)]
    pub(crate) namespace: Option<String>,
    /// Output format: table, json, jsonl or id [env: AGENTCOORD_OUTPUT] [default: table]
    #[arg(short, long, value_enum, value_name = "FORMAT", global = true)]
    pub(crate) output: Option<Format>,
    /// Short for -o json
    #[arg(long, global = true, conflicts_with = "output")]
    pub(crate) json: bool,
    /// When to use colour: auto, always or never [env: NO_COLOR] [default: auto]
    #[arg(long, value_enum, value_name = "WHEN", global = true)]
    pub(crate) color: Option<Colour>,
    /// Print only results and errors
    #[arg(short, long, global = true)]
    pub(crate) quiet: bool,
    /// Log to stderr; -vv logs more
    #[arg(short, long, action = ArgAction::Count, global = true)]
    pub(crate) verbose: u8,
    /// Never prompt
    #[arg(long, global = true)]
    pub(crate) no_input: bool,
    /// Run as if started in this directory
    #[arg(short = 'C', value_name = "DIR", global = true)]
    pub(crate) directory: Option<PathBuf>,
}

impl Global {
    /// Returns the value that a flag gives to a setting, and the flag.
    pub(super) fn given(&self, key: &str) -> Option<(String, &'static str)> {
        let format = self.output.or(self.json.then_some(Format::Json));
        let (value, flag) = match key {
            "agent" => (self.agent.clone(), "--as"),
            "backend" => (self.backend.clone(), "--backend"),
            "color" => (self.color.as_ref().and_then(word), "--color"),
            "namespace" => (self.namespace.clone(), "--namespace"),
            "output" => (format.as_ref().and_then(word), "--output"),
            "redis_url" => (self.redis_url.clone(), "--redis-url"),
            "state_dir" => (self.state_dir.clone(), "--state-dir"),
            _ => return None,
        };
        Some((value?, flag))
    }

    /// Returns the format that flags and environment ask for, before the settings are resolved.
    pub(crate) fn format(&self) -> Format {
        let json = self.json.then_some(Format::Json);
        let variable = || variable("AGENTCOORD_OUTPUT").and_then(|word| parse(&word));
        self.output.or(json).or_else(variable).unwrap_or_default()
    }

    /// Returns the format for a command line that cannot be parsed, else as [`Global::format`].
    pub(crate) fn format_of_words(words: impl Iterator<Item = String>) -> Format {
        let mut global = Self::default();
        let mut previous = String::new();
        for word in words.take_while(|word| word != "--") {
            let value = word
                .strip_prefix("--output=")
                .or_else(|| word.strip_prefix("-o"))
                .filter(|v| !v.is_empty());
            let value = if matches!(previous.as_str(), "-o" | "--output") {
                Some(word.as_str())
            } else {
                value
            };
            global.output = value.and_then(parse).or(global.output);
            global.json |= word == "--json";
            previous = word;
        }
        global.format()
    }
}

/// Returns the word of a value.
fn word(value: &impl ValueEnum) -> Option<String> {
    Some(value.to_possible_value()?.get_name().to_owned())
}

/// Returns the value of a word; none for any other text.
pub(super) fn parse<T: ValueEnum>(word: &str) -> Option<T> {
    T::from_str(word, false).ok()
}
