//! Renders what an import did, or would do.

use agentcoord_plan::{Action, PlannedChange, Preview, Report};
use agentcoord_views::output::{Grid, Page, Render, Tone};
use serde::Serialize;

#[derive(Debug, Serialize)]
pub(crate) struct View {
    created: usize,
    duplicates: usize,
    updated: usize,
    closed: usize,
    items: Vec<String>,
    /// Only a dry run lists its changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    changes: Option<Vec<ChangeRow>>,
}

#[derive(Debug, Serialize)]
struct ChangeRow {
    change: &'static str,
    id: Option<String>,
    title: String,
    /// The current title, if that would change.
    was: Option<String>,
    /// What the task would wait for.
    after: Vec<String>,
}

impl From<Report> for View {
    fn from(report: Report) -> Self {
        Self {
            created: report.created,
            duplicates: report.duplicates,
            updated: report.updated,
            closed: report.closed,
            items: report.task_ids,
            changes: None,
        }
    }
}

impl From<Preview> for View {
    fn from(preview: Preview) -> Self {
        Self {
            changes: Some(preview.changes.into_iter().map(ChangeRow::from).collect()),
            ..preview.report.into()
        }
    }
}

impl From<PlannedChange> for ChangeRow {
    fn from(change: PlannedChange) -> Self {
        Self {
            change: match change.action {
                Action::Create => "create",
                Action::Update => "update",
                Action::Complete => "complete",
                Action::Cancel => "cancel",
            },
            id: change.task_id,
            title: change.title,
            was: change.previous_title,
            after: change.dependencies,
        }
    }
}

impl View {
    fn render_changes(&self, changes: &[ChangeRow], page: &mut Page) {
        let mut grid = Grid::new(["CHANGE", "ID", "TITLE", "WAS", "AFTER"]).prose(["TITLE", "WAS", "AFTER"]);
        for row in changes {
            let cells = [
                row.change.to_owned(),
                row.id.clone().unwrap_or_default(),
                row.title.clone(),
                row.was.clone().unwrap_or_default(),
                row.after.join("; "),
            ];
            grid.row(Tone::Plain, cells);
        }

        let unlisted = (self.created + self.updated + self.closed).saturating_sub(grid.len());
        page.grid(grid, Preview::MAX_CHANGES, "");
        if unlisted > 0 {
            page.toned(Tone::Faint, format!("and {unlisted} more"));
        }
        page.gap();
    }

    fn summary(&self) -> String {
        let noun = if self.created == 1 { "task" } else { "tasks" };
        let verb = if self.changes.is_some() {
            "would be created"
        } else {
            "created"
        };
        let mut parts = vec![format!("{} {noun} {verb}", self.created)];

        let other_counts = [
            (self.updated, "updated"),
            (self.closed, "closed"),
            (self.duplicates, "already existed"),
        ];
        for (count, outcome) in other_counts {
            if count > 0 {
                parts.push(format!("{count} {outcome}"));
            }
        }
        parts.join(", ")
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        if let Some(changes) = &self.changes
            && !changes.is_empty()
        {
            self.render_changes(changes, page);
        }
        page.line(self.summary());
    }

    fn ids(&self) -> Vec<String> {
        self.items.clone()
    }
}
