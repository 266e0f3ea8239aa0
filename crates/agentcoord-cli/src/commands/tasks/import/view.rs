//! What an import has done, or would do.

use serde::Serialize;

use crate::output::{Grid, Page, Render, Tone};

/// Changes that a dry run shows. The numbers are exact.
const SHOWN: usize = 1_000;

/// The tasks of an import. Only those of issues and plans are updated and closed.
#[derive(Debug, Default, Serialize)]
pub(crate) struct View {
    pub(super) created: usize,
    pub(super) duplicates: usize,
    pub(super) updated: usize,
    pub(super) closed: usize,
    pub(super) items: Vec<String>,
    /// What would be done, for a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) changes: Option<Vec<Shown>>,
}

#[derive(Debug, Serialize)]
pub(super) struct Shown {
    pub(super) change: &'static str,
    pub(super) id: Option<String>,
    pub(super) title: String,
    /// The former title, if that would change.
    pub(super) was: Option<String>,
    /// The titles of the tasks that come first.
    pub(super) after: Vec<String>,
}

impl View {
    pub(super) fn dry() -> Self {
        Self {
            changes: Some(Vec::new()),
            ..Self::default()
        }
    }

    pub(super) fn show(&mut self, shown: Shown) {
        if let Some(changes) = self.changes.as_mut().filter(|changes| changes.len() < SHOWN) {
            changes.push(shown);
        }
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let mut grid = Grid::new(["CHANGE", "ID", "TITLE", "WAS", "AFTER"]).prose(["TITLE", "WAS", "AFTER"]);
        for shown in self.changes.iter().flatten() {
            let id = shown.id.clone().unwrap_or_default();
            let was = shown.was.clone().unwrap_or_default();
            grid.row(
                Tone::Plain,
                [
                    shown.change.to_owned(),
                    id,
                    shown.title.clone(),
                    was,
                    shown.after.join("; "),
                ],
            );
        }
        let hidden = (self.created + self.updated + self.closed).saturating_sub(grid.len());
        if grid.len() > 0 {
            page.grid(grid, SHOWN, "");
            if hidden > 0 {
                page.toned(Tone::Faint, format!("and {hidden} more"));
            }
            page.gap();
        }
        let more = [
            (self.updated, "updated"),
            (self.closed, "closed"),
            (self.duplicates, "existed already"),
        ];
        let more = more
            .into_iter()
            .filter(|(number, _)| *number > 0)
            .map(|(number, what)| format!(", {number} {what}"));
        let (noun, would) = (
            if self.created == 1 { "task" } else { "tasks" },
            if self.changes.is_some() { "would be " } else { "" },
        );
        page.line(format!(
            "{} {noun} {would}created{}",
            self.created,
            more.collect::<String>()
        ));
    }

    fn ids(&self) -> Vec<String> {
        self.items.clone()
    }
}
