//! Parts of the lock rules that can be disabled, by hiding rows from the rules or by changing what clients do.

use agentcoord_core::Result;
use agentcoord_core::machine::rows::Rows;
use agentcoord_core::memory::MemoryRows;
use agentcoord_core::op::Blob;
use agentcoord_core::record::{Event, State};
use agentcoord_core::table::{Entry, Range, Table};

use super::{DEADLOCKS_ARE_REPORTED, FAIR_GRANTS, Scenario, THREE_OWNERS};

/// A part of the lock rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guard {
    /// Owners can be nested.
    Tree,
    /// A waiter that waits for the requester does not block it.
    SkipOwnWaiters,
    /// An owner waits for whatever its descendants wait for.
    DescendantWaits,
    /// Older waiters take precedence.
    Queue,
    /// Deadlocks are detected.
    DeadlockDetection,
    /// Waiters poll again, even when nothing was offered to them.
    Polling,
}

impl Guard {
    /// All parts.
    pub const ALL: [Self; 6] = [
        Self::Tree,
        Self::SkipOwnWaiters,
        Self::DescendantWaits,
        Self::Queue,
        Self::DeadlockDetection,
        Self::Polling,
    ];

    /// Returns the property that fails without this part, and a scenario that shows it.
    #[must_use]
    pub fn detecting_scenario(self) -> (&'static str, Scenario) {
        let (property, owners): (_, &[_]) = match self {
            Self::Tree => (FAIR_GRANTS, &[None, Some(0)]),
            Self::SkipOwnWaiters | Self::Queue => (FAIR_GRANTS, THREE_OWNERS.owners),
            Self::DescendantWaits => (DEADLOCKS_ARE_REPORTED, &[None, Some(0), None, Some(2)]),
            Self::DeadlockDetection | Self::Polling => (DEADLOCKS_ARE_REPORTED, THREE_OWNERS.owners),
        };

        let scenario = Scenario {
            owners,
            disabled: Some(self),
            ..THREE_OWNERS
        };
        (property, scenario)
    }
}

/// A filtered view of the rows, which hides some of them from the rules.
pub(super) struct FilteredRows<'a> {
    pub(super) rows: &'a mut MemoryRows,
    pub(super) disabled: Option<Guard>,
}

impl FilteredRows<'_> {
    fn hides(&self, range: &Range, entry: &Entry) -> bool {
        let parts = entry.parts();
        // The range for an owner and its guards, and the range for all its descendants, end like this.
        let is_wide = range.to.ends_with(b"0");
        match (self.disabled, parts[0]) {
            (Some(Guard::SkipOwnWaiters), "held") => !is_wide,
            (Some(Guard::DeadlockDetection), "held" | "waits") => is_wide,
            (Some(Guard::Queue), "path") => parts[2].starts_with('w'),
            (Some(Guard::DescendantWaits), "waits") => {
                is_wide && !range.from.ends_with(format!("\0{}", parts[1]).as_bytes())
            }
            _ => false,
        }
    }
}

impl Rows for FilteredRows<'_> {
    fn state(&mut self) -> Result<State> {
        self.rows.state()
    }

    fn set_state(&mut self, state: &State) -> Result<()> {
        self.rows.set_state(state)
    }

    fn get(&mut self, table: Table, key: &str) -> Result<Option<Vec<u8>>> {
        self.rows.get(table, key)
    }

    fn put(&mut self, table: Table, key: &str, record: &[u8]) -> Result<()> {
        self.rows.put(table, key, record)
    }

    fn delete(&mut self, table: Table, key: &str) -> Result<()> {
        self.rows.delete(table, key)
    }

    fn scan(&mut self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        if self.disabled.is_none() {
            return self.rows.scan(range, limit);
        }

        // Hidden entries must not count towards the limit.
        let mut entries = self.rows.scan(range, usize::MAX)?;
        entries.retain(|entry| !self.hides(range, entry));
        entries.truncate(limit);
        Ok(entries)
    }

    fn enter(&mut self, entry: &Entry) -> Result<()> {
        self.rows.enter(entry)
    }

    fn remove(&mut self, entry: &Entry) -> Result<()> {
        self.rows.remove(entry)
    }

    fn blob(&mut self, name: &str) -> Result<Option<Vec<u8>>> {
        self.rows.blob(name)
    }

    fn put_blob(&mut self, blob: &Blob) -> Result<()> {
        self.rows.put_blob(blob)
    }

    fn delete_blob(&mut self, name: &str) -> Result<()> {
        self.rows.delete_blob(name)
    }

    fn append(&mut self, _event: &Event) -> Result<()> {
        Ok(())
    }
}
