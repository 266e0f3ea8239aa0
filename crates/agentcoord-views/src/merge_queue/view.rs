//! The branches in the merge queue, and those that are waiting for a fix.

use serde::Serialize;

use super::listing::{Landing, list_landings};
use crate::context::Context;
use crate::error::CliError;
use crate::output::text::task_label;
use crate::output::{Grid, Page, Render, Tone, items};

#[derive(Debug, Serialize)]
pub struct View {
    items: Vec<Item>,
}

#[derive(Debug, Serialize)]
struct Item {
    #[serde(flatten)]
    landing: Landing,
    target: String,
    task: Option<String>,
    files: Vec<String>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let mut grid = Grid::new(["BRANCH", "ONTO", "AGENT", "STATE", "TASK", "FILES"]).prose(["TASK", "FILES"]);

        for Item {
            landing,
            target,
            task,
            files,
        } in &self.items
        {
            let submission = &landing.submission;
            let label = submission
                .claim
                .as_ref()
                .map(|claim| task_label(&claim.key, &claim.title));
            let cells = [
                submission.branch.clone(),
                target.clone(),
                submission.agent.clone().unwrap_or_default(),
                landing.describe_state(),
                label.or(task.clone()).unwrap_or_default(),
                files.join(", "),
            ];
            grid.row(if landing.has_failed() { Tone::Warn } else { Tone::Plain }, cells);
        }

        page.grid(
            grid.or_line("the merge queue is empty"),
            page.rows(),
            "agentcoord queue | less",
        );
    }

    items!(|item| item.landing.submission.branch.clone());
}

/// Reads this clone's merge queue.
pub async fn read_merge_queue(context: &Context) -> Result<View, CliError> {
    let to_item = |landing: Landing| Item {
        target: landing.submission.target.branch.clone(),
        task: landing.submission.options.task.clone(),
        files: landing.list_files(context),
        landing,
    };
    Ok(View {
        items: list_landings(context).await?.into_iter().map(to_item).collect(),
    })
}
