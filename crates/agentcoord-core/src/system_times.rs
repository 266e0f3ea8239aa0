//! The times in records and listings as `SystemTime`s. Each method reads the field of the same name, which holds
//! milliseconds since the Unix epoch.

use std::time::SystemTime;

use crate::agent::Agent;
use crate::approval::{ApprovalRecord, Vote};
use crate::audit::AuditEntry;
use crate::board::{Message, ThreadRecord};
use crate::lock::{Lock, LockRecord, LockTicketRecord};
use crate::record::Event;
use crate::schedule::Schedule;
use crate::task::{FailedAttemptRecord, Task, TaskRecord};
use crate::time::system_time;

impl Schedule {
    /// Returns when the schedule's next task is due.
    #[must_use]
    pub fn next_run(&self) -> SystemTime {
        system_time(self.next_run)
    }

    /// Returns when the schedule last created a task.
    #[must_use]
    pub fn last_run(&self) -> Option<SystemTime> {
        self.last_run.map(system_time)
    }
}

impl TaskRecord {
    /// Returns when the task was created.
    #[must_use]
    pub fn created_at(&self) -> SystemTime {
        system_time(self.created_at)
    }

    /// Returns when the task was claimed.
    #[must_use]
    pub fn claimed_at(&self) -> Option<SystemTime> {
        self.claimed_at.map(system_time)
    }

    /// Returns when the task finished, whether or not it succeeded.
    #[must_use]
    pub fn completed_at(&self) -> Option<SystemTime> {
        self.completed_at.map(system_time)
    }

    /// Returns the earliest time at which the task can be claimed.
    #[must_use]
    pub fn not_before(&self) -> Option<SystemTime> {
        self.not_before.map(system_time)
    }
}

impl Task {
    /// Returns an estimate of when the claim expires.
    #[must_use]
    pub fn deadline_at(&self) -> Option<SystemTime> {
        self.deadline_at.map(system_time)
    }

    /// Returns an estimate of when the task will be retried.
    #[must_use]
    pub fn next_attempt_at(&self) -> Option<SystemTime> {
        self.next_attempt_at.map(system_time)
    }
}

impl FailedAttemptRecord {
    /// Returns when the attempt failed.
    #[must_use]
    pub fn at(&self) -> SystemTime {
        system_time(self.at)
    }
}

impl LockRecord {
    /// Returns when the lock was acquired.
    #[must_use]
    pub fn since(&self) -> SystemTime {
        system_time(self.since)
    }
}

impl Lock {
    /// Returns an estimate of when the lock expires, or `None` if it lasts as long as its session.
    #[must_use]
    pub fn deadline_at(&self) -> Option<SystemTime> {
        self.deadline_at.map(system_time)
    }
}

impl LockTicketRecord {
    /// Returns when the request started waiting.
    #[must_use]
    pub fn since(&self) -> SystemTime {
        system_time(self.since)
    }
}

impl Agent {
    /// Returns when the agent's session began.
    #[must_use]
    pub fn started_at(&self) -> SystemTime {
        system_time(self.started_at)
    }

    /// Returns the time of the agent's last heartbeat.
    #[must_use]
    pub fn last_heartbeat(&self) -> SystemTime {
        system_time(self.last_heartbeat)
    }

    /// Returns when the agent last made progress.
    #[must_use]
    pub fn last_progress(&self) -> SystemTime {
        system_time(self.last_progress)
    }
}

impl ThreadRecord {
    /// Returns when the thread was opened.
    #[must_use]
    pub fn posted_at(&self) -> SystemTime {
        system_time(self.posted_at)
    }

    /// Returns when the thread was resolved.
    #[must_use]
    pub fn resolved_at(&self) -> Option<SystemTime> {
        self.resolved_at.map(system_time)
    }
}

impl Message {
    /// Returns when the message was posted.
    #[must_use]
    pub fn posted_at(&self) -> SystemTime {
        system_time(self.posted_at)
    }
}

impl ApprovalRecord {
    /// Returns when the approval was requested.
    #[must_use]
    pub fn requested_at(&self) -> SystemTime {
        system_time(self.requested_at)
    }

    /// Returns the deadline for a decision.
    #[must_use]
    pub fn expires_at(&self) -> SystemTime {
        system_time(self.expires_at)
    }

    /// Returns when the approval was decided.
    #[must_use]
    pub fn decided_at(&self) -> Option<SystemTime> {
        self.decided_at.map(system_time)
    }

    /// Returns when the approval was consumed.
    #[must_use]
    pub fn consumed_at(&self) -> Option<SystemTime> {
        self.consumed_at.map(system_time)
    }
}

impl Vote {
    /// Returns when the vote was cast.
    #[must_use]
    pub fn at(&self) -> SystemTime {
        system_time(self.at)
    }
}

impl AuditEntry {
    /// Returns when the entry was appended.
    #[must_use]
    pub fn at(&self) -> SystemTime {
        system_time(self.at)
    }
}

impl Event {
    /// Returns when the event happened.
    #[must_use]
    pub fn at(&self) -> SystemTime {
        system_time(self.at)
    }
}
