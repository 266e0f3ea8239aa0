//! Tests whole imports, from the text of a plan to the tasks in a queue.

mod absences;
mod ambiguity;
mod fuzz;
mod graph;
mod queue;
mod reading;
mod resplitting;
mod spellings;
mod ticking;
mod workspace;

use std::sync::Mutex;

use crate::error::PlanError;
use crate::import::Import;
use crate::order::Phases;
use crate::reporter::{ProgressBar, Reporter, Stage};
use crate::source::Source;
use crate::warning::Warning;

/// Collects the warnings of imports.
#[derive(Debug, Default)]
pub(crate) struct Notes(Mutex<Vec<String>>);

impl Notes {
    /// Returns the warnings since the last call, one per line.
    fn take(&self) -> String {
        std::mem::take(&mut *self.0.lock().expect("not poisoned")).join("\n")
    }
}

impl Reporter for Notes {
    fn warn(&self, warning: &Warning) {
        self.0.lock().expect("not poisoned").push(warning.to_string());
    }

    fn start_stage(&self, _: Stage, _: u64) -> Box<dyn ProgressBar> {
        Box::new(())
    }
}

fn read(content: impl AsRef<[u8]>, phases: Phases, notes: &Notes) -> Result<Import, PlanError> {
    Import::read(
        Source::from_reader("plan", content.as_ref())?,
        Some("plan"),
        phases,
        notes,
    )
}
