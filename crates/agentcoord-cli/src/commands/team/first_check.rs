//! Shows how far the check before a run has got, so that a slow one can be told from one that hangs.

use std::path::Path;
use std::time::Duration;

use agentcoord_check::last_line_of_check;
use agentcoord_land::LandContext;
use agentcoord_team::LockedTeam;
use agentcoord_util::escape::escape_line;
use agentcoord_util::text::truncate;
use agentcoord_views::error::CliError;

use super::events::Printer;
use crate::terminal::live::{self, LiveRow};
use crate::terminal::write_stderr;

const MAX_LINE_CHARS: usize = 200;
const ROW_INTERVAL: Duration = Duration::from_secs(1);
/// Without a terminal, each update takes a line.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn run_first_check(
    printer: &Printer<'_>,
    locked: &mut LockedTeam,
    land: LandContext<'_>,
) -> Result<(), CliError> {
    let check = &locked.team.recipe.check;
    let row = printer.announce(&format!("running the check before any agent starts: {check}"));
    let log = locked.team.log_dir().join("check.log");
    // The last run's output would be taken for this one's. There may be none.
    drop(std::fs::remove_file(&log));

    tokio::select! {
        result = locked.check_start(land) => Ok(result?),
        never = show_latest_line(&log, row.as_ref()) => match never {},
    }
}

async fn show_latest_line(log: &Path, row: Option<&LiveRow>) -> ! {
    let Some(row) = row else {
        std::future::pending::<!>().await
    };
    let is_live = live::is_supported();
    let mut shown = None;

    loop {
        tokio::time::sleep(if is_live { ROW_INTERVAL } else { LINE_INTERVAL }).await;
        let latest = last_line_of_check(log);

        if latest != shown
            && let Some(line) = &latest
        {
            // A progress bar redraws its line after a carriage return.
            let line = truncate(line.rsplit('\r').next().unwrap_or(line).trim(), MAX_LINE_CHARS);
            if is_live {
                row.set_subject(&format!("running the check: {line}"));
            } else {
                write_stderr(&format!("  | {}\n", escape_line(&line)));
            }
        }
        shown = latest;
    }
}
