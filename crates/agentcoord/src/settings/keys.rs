//! The table of all settings. Parsing, validation, `agentcoord config` and docs/reference/settings.md are all driven by it.

use std::fmt;
use std::time::Duration;

use agentcoord_core::limits;

use self::Scope::{AnyFile, NeedsApproval, NoFile, UserFile};
use super::kind::Kind::{self, Choice, Commands, Number, Patterns, Text, Trailer};

/// Which settings files may set a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The repository's file or the user's. The key can't do harm in a hostile repository.
    AnyFile,
    /// Either file, but the repository's only after `agentcoord trust`. These keys determine where state goes, what
    /// runs, which votes count or what gets deleted.
    NeedsApproval,
    /// Only the user's file, because the value is personal.
    UserFile,
    /// Neither file. The value identifies one agent, and every shell would become that agent.
    NoFile,
}

/// The definition of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Key {
    /// Its name in the files. `section.name` is `name` under `[section]`.
    pub name: &'static str,
    /// Which files may set it.
    pub scope: Scope,
    /// What values it takes.
    pub kind: &'static Kind,
    /// What it does, for the reference.
    pub purpose: &'static str,
}

impl Key {
    /// Looks up a setting by name. Slot counts, such as `machine.build`, aren't in the table.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        ALL.iter().copied().find(|key| key.name == name)
    }

    /// The environment variable that sets it. Lists have none, because that would take nested quotes.
    #[must_use]
    pub fn variable(&self) -> Option<String> {
        if self.kind.is_list() {
            return None;
        }
        Some(format!("AGENTCOORD_{}", self.name.to_uppercase().replace('.', "_")))
    }

    /// Whether it holds a shell command. These don't affect where state goes, so each is approved separately.
    pub(super) fn is_command(&self) -> bool {
        [CHECK, SETUP].contains(self)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// The prefix of the settings that hold slot counts, such as `machine.build`.
pub(super) const SLOTS_PREFIX: &str = "machine.";

/// The most slots that one name can have.
pub const MAX_SLOTS: i64 = 64;

/// The longest that a permission prompt can wait for an answer. `init` gives hooks a longer timeout than this.
pub const MAX_PROMPT_WAIT: Duration = Duration::from_millis(HOUR);

const HOUR: u64 = 3_600_000;

/// A duration that controls a failover or a landing.
const fn timeout(default: u64) -> Kind {
    Kind::Duration {
        default,
        min: 20,
        max: 24 * HOUR,
    }
}

/// Defines a constant for each setting, and [`ALL`].
macro_rules! keys {
    ($($constant:ident = $name:literal, $scope:expr, $kind:expr, $purpose:literal;)+) => {
        $(
            #[doc = $purpose]
            pub const $constant: Key = Key { name: $name, scope: $scope, kind: &$kind, purpose: $purpose };
        )+

        /// All settings, sorted by name.
        pub const ALL: &[Key] = &[$($constant),+];
    };
}

keys! {
    AGENT = "agent", NoFile, Text("a name or an id"),
        "the agent that commands act for";
    APPROVERS = "approvers", NeedsApproval, Text("a file"),
        "the allowed signers: only their signed votes count";
    BACKEND = "backend", NeedsApproval, Choice(&["auto", "sqlite", "redis", "fallback"]),
        "the backend for a new workspace";
    CHECK = "check", NeedsApproval, Text("a command"),
        "tests a state of the repository";
    COLOR = "color", AnyFile, Choice(&["auto", "always", "never"]),
        "when tables have colours";
    COMMIT_TRAILER = "commit.trailer", AnyFile, Trailer,
        "the trailer of a commit that names its agent";
    DETECTION = "detection", NeedsApproval, timeout(limits::DETECTION),
        "how long Redis may give no answer before the files serve";
    HOOKS_HEAVY = "hooks.heavy", AnyFile, Commands,
        "further commands that wait for their turn on the machine";
    HOOKS_MODE = "hooks.mode", AnyFile, Choice(&["auto", "warn", "off"]),
        "`warn` lets edits of locked files pass, with a note";
    HOOKS_ON_ERROR = "hooks.on_error", NeedsApproval, Choice(&["open", "closed"]),
        "`closed` refuses edits while no store answers";
    HOOKS_PROMPTS = "hooks.permission_prompts", NeedsApproval, Kind::Duration { default: 0, min: 0, max: HOUR },
        "how long people can answer a permission prompt; 0 is off";
    LAND_ONTO = "land.onto", AnyFile, Text("a branch"),
        "the branch on which the others land; without it, the main branch";
    LAND_REMOTE = "land.remote", UserFile, Text("a remote"),
        "where a landing pushes that branch";
    LAND_TIMEOUT = "land.timeout", AnyFile, timeout(HOUR / 2),
        "how long a check, its setup, a fetch or a push may take";
    NAMESPACE = "namespace", NeedsApproval, Text("a name"),
        "the workspace that several clones share";
    OUTPUT = "output", AnyFile, Choice(&["table", "json", "jsonl", "id"]),
        "the form of answers";
    REDIS_URL = "redis_url", NeedsApproval, Text("a URL"),
        "the Redis server";
    RETAINED = "retained", NeedsApproval, Number(limits::RETAINED),
        "how many ended tasks (threads, approvals, sessions) are kept";
    RETENTION = "retention", NeedsApproval, Kind::Duration { default: limits::RETENTION, min: 0, max: limits::DURATION },
        "how long these are kept";
    RETURN_AFTER = "return_after", NeedsApproval, timeout(limits::RETURN_AFTER),
        "how long Redis must be healthy before it serves again";
    REVOKED_APPROVERS = "revoked_approvers", NeedsApproval, Text("a file"),
        "keys whose signatures do not count";
    SCRATCH_CACHE = "scratch.cache", AnyFile, Patterns,
        "more build caches to keep in the scratch worktree between checks";
    SCRATCH_COPY = "scratch.copy", AnyFile, Patterns,
        "ignored files to copy into the scratch worktree";
    SCRATCH_LFS = "scratch.lfs", AnyFile, Choice(&["pointers", "content"]),
        "what a landing's check gets for Git LFS files";
    SCRATCH_LINK = "scratch.link", AnyFile, Patterns,
        "ignored files to link into the scratch worktree";
    SCRATCH_SKIP = "scratch.skip", AnyFile, Patterns,
        "ignored files and submodules to leave out of the scratch worktree";
    SETUP = "setup", NeedsApproval, Text("a command"),
        "installs the dependencies before the check";
    SIGNING_KEY = "signing_key", UserFile, Text("a file"),
        "the key that signs your votes";
    STATE_DIR = "state_dir", NeedsApproval, Text("a directory"),
        "where the workspace is stored; else in the git directory";
    STUCK_AFTER = "stuck_after", AnyFile, Kind::Duration { default: limits::HUNG_THRESHOLD, min: 1, max: limits::DURATION },
        "how long an agent may make no progress before it is stuck";
}
