//! Shows an import's warnings as notes, and its progress as a bar.

use agentcoord_plan::{ProgressBar, Reporter, Stage, Warning};

use crate::context::Context;
use crate::context::progress::Progress;

pub(super) struct ImportReporter<'a>(pub(super) &'a Context);

impl Reporter for ImportReporter<'_> {
    fn warn(&self, warning: &Warning) {
        self.0.note(&warning.to_string());
    }

    fn start_stage(&self, stage: Stage, total: u64) -> Box<dyn ProgressBar> {
        let label = match stage {
            Stage::Validating => "check",
            Stage::Writing => "import",
        };
        Box::new(Progress::new(self.0, label, total))
    }
}

impl ProgressBar for Progress {
    fn set_position(&self, done: u64) {
        self.at(done);
    }
}
