//! Loads what the screen shows, by running commands.

use tokio::sync::watch;

use super::tab::Tab;
use crate::operations::inbox::read_inbox;
use crate::output::{Fact, IntoAnswer, Subject};
use crate::ui::feed::EventLog;
use crate::ui::panes::details_command;
use crate::ui::runner::{CommandLine, CommandResult, CommandRunner};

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
    pub(super) list: CommandResult,
    /// One result for each subject in the query.
    pub(super) details: Vec<CommandResult>,
    /// How many things need a person, if the inbox could be read.
    pub(super) need_count: Option<usize>,
    /// Why SQLite is standing in for Redis, if it is.
    pub(super) fallback_warning: Option<String>,
}

impl Snapshot {
    pub(super) async fn load(runner: CommandRunner<'_>, log: watch::Receiver<EventLog>, query: Query) -> Self {
        let list = match query.tab {
            Tab::Status => runner.run(&CommandLine::new("status")).await,
            Tab::Pane(pane) => runner.run(&pane.list_command()).await,
            Tab::Log => {
                let lines: Vec<_> = log
                    .borrow()
                    .iter()
                    .map(|line| line.text.trim_end().to_owned())
                    .collect();
                Ok(Fact::from_lines(lines, []).into_answer())
            }
            Tab::MergeQueue => runner.run(&CommandLine::new("queue")).await,
        };

        let mut details = Vec::new();
        for subject in &query.subjects {
            details.push(runner.run(&details_command(subject.show_command, &subject.id)).await);
        }

        // If this fails, the tab bar just keeps its previous count.
        let inbox = read_inbox(runner.context()).await.ok();

        Self {
            query,
            list,
            details,
            need_count: inbox.map(|inbox| inbox.len()),
            fallback_warning: runner.context().fallback_warning().await,
        }
    }
}
