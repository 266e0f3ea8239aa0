//! The output of a command that's about one task.

use agentcoord::core::task::TaskDetail;
use agentcoord::task::TaskOutcome;
use agentcoord_util::text::shorten_title;
use serde::Serialize;

use super::TaskView;
use super::details::{Audience, print_details};
use crate::output::{Page, Render, Tone};
use crate::story::{LatestActions, StoryView};

/// A single task, shown either in full or as one line with its state.
#[derive(Debug, Serialize)]
pub struct OneTask {
    pub task: TaskView,
    #[serde(skip)]
    full: bool,
    #[serde(skip)]
    pub story: Option<StoryView>,
    /// Which branch has the work of a team's task.
    #[serde(skip)]
    pub placement: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transcript: Option<LatestActions>,
}

impl OneTask {
    pub fn full(detail: TaskDetail, dependency_results: Vec<TaskOutcome>) -> Self {
        Self {
            task: TaskView::from(detail).with_dependency_results(dependency_results),
            full: true,
            story: None,
            placement: None,
            transcript: None,
        }
    }

    pub fn brief(detail: TaskDetail) -> Self {
        Self {
            task: detail.into(),
            full: false,
            story: None,
            placement: None,
            transcript: None,
        }
    }
}

impl Render for OneTask {
    fn table(&self, page: &mut Page) {
        let task = &self.task;
        if self.full {
            print_details(task, Audience::Anyone, page);
            if let Some(placement) = &self.placement {
                page.gap();
                page.wrapped(Tone::Plain, "", placement);
            }
            if let Some(story) = &self.story {
                story.print(page);
            }
            if let Some(transcript) = &self.transcript {
                transcript.print(&task.id, task.status.is_final(), page);
            }
        } else {
            page.line(format!(
                "{}  {}  {}",
                task.id,
                task.state.word(),
                shorten_title(&task.title)
            ));
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.task.id.clone()]
    }
}
