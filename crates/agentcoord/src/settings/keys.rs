//! The table of all settings, which drives parsing, validation, `agentcoord config` and docs/reference/settings.md.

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

    /// The environment variable that sets it. Lists don't have one, because they'd need nested quoting.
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

    /// Whether it determines which workspace is used, and so whose locks a caller sees.
    pub(super) fn selects_workspace(&self) -> bool {
        [BACKEND, NAMESPACE, REDIS_URL, STATE_DIR].contains(self)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// The prefix of the settings that hold slot counts, such as `machine.build`.
pub(super) const SLOTS_PREFIX: &str = "machine.";

/// The maximum number of slots for one name.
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
    AGENT = "agent", NoFile, Text("a name or ID"),
        "the agent to run commands as";
    APPROVERS = "approvers", NeedsApproval, Text("a file"),
        "an SSH `allowed_signers` file; a vote only counts if it's signed with a key in this file";
    BACKEND = "backend", NeedsApproval, Choice(&["auto", "sqlite", "redis", "fallback"]),
        "the backend to use for a new workspace";
    CHECK = "check", NeedsApproval, Text("a command"),
        "the command that `land` and `try` run to test your changes";
    COLOR = "color", AnyFile, Choice(&["auto", "always", "never"]),
        "when to use color in tables";
    COMMIT_TRAILER = "commit.trailer", AnyFile, Trailer,
        "the git trailer that records which agent made a commit";
    DETECTION = "detection", NeedsApproval, timeout(limits::DETECTION),
        "how long Redis can be unresponsive before the workspace fails over to SQLite";
    DURABILITY = "durability", NeedsApproval, Choice(&["power", "process"]),
        "what acknowledged work survives on SQLite: with `power` it waits for the disk, and with `process` it only \
         survives a crash";
    HOOKS_HEAVY = "hooks.heavy", AnyFile, Commands,
        "additional commands that must wait for a build slot";
    HOOKS_MODE = "hooks.mode", AnyFile, Choice(&["auto", "warn", "off"]),
        "how hooks handle edits to locked files: `auto` blocks them, `warn` only warns, and `off` does nothing";
    HOOKS_ON_ERROR = "hooks.on_error", NeedsApproval, Choice(&["open", "closed"]),
        "what hooks do if the backend is unavailable: `open` allows edits, and `closed` blocks them";
    HOOKS_PROMPTS = "hooks.permission_prompts", NeedsApproval, Kind::Duration { default: 0, min: 0, max: HOUR },
        "how long a coding agent's permission prompt waits in your inbox for `approve` or `reject`; 0 keeps prompts \
         out of the inbox";
    HOOKS_SNAPSHOTS = "hooks.snapshots", NeedsApproval, Choice(&["on", "off"]),
        "whether hooks save uncommitted files for `agentcoord restore`";
    HOOKS_WAKE = "hooks.wake", NeedsApproval, Kind::Duration { default: 0, min: 0, max: HOUR },
        "how long an idle Claude Code can still be woken after its turn ends; waking it spends tokens, and 0 turns \
         waking off";
    LAND_AUTO_MERGE = "land.auto_merge", AnyFile, Choice(&["all", "prose", "off"]),
        "which files `land` merges automatically when both sides have made independent additions, instead of reporting \
         a conflict";
    LAND_ONTO = "land.onto", AnyFile, Text("a branch"),
        "the branch that `land` merges into; defaults to the main branch";
    LAND_REMOTE = "land.remote", UserFile, Text("a remote"),
        "the remote that `land` pushes the merged result to";
    LAND_REVIEW = "land.review", NeedsApproval, Text("a command"),
        "a command that gets each branch's diff before it's checked, and rejects it by failing";
    LAND_REVIEW_TIMEOUT = "land.review_timeout", AnyFile, timeout(HOUR / 2),
        "the time limit for a review";
    LAND_TIMEOUT = "land.timeout", AnyFile, timeout(HOUR / 2),
        "the time limit for each check, setup command, fetch or push";
    NAMESPACE = "namespace", NeedsApproval, Text("a name"),
        "the workspace's name; clones that use the same name and Redis server share a workspace";
    OUTPUT = "output", AnyFile, Choice(&["table", "json", "jsonl", "id"]),
        "the output format";
    REDIS_URL = "redis_url", NeedsApproval, Text("a URL"),
        "the Redis server to connect to";
    RETAINED = "retained", NeedsApproval, Number(limits::RETAINED),
        "how many finished tasks, threads, approvals and sessions to keep; each kind is counted separately";
    RETENTION = "retention", NeedsApproval, Kind::Duration { default: limits::RETENTION, min: 0, max: limits::DURATION },
        "how long to keep finished tasks, threads, approvals and sessions";
    RETURN_AFTER = "return_after", NeedsApproval, timeout(limits::RETURN_AFTER),
        "how long Redis must stay healthy before the workspace switches back to it";
    REVOKED_APPROVERS = "revoked_approvers", NeedsApproval, Text("a file"),
        "a file of revoked keys, whose signatures no longer count";
    SCRATCH_CACHE = "scratch.cache", AnyFile, Patterns,
        "additional build caches to keep in the scratch worktree between checks";
    SCRATCH_COPY = "scratch.copy", AnyFile, Patterns,
        "git-ignored files to copy into the scratch worktree";
    SCRATCH_LFS = "scratch.lfs", AnyFile, Choice(&["pointers", "content"]),
        "whether the merge queue checks out Git LFS files in full or leaves them as pointers";
    SCRATCH_LINK = "scratch.link", AnyFile, Patterns,
        "git-ignored files to link into the scratch worktree";
    SCRATCH_SKIP = "scratch.skip", AnyFile, Patterns,
        "submodules and git-ignored files to leave out of the scratch worktree";
    SETUP = "setup", NeedsApproval, Text("a command"),
        "the command that installs dependencies before the check runs";
    SETUP_INPUTS = "setup_inputs", AnyFile, Patterns,
        "all the files that `setup` depends on, so that it's skipped until one of them changes";
    SIGNING_KEY = "signing_key", UserFile, Text("a file"),
        "the SSH key to sign your votes with";
    STATE_DIR = "state_dir", NeedsApproval, Text("a directory"),
        "where to store the workspace's state; defaults to `agentcoord/` in the git directory";
    STUCK_AFTER = "stuck_after", AnyFile, Kind::Duration { default: limits::HUNG_THRESHOLD, min: 1, max: limits::DURATION },
        "how long an agent can go without progress before it's reported as stuck";
    TEAM_PROMPT = "team.prompt", NeedsApproval, Text("a text"),
        "instructions that `team` adds to every agent's prompt";
    WORKTREE_DIR = "worktree_dir", UserFile, Text("a directory"),
        "where checks and a team's agents get their worktrees, outside any repository; defaults to `~/.local/state`";
}
