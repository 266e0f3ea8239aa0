//! The `key` table, which holds idempotency keys, and the small records that have no table of their own.
//!
//! Each of them can expire. A [typed record](typed) needs no code besides its struct, but is slower to write than a
//! table's record and has no index entries, so nothing that's stored for each task belongs here.

pub(crate) mod typed;

use std::fmt::Display;

use crate::table::{Range, Table, index};
use crate::time::{LeaseMs, NEVER};

/// Declares the kinds, each as `Kind = "prefix/"`. A typed one is followed by `as` and the path of its struct.
macro_rules! key_kinds {
    ($($(#[doc = $doc:literal])* $(#[cfg($when:meta)])? $kind:ident = $prefix:literal $(as $record:ty)?,)+) => {
        /// A kind of record in the `key` table. Scripts have the same ones, as `key_kinds.NAME`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum KeyKind {
            $($(#[doc = $doc])* $(#[cfg($when)])? $kind,)+
        }

        impl KeyKind {
            pub(crate) const ALL: &[Self] = &[$($(#[cfg($when)])? Self::$kind,)+];

            /// Returns what the keys of this kind start with.
            pub(crate) fn prefix(self) -> &'static str {
                match self { $($(#[cfg($when)])? Self::$kind => $prefix,)+ }
            }

            /// Returns the members of a typed kind with their defaults, as a JSON object.
            pub(crate) fn defaults(self) -> Option<serde_json::Value> {
                match self {
                    $($(#[cfg($when)])? Self::$kind => None$(.or(serde_json::to_value(<$record>::default()).ok()))?,)+
                }
            }
        }

        $($(#[cfg($when)])? const _: () = {
            $(impl typed::TypedRecord for $record { const KIND: KeyKind = KeyKind::$kind; })?
        };)+
    };
}

key_kinds! {
    // Idempotency keys. `key` is what was created, and `digest` identifies the request.

    /// `task/KEY`.
    TaskKey = "task/",
    /// `kept-task/KEY` takes over from that after a day. See `machine/task/keys.rs`.
    KeptTaskKey = "kept-task/",
    /// `approval/KEY`.
    ApprovalKey = "approval/",
    /// `thread/KEY`.
    ThreadKey = "thread/",
    /// `message/KEY`, for a message on the board.
    MessageKey = "message/",

    // These each use `key` and `digest` in their own way.

    /// `leave/AGENT` expires when the agent's snooze runs out.
    AgentSnooze = "leave/",
    /// `successor/ADDRESS` says who has taken over an inbox. See `machine/succession.rs`.
    Successor = "successor/",
    /// `outcome/SUBJECT` is the subject's latest outcome. See `history/outcome.rs`.
    Outcome = "outcome/",
    /// `history/TABLE/AGE/COUNT` says how far a prune has come. See `machine/history/pass.rs`.
    PrunePass = "history/",
    /// `cancel/TASK/FATE` lists subtasks that have yet to be cancelled, and `cancel/selection/SEQ` lists any other
    /// tasks. See `machine/task/cancelling.rs`.
    Cancellation = "cancel/",

    // These are due at once, so as typed records they would count as missing.

    /// `catch-up/` has the index position from which waits have yet to be corrected. See `machine/calendar.rs`.
    CatchUp = "catch-up/",
    /// `sweep/TAG` is due when more tasks with this tag have to join or leave a line. See `machine/task/line.rs`.
    Sweep = "sweep/",

    // Typed records.

    /// `calls/TASK_ID` is the record of a task's call log.
    CallLog = "calls/" as crate::workflow::CallLogRecord,
    /// `limiter/NAME` says how far ahead a limiter's quotas have been spent.
    Limiter = "limiter/" as crate::limiter::LimiterRecord,
    /// `schedule/all/NAME` has a schedule's times, and its last and next run.
    Schedule = "schedule/" as crate::schedule::Schedule,
    /// `stopping/TASK` is the run of a cancelled task, until it has stopped.
    Stopping = "stopping/" as crate::task::StoppingRun,
    /// `pause/tag/TAG` says who has paused the tasks with a tag.
    Pause = "pause/" as crate::task::Pause,
    /// `worker/SESSION` has the tags that a live session claims tasks by. Every process has one.
    Worker = "worker/" as crate::agent::WorkerRecord,
    /// `vacancy/open/CAPABILITIES/TAG` says that a worker has been lost.
    Vacancy = "vacancy/" as crate::agent::Vacancy,
    /// `last-worker/TAG` says which worker with a tag was the last to exit cleanly.
    LastWorker = "last-worker/" as crate::agent::LastWorker,
    /// `runs/tag/TAG` has the last runs of a tag's former workers, and their crashes.
    Runs = "runs/" as crate::agent::TagRuns,
    /// `data-loss/` says when the backend was last found to have lost data.
    DataLoss = "data-loss/" as crate::audit::DataLoss,
    /// `workforce/` says what kinds of agents the workspace has had.
    Workforce = "workforce/" as crate::agent::Workforce,
    /// `backlog/` has the last two counts of the ready tasks.
    Backlog = "backlog/" as crate::task::BacklogSamples,
    /// `spared/AGE/COUNT` says how far a prune with these limits can skip ahead.
    Spared = "spared/" as crate::history::SparedTasks,
    /// `sample/NAME` has a member of each type.
    #[cfg(test)]
    Sample = "sample/" as typed::Sample,
}

impl KeyKind {
    /// Returns the kind of the record with this key.
    pub(crate) fn from_key(key: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| key.starts_with(kind.prefix()))
    }

    /// Returns the key of the record with this name.
    pub(crate) fn key(self, name: impl Display) -> String {
        format!("{}{name}", self.prefix())
    }

    /// Returns the index entries of the records whose names start with `folder` and a slash, in order.
    ///
    /// The index is sorted by expiry first, so this only finds records that never expire.
    pub(crate) fn entries_under(self, folder: impl Display) -> Range {
        self.entries_expiring_at(NEVER, folder)
    }

    /// Like [`KeyKind::entries_under`], for the records that expire at exactly this time.
    pub(crate) fn entries_expiring_at(self, expires: LeaseMs, folder: impl Display) -> Range {
        let folder = self.key(folder);
        // `0` is the character after the slash.
        Range {
            from: index::idle(expires, Table::Key, &format!("{folder}/")).0,
            to: index::idle(expires, Table::Key, &format!("{folder}0")).0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_a_folder_of_its_own() {
        for kind in KeyKind::ALL {
            assert_eq!(kind.prefix().find('/'), Some(kind.prefix().len() - 1), "{kind:?}");
            assert_eq!(KeyKind::from_key(&kind.key("task/name")), Some(*kind));
        }
    }
}
