//! Reads a file for an import, and shows the import's warnings as notes and its progress as a bar.

use agentcoord_plan::{Import, Phases, PlanError, ProgressBar, Reporter, Source, Stage, Warning};
use agentcoord_views::context::Context;

use crate::terminal::progress::Progress;

/// Reads a file, or stdin if its name is `-`.
pub(crate) fn read_import(context: &Context, file: &str, ignores_phases: bool) -> Result<Import, PlanError> {
    let reporter = ImportReporter(context);
    let phases = if ignores_phases {
        Phases::Ignored
    } else {
        Phases::InOrder
    };

    if file == "-" {
        let source = Source::from_reader("stdin", std::io::stdin().lock())?;
        return Import::read(source, None, phases, &reporter);
    }

    let source = Source::open(&context.settings().cwd, file)?;
    // The name of a pipe, such as `/dev/fd/63`, doesn't identify a plan.
    let is_file = context.settings().cwd.join(file).is_file();
    let path = is_file.then(|| context.plan_path(file));
    Import::read(source, path.as_deref(), phases, &reporter)
}

pub(crate) struct ImportReporter<'a>(pub(crate) &'a Context);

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
        self.set_position(done);
    }
}
