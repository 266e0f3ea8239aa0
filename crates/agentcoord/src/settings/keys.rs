//! All settings, one row each. Reading, checking, `agentcoord config` and docs/settings.md use these rows.

use std::time::Duration;

use agentcoord::core::limits;
use agentcoord::core::time::NEVER;

use crate::clock::duration;

/// Which files may set a key. Keys that decide where state goes, which votes count or what is deleted need a person's
/// approval in a repository's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Right {
    /// Both files: the key changes only how answers look, and whether hooks refuse edits.
    Free,
    /// Both files, the repository's after `agentcoord trust`.
    Asked,
    /// Only the user's file: the value belongs to one person.
    Own,
    /// No file: the value belongs to one agent, and every shell would be that agent.
    Never,
}

/// What a value may be.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    /// Any text. It is described here for people.
    Text(&'static str),
    /// One of these words; the first one is the default.
    Word(&'static [&'static str]),
    /// A duration: the default, the shortest and the longest one, in milliseconds.
    Span(u64, [u64; 2]),
    /// A whole number, with its default.
    Number(u64),
    /// The name of a trailer, as git allows it.
    Trailer,
    /// A list of commands.
    Commands,
    /// A list of file patterns.
    Patterns,
}

impl Kind {
    /// Returns whether a text is such a value.
    pub(super) fn fits(self, text: &str) -> bool {
        match self {
            Self::Text(_) | Self::Commands | Self::Patterns => true,
            Self::Word(words) => words.contains(&text),
            Self::Span(_, [least, most]) => {
                duration::parse(text).is_ok_and(|span| (least..=most).contains(&duration::millis(span)))
            }
            Self::Number(_) => text.parse().is_ok_and(|number: u64| number <= NEVER),
            Self::Trailer => !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-'),
        }
    }

    /// Says what is allowed.
    pub(crate) fn allowed(self) -> String {
        match self {
            Self::Text(what) => what.to_owned(),
            Self::Word(words) => words.join(", "),
            Self::Span(_, [least, most]) => {
                let most = if most == limits::DURATION {
                    "ten years".to_owned()
                } else {
                    duration::short(most)
                };
                let from = if least > 0 {
                    format!("from {least}ms to")
                } else {
                    "of at most".to_owned()
                };
                format!("a duration {from} {most}, such as 500ms, 15m or a number of seconds")
            }
            Self::Number(_) => "a whole number below 2^53".to_owned(),
            Self::Trailer => "letters, digits and dashes, such as Agent".to_owned(),
            Self::Commands => "a list of commands, such as [\"./check.sh\"]".to_owned(),
            Self::Patterns => "a list of patterns, such as [\"data\"]".to_owned(),
        }
    }

    /// Returns the value that counts when no source sets one.
    pub(crate) fn default(self) -> Option<String> {
        match self {
            Self::Word(words) => Some(words[0].to_owned()),
            Self::Span(default, _) => Some(duration::short(default)),
            Self::Number(default) => Some(default.to_string()),
            Self::Text(_) | Self::Trailer | Self::Commands | Self::Patterns => None,
        }
    }
}

/// A setting.
#[derive(Debug)]
pub(crate) struct Key {
    /// Its name in the files; `section.name` is `name` in `[section]`.
    pub(crate) name: &'static str,
    pub(crate) right: Right,
    pub(crate) kind: Kind,
    /// What it does, for people.
    pub(crate) purpose: &'static str,
}

impl Key {
    /// Returns the variable that sets it. A list has none: a variable would need quotes within quotes.
    pub(crate) fn variable(&self) -> Option<String> {
        let name = || format!("AGENTCOORD_{}", self.name.to_uppercase().replace('.', "_"));
        (!matches!(self.kind, Kind::Commands | Kind::Patterns)).then(name)
    }
}

pub(crate) const BACKEND: &str = "backend";
pub(crate) const CHECK: &str = "check";
pub(crate) const COMMIT_TRAILER: &str = "commit.trailer";
pub(super) const DETECTION: &str = "detection";
pub(super) const HOOKS_HEAVY: &str = "hooks.heavy";
pub(crate) const HOOKS_MODE: &str = "hooks.mode";
pub(crate) const HOOKS_ON_ERROR: &str = "hooks.on_error";
pub(super) const HOOKS_PROMPTS: &str = "hooks.permission_prompts";
pub(crate) const LAND_ONTO: &str = "land.onto";
pub(crate) const LAND_REMOTE: &str = "land.remote";
pub(crate) const LAND_TIMEOUT: &str = "land.timeout";
pub(super) const RETAINED: &str = "retained";
pub(super) const RETENTION: &str = "retention";
pub(super) const RETURN_AFTER: &str = "return_after";
pub(crate) const SCRATCH_CACHE: &str = "scratch.cache";
pub(crate) const SCRATCH_COPY: &str = "scratch.copy";
pub(crate) const SCRATCH_LFS: &str = "scratch.lfs";
pub(crate) const SCRATCH_LINK: &str = "scratch.link";
pub(crate) const SCRATCH_SKIP: &str = "scratch.skip";
pub(crate) const SETUP: &str = "setup";
pub(crate) const STUCK_AFTER: &str = "stuck_after";

/// The settings that hold shell commands. They don't affect where state goes, so each is approved separately.
pub(super) const COMMANDS: [&str; 2] = [CHECK, SETUP];

/// The settings of slots are `machine.build` and any other name. They belong to a person's machine.
pub(crate) const SLOTS: &str = "machine.";
/// The most slots of a name.
pub(crate) const MOST_SLOTS: i64 = 64;

/// The longest wait of a permission prompt. `init` configures hooks that may take longer.
pub(crate) const LONGEST_PROMPT: Duration = Duration::from_secs(3_600);

const HOUR: u64 = 3_600_000;
/// Bounds of the times that control failovers and landings.
const WORK: [u64; 2] = [20, 24 * HOUR];

/// All settings, in the order of their names.
pub(crate) const KEYS: &[Key] = {
    use Kind::{Commands, Number, Patterns, Span, Text, Trailer, Word};
    use Right::{Asked, Free, Never, Own};
    const fn key(name: &'static str, right: Right, kind: Kind, purpose: &'static str) -> Key {
        Key {
            name,
            right,
            kind,
            purpose,
        }
    }
    &[
        key(
            "agent",
            Never,
            Text("a name or an id"),
            "the agent that commands act for",
        ),
        key(
            "approvers",
            Asked,
            Text("a file"),
            "the allowed signers: only their signed votes count",
        ),
        key(
            BACKEND,
            Asked,
            Word(&["auto", "sqlite", "redis", "fallback"]),
            "the backend for a new workspace",
        ),
        key(CHECK, Asked, Text("a command"), "tests a state of the repository"),
        key(
            "color",
            Free,
            Word(&["auto", "always", "never"]),
            "when tables have colours",
        ),
        key(
            COMMIT_TRAILER,
            Free,
            Trailer,
            "the trailer of a commit that names its agent",
        ),
        key(
            DETECTION,
            Asked,
            Span(limits::DETECTION, WORK),
            "how long Redis may give no answer before the files serve",
        ),
        key(
            HOOKS_HEAVY,
            Free,
            Commands,
            "further commands that wait for their turn on the machine",
        ),
        key(
            HOOKS_MODE,
            Free,
            Word(&["auto", "warn", "off"]),
            "`warn` lets edits of locked files pass, with a note",
        ),
        key(
            HOOKS_ON_ERROR,
            Asked,
            Word(&["open", "closed"]),
            "`closed` refuses edits while no store answers",
        ),
        key(
            HOOKS_PROMPTS,
            Asked,
            Span(0, [0, HOUR]),
            "how long people can answer a permission prompt; 0 is off",
        ),
        key(
            LAND_ONTO,
            Free,
            Text("a branch"),
            "the branch on which the others land; without it, the main branch",
        ),
        key(LAND_REMOTE, Own, Text("a remote"), "where a landing pushes that branch"),
        key(
            LAND_TIMEOUT,
            Free,
            Span(HOUR / 2, WORK),
            "how long a check, its setup, a fetch or a push may take",
        ),
        key(
            "namespace",
            Asked,
            Text("a name"),
            "the workspace that several clones share",
        ),
        key(
            "output",
            Free,
            Word(&["table", "json", "jsonl", "id"]),
            "the form of answers",
        ),
        key("redis_url", Asked, Text("a URL"), "the Redis server"),
        key(
            RETAINED,
            Asked,
            Number(limits::RETAINED),
            "how many ended tasks (threads, approvals, sessions) are kept",
        ),
        key(
            RETENTION,
            Asked,
            Span(limits::RETENTION, [0, limits::DURATION]),
            "how long these are kept",
        ),
        key(
            RETURN_AFTER,
            Asked,
            Span(limits::RETURN_AFTER, WORK),
            "how long Redis must be healthy before it serves again",
        ),
        key(
            "revoked_approvers",
            Asked,
            Text("a file"),
            "keys whose signatures do not count",
        ),
        key(
            SCRATCH_CACHE,
            Free,
            Patterns,
            "more build caches to keep in the scratch worktree between checks",
        ),
        key(
            SCRATCH_COPY,
            Free,
            Patterns,
            "ignored files to copy into the scratch worktree",
        ),
        key(
            SCRATCH_LFS,
            Free,
            Word(&["pointers", "content"]),
            "what a landing's check gets for Git LFS files",
        ),
        key(
            SCRATCH_LINK,
            Free,
            Patterns,
            "ignored files to link into the scratch worktree",
        ),
        key(
            SCRATCH_SKIP,
            Free,
            Patterns,
            "ignored files and submodules to leave out of the scratch worktree",
        ),
        key(
            SETUP,
            Asked,
            Text("a command"),
            "installs the dependencies before the check",
        ),
        key("signing_key", Own, Text("a file"), "the key that signs your votes"),
        key(
            "state_dir",
            Asked,
            Text("a directory"),
            "where the workspace is stored; else in the git directory",
        ),
        key(
            STUCK_AFTER,
            Free,
            Span(limits::HUNG_THRESHOLD, [1, limits::DURATION]),
            "how long an agent may make no progress before it is stuck",
        ),
    ]
};

/// Returns the setting of a name; none for slots and unknown names.
pub(crate) fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}
