//! Loads what the screen shows.

use agentcoord::monitoring::attention::BacklogReader;
use agentcoord_views::context::Context;
use agentcoord_views::feed::EventLog;
use agentcoord_views::merge_queue::view::read_merge_queue;
use agentcoord_views::operations::inbox::read_inbox;
use agentcoord_views::output::{Fact, IntoAnswer, Subject};
use agentcoord_views::panes::{Loaded, read_details};
use agentcoord_views::status::read_status;
use tokio::sync::watch;

use super::tab::Tab;

/// What the screen needs to have loaded.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Query {
    pub(super) tab: Tab,
    /// The rows whose details are shown.
    pub(super) subjects: Vec<Subject>,
}

/// The results of a [`Query`].
pub(super) struct Snapshot {
    pub(super) query: Query,
    pub(super) list: Loaded,
    /// One result for each subject in the query.
    pub(super) details: Vec<Loaded>,
    /// How many things need a person, if the inbox could be read.
    pub(super) need_count: Option<usize>,
    /// Why SQLite is standing in for Redis, if it is.
    pub(super) fallback_warning: Option<String>,
}

impl Snapshot {
    pub(super) async fn load(context: &Context, log: watch::Receiver<EventLog>, query: Query) -> Self {
        let list = match query.tab {
            Tab::Status => read_status(context, &BacklogReader::brief())
                .await
                .map(IntoAnswer::into_answer),
            Tab::Pane(pane) => pane.read(context).await,
            Tab::Log => {
                let lines: Vec<_> = log
                    .borrow()
                    .iter()
                    .map(|line| line.text.trim_end().to_owned())
                    .collect();
                Ok(Fact::from_lines(lines, []).into_answer())
            }
            Tab::MergeQueue => read_merge_queue(context).await.map(IntoAnswer::into_answer),
        };

        let mut details = Vec::new();
        for subject in &query.subjects {
            details.push(read_details(context, subject.row_kind, &subject.id).await);
        }

        // If this fails, the tab bar just keeps its previous count.
        let inbox = read_inbox(context).await.ok();

        Self {
            query,
            list,
            details,
            need_count: inbox.map(|inbox| inbox.len()),
            fallback_warning: context.fallback_warning().await,
        }
    }
}
