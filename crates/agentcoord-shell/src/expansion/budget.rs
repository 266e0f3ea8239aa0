//! Bounds the work for one command line, and records whether anything was left out.
//!
//! A short command can expand to any size. So everything that isn't proportional to the command's length is paid for
//! from one budget: variables, braces, globs, loops, files and git queries. Once that's used up, their results are
//! unknown, but whatever the command spells out is still followed.

use std::cell::Cell;

use super::env::ShellEnv;
use crate::effects::Doubt;

#[derive(Debug)]
pub(crate) struct Budget {
    remaining: Cell<usize>,
    doubt: Cell<Option<Doubt>>,
}

impl Budget {
    /// What a word costs in addition to its length.
    pub(crate) const WORD_COST: usize = 32;

    pub(crate) fn new(env: &ShellEnv<'_>) -> Self {
        Self {
            remaining: Cell::new(env.max_work),
            doubt: Cell::new(None),
        }
    }

    /// Pays for work that has been done regardless.
    pub(crate) fn spend(&self, cost: usize) {
        self.remaining.set(self.remaining.get().saturating_sub(cost));
    }

    /// Pays for optional work. If it's too expensive, the caller must skip it, and the prediction is in doubt.
    #[must_use]
    pub(crate) fn try_spend(&self, cost: usize) -> bool {
        let is_affordable = cost <= self.remaining.get();

        if is_affordable {
            self.spend(cost);
        } else {
            self.raise_doubt(Doubt::TooComplex);
        }
        is_affordable
    }

    pub(crate) fn raise_doubt(&self, doubt: Doubt) {
        self.doubt.set(self.doubt.get().max(Some(doubt)));
    }

    /// Returns the most serious doubt so far.
    pub(crate) fn doubt(&self) -> Option<Doubt> {
        self.doubt.get()
    }
}
