//! The schedules that add tasks.

use agentcoord::core::time::WallMs;
use agentcoord::flow::Schedule;
use futures_util::future::try_join;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::output::{Grid, Page, Render, Stamp, Tone, Total, ago, items};

/// A process that's running a schedule is hardly ever this late, in milliseconds.
const OVERDUE_AFTER: u64 = 5_000;

/// The schedules, by name.
#[derive(Debug, Serialize)]
pub struct View {
    pub items: Vec<ScheduleView>,
    #[serde(flatten)]
    total: Total,
}

#[derive(Debug, Serialize)]
pub struct ScheduleView {
    pub name: String,
    pub cron: String,
    pub zone: String,
    pub last_run: Option<Stamp>,
    pub last_task: Option<String>,
    pub next_run: Stamp,
    pub overdue: bool,
}

impl ScheduleView {
    fn new(schedule: Schedule, now: WallMs) -> Self {
        Self {
            name: schedule.name,
            cron: schedule.cron,
            zone: schedule.zone,
            last_run: schedule.last_run.map(Stamp),
            last_task: schedule.last_task,
            next_run: Stamp(schedule.next_run),
            overdue: schedule.next_run + OVERDUE_AFTER < now,
        }
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let mut grid = Grid::new(["NAME", "CRON", "ZONE", "LAST RUN", "TASK", "NEXT RUN"]).or_line("no schedules");
        for item in &self.items {
            let (tone, next) = if item.overdue {
                (Tone::Warn, format!("was due {}", ago(item.next_run)))
            } else {
                (Tone::Plain, item.next_run.ahead())
            };
            let last = item.last_run.map_or_else(|| "never".to_owned(), ago);
            let task = item.last_task.clone().unwrap_or_default();
            grid.row(
                tone,
                [
                    item.name.clone(),
                    item.cron.clone(),
                    item.zone.clone(),
                    last,
                    task,
                    next,
                ],
            );
        }
        page.excerpt(grid, usize::MAX);

        if self.items.iter().any(|item| item.overdue) {
            page.line("An overdue schedule runs as soon as its program starts again.");
            page.hint("to remove one", "agentcoord tasks unschedule NAME");
        }
    }

    items!(|schedule| schedule.name.clone());
}

/// Lists the schedules.
///
/// # Errors
/// `UNAVAILABLE` if the backend is unreachable.
pub async fn read_schedules(context: &Context) -> Result<View, CliError> {
    let store = context.store().await?;
    let (schedules, state) = try_join(store.schedules(), store.state()).await?;

    Ok(View {
        total: Total::exactly(schedules.len()),
        items: schedules
            .into_iter()
            .map(|schedule| ScheduleView::new(schedule, state.clock.wall))
            .collect(),
    })
}
