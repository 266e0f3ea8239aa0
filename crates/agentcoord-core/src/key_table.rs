//! The `key` table, which holds every kind of record that has no table of its own.
//!
//! An earlier release can't read a new table, and drops a record's new fields. But every release stores, copies and
//! expires a [`KeyRecord`](crate::request::KeyRecord), whatever its key. So anything new is a [typed record](typed)
//! here.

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
    /// `letter-key/TASK_ID/KEY`, for a message to a task. It lasts as long as the task.
    LetterKey = "letter-key/",

    // Released formats, which each use `key` and `digest` in their own way.

    /// `leave/AGENT` expires when the agent's snooze runs out.
    AgentSnooze = "leave/",
    /// `successor/ADDRESS` says who has taken over an inbox. See `machine/succession.rs`.
    Successor = "successor/",
    /// `outcome/SUBJECT` is the subject's latest outcome. See `history/outcome.rs`.
    Outcome = "outcome/",
    /// `history/TABLE/AGE/COUNT` says how far a prune has come. See `machine/history/pass.rs`.
    PrunePass = "history/",
    /// `saved/TASK_ID/KIND/NAME` is a saved step. See `workflow/record.rs`. A release can't replay a task that has an
    /// unknown kind of step, so only add a kind to stop it from doing so.
    SavedStep = "saved/",
    /// `wait/TASK` is the wait that a task is parked in. See `machine/workflow/waits.rs`.
    Wait = "wait/",
    /// `cancel/TASK/FATE` lists subtasks that have yet to be cancelled, and `cancel/selection/SEQ` lists any other
    /// tasks. See `machine/task/cancelling.rs`.
    Cancellation = "cancel/",

    // This one is always due, so as a typed record it would count as missing.

    /// `catch-up/` has the index position from which waits have yet to be corrected. See `machine/calendar.rs`.
    CatchUp = "catch-up/",

    // Nearly every new task changes one of these, and a typed record would take much longer to write.

    /// `tagged/TAG/PAGE` lists some of the tasks that have a tag. See `task/tag_list.rs`.
    TagPage = "tagged/",

    // Markers, which have nothing but a key. See `machine/task/line.rs`.

    /// `line/LINE/RANK/TASK` is the position of a task that a group or a pause is holding back.
    Position = "line/",
    /// `sweep/TAG` is due when more tasks with this tag have to join or leave a line, which is usually at once.
    Sweep = "sweep/",
    /// `roster/ROSTER/GROUP/TASK` lists a task in one of a group's rosters. See `task/group.rs`.
    Roster = "roster/",
    /// `parked/TASK` lists a parked task. An earlier release leaves it behind when it cancels the task.
    Parked = "parked/",
    /// `long/SEQ/TASK/TASK_ID` lists a task whose steps may outlive it. See `workflow/long.rs`.
    LongTask = "long/",

    // Typed records. New kinds go here.

    /// `calls/TASK_ID` is the record of a task's call log.
    CallLog = "calls/" as crate::workflow::CallLogRecord,
    /// `mailbox/TASK_ID` counts the messages that a task has been sent.
    Mailbox = "mailbox/" as crate::workflow::MailboxRecord,
    /// `letter/TASK_ID/NUMBER` is one of those messages.
    Letter = "letter/" as crate::workflow::LetterRecord,
    /// `calendar-start/` tells approvals from those that were requested before the upgrade.
    CalendarStart = "calendar-start/" as crate::approval::CalendarStart,
    /// `limiter/NAME` says how far ahead a limiter's quotas have been spent.
    Limiter = "limiter/" as crate::limiter::LimiterRecord,
    /// `schedule/all/NAME` has a schedule's times, and its last and next run.
    Schedule = "schedule/" as crate::schedule::Schedule,
    /// `delay/TASK` has the wall time at which a long snooze or retry delay ends.
    Delay = "delay/" as crate::task::DelayRecord,
    /// `group/NAME` has a group's limit, and the tasks that it has admitted.
    Group = "group/" as crate::task::Group,
    /// `member/TASK_ID` is the group that a task was created in.
    Membership = "member/" as crate::task::Membership,
    /// `group-history/` says from which task on every group lists its finished tasks.
    HistoryStart = "group-history/" as crate::task::HistoryStart,
    /// `extras/TASK_ID` has a task's trace context, its cleanups' tag, the latest of those, and when it was requeued.
    Extras = "extras/" as crate::task::TaskExtras,
    /// `ending/TASK_ID` is the ending that a cleanup task was created for.
    Ending = "ending/" as crate::task::TaskEnding,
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
    /// `skipped/PRIORITY/REQUIREMENTS` says how far a claim without tags can skip ahead.
    Skipped = "skipped/" as crate::task::SkippedTasks,
    /// `spared/AGE/COUNT` says how far a prune with these limits can skip ahead.
    Spared = "spared/" as crate::history::SparedTasks,
    /// `imported/TASK_ID` is what's left of an imported task that was completed, and then pruned.
    PrunedImport = "imported/" as crate::history::PrunedImport,
    /// `sample/NAME` has a member of each type.
    #[cfg(test)]
    Sample = "sample/" as typed::Sample,
}

impl KeyKind {
    /// Returns the kind of the record with this key, or `None` if only a later version knows it.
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
        folder_range(expires, &self.key(folder))
    }

    /// Like [`KeyKind::entries_under`], for all the records of this kind.
    pub(crate) fn all_entries(self) -> Range {
        folder_range(NEVER, self.prefix().trim_end_matches('/'))
    }
}

fn folder_range(expires: LeaseMs, folder: &str) -> Range {
    // `0` is the character after the slash.
    Range {
        from: index::idle(expires, Table::Key, &format!("{folder}/")).0,
        to: index::idle(expires, Table::Key, &format!("{folder}0")).0,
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
