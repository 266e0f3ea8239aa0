//! Tells a new plan from an edited one. `tasks import`, `tasks tick`, `team` and `land` all use this rule.
//!
//! It matters because plans often share an item such as "Update the changelog", which a new plan wants done again.

/// How a plan's items have changed.
#[derive(Clone, Copy, Debug)]
pub struct Turnover {
    /// How many of the old items are still there.
    pub kept: usize,
    /// How many of the old items are gone.
    pub removed: usize,
    /// How many items are new.
    pub added: usize,
}

impl Turnover {
    /// A plan is new if at least half of the old items are gone, and at least half of today's are new. Rewording one
    /// item out of two is still an edit.
    ///
    /// Exactly half counts as new, because an item that's wrongly ticked never gets done, whereas one that's wrongly
    /// left open is easy to notice.
    pub fn is_new_plan(self) -> bool {
        match (self.kept, self.removed, self.added) {
            (_, 0, _) | (1, 1, 1) => false,
            (kept, removed, added) => removed >= kept && added >= kept,
        }
    }
}
