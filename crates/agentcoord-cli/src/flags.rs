//! The global options, which every command accepts.

use std::path::PathBuf;

use agentcoord::settings::{Overrides, Settings, keys};
use agentcoord_caller::UnderLock;
use agentcoord_util::environment::Environment;
use agentcoord_views::context::Options;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Colour, Format};
use clap::{ArgAction, Args, ValueEnum};

/// Options that every command accepts.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Act as this agent: a name, an ID, or a unique ID prefix [env: AGENTCOORD_AGENT]
    #[arg(id = "as", long, value_name = "AGENT", global = true)]
    pub(crate) agent: Option<String>,
    /// Refuse to make changes unless this lock is still held. Get its ID from `locks acquire -o id`. Applies to tasks,
    /// the board, approvals and the audit log [env: AGENTCOORD_LOCK]
    #[arg(long, value_name = "LOCK", global = true)]
    pub(crate) under_lock: Option<UnderLock>,
    /// URL of the Redis server [env: AGENTCOORD_REDIS_URL, REDIS_URL] [default: the workspace's saved URL]
    #[arg(long, value_name = "URL", global = true)]
    pub(crate) redis_url: Option<String>,
    /// Backend for a new workspace: auto, sqlite, redis or fallback [env: AGENTCOORD_BACKEND] [default: auto]
    #[arg(long, value_name = "WHICH", global = true)]
    pub(crate) backend: Option<String>,
    /// Where to store the workspace's data [env: AGENTCOORD_STATE_DIR] [default: agentcoord/ in the git directory]
    #[arg(long, value_name = "DIR", global = true)]
    pub(crate) state_dir: Option<String>,
    /// A name that keeps this project's data separate from other projects' data [env: AGENTCOORD_NAMESPACE] [default:
    /// the namespace that this workspace already uses]
    #[arg(long, value_name = "NAME", global = true)]
    pub(crate) namespace: Option<String>,
    /// Output format: table, json, jsonl or id [env: AGENTCOORD_OUTPUT] [default: table]
    #[arg(short, long, value_enum, value_name = "FORMAT", global = true)]
    pub(crate) output: Option<FormatFlag>,
    /// Short for -o json
    #[arg(long, global = true, conflicts_with = "output")]
    pub(crate) json: bool,
    /// When to use color: auto, always or never [env: NO_COLOR] [default: auto]
    #[arg(long, value_enum, value_name = "WHEN", global = true)]
    pub(crate) color: Option<ColourFlag>,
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
    #[arg(short = 'C', value_name = "DIR", global = true, overrides_with = "directory")]
    pub(crate) directory: Option<PathBuf>,
}

impl Global {
    /// The settings that these flags override.
    pub(crate) fn overrides(&self) -> Overrides {
        Overrides::in_dir(self.directory.clone().unwrap_or_else(|| ".".into()))
            .with(keys::AGENT, self.agent.clone(), "--as")
            .with(keys::BACKEND, self.backend.clone(), "--backend")
            .with(keys::COLOR, self.color.and_then(value_name), "--color")
            .with(keys::NAMESPACE, self.namespace.clone(), "--namespace")
            .with(keys::OUTPUT, self.explicit_format().and_then(value_name), "--output")
            .with(keys::REDIS_URL, self.redis_url.clone(), "--redis-url")
            .with(keys::STATE_DIR, self.state_dir.clone(), "--state-dir")
    }

    /// Combines the flags with the resolved settings, if there are any.
    pub(crate) fn options(&self, settings: &Settings) -> Options {
        let format = settings.value(keys::OUTPUT).and_then(parse_value::<FormatFlag>);
        let colour = settings.value(keys::COLOR).and_then(parse_value);

        Options {
            format: format.map_or_else(|| self.early_format(), Format::from),
            colour: colour.or(self.color).map(Colour::from).unwrap_or_default(),
            quiet: self.quiet,
            no_input: self.no_input,
            verbose: self.verbose,
            under_lock: self.under_lock.clone(),
            directory: self.directory.clone(),
            overrides: Some(self.overrides()),
        }
    }

    fn explicit_format(&self) -> Option<FormatFlag> {
        self.output.or(self.json.then_some(FormatFlag::Json))
    }

    /// The format for errors that occur before the settings are resolved.
    pub(crate) fn early_format(&self) -> Format {
        let from_variable = || parse_value(&Environment::process().variable(&keys::OUTPUT.variable()?)?);
        self.explicit_format()
            .or_else(from_variable)
            .map(Format::from)
            .unwrap_or_default()
    }

    /// Picks the output format out of a command line that clap has rejected.
    pub(crate) fn guess_format(words: impl Iterator<Item = String>) -> Format {
        let mut global = Self::default();
        let mut previous = String::new();

        for word in words.take_while(|word| word != "--") {
            let value = if matches!(previous.as_str(), "-o" | "--output") {
                Some(word.as_str())
            } else {
                word.strip_prefix("--output=").or_else(|| word.strip_prefix("-o"))
            };

            global.output = value.and_then(parse_value).or(global.output);
            global.json |= word == "--json";
            previous = word;
        }
        global.early_format()
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum FormatFlag {
    /// Human-readable text.
    Table,
    /// A single JSON object.
    Json,
    /// One JSON object per line.
    Jsonl,
    /// Only IDs, one per line.
    Id,
}

impl From<FormatFlag> for Format {
    fn from(flag: FormatFlag) -> Self {
        match flag {
            FormatFlag::Table => Self::Table,
            FormatFlag::Json => Self::Json,
            FormatFlag::Jsonl => Self::Jsonl,
            FormatFlag::Id => Self::Id,
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum ColourFlag {
    /// Only on terminals that support it.
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

impl From<ColourFlag> for Colour {
    fn from(flag: ColourFlag) -> Self {
        match flag {
            ColourFlag::Auto => Self::Auto,
            ColourFlag::Always => Self::Always,
            ColourFlag::Never => Self::Never,
        }
    }
}

fn value_name(value: impl ValueEnum) -> Option<String> {
    Some(value.to_possible_value()?.get_name().to_owned())
}

fn parse_value<T: ValueEnum>(name: &str) -> Option<T> {
    T::from_str(name, false).ok()
}

/// Creates an error for a command line that couldn't be parsed.
pub(crate) fn to_usage_error(error: &clap::Error) -> CliError {
    let text = error.to_string();

    // The first paragraph is the error, which may list the missing arguments on lines of their own.
    let lines: Vec<&str> = text
        .lines()
        .map(str::trim)
        .take_while(|line| !line.is_empty())
        .collect();
    let message = lines.join(" ");
    CliError::new(
        Exit::Invalid,
        "USAGE",
        message.strip_prefix("error: ").unwrap_or(&message),
    )
}
