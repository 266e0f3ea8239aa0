//! What the dashboard and `top` have in common: the lists they show, and the [`actions`] on their rows.

pub mod actions;
pub mod command_line;
pub mod request;

use agentcoord::core::board::ThreadFilter;
use agentcoord::core::task::TaskFilter;

use crate::agents::detail::AgentDetail;
use crate::agents::list::read_agents;
use crate::approvals::lookup::view_approval;
use crate::board::list::list_threads;
use crate::board::show::read_messages;
use crate::context::Context;
use crate::error::CliError;
use crate::inbox::read_inbox_view;
use crate::locks::listing::LockList;
use crate::locks::show::read_locks;
use crate::operations::board::find_thread;
use crate::operations::tasks::lookup::find_task;
use crate::output::grid::RowKind;
use crate::output::{Answer, IntoAnswer};
use crate::tasks::listing::TaskList;
use crate::tasks::show::read_in_full;

pub const MAX_SEARCHED_ROWS: usize = 1_000;
const MAX_LOCKS: usize = 500;
const MAX_TASKS: usize = 200;
const MAX_THREADS: usize = 50;

/// A view, or the reason why it couldn't be read.
pub type Loaded = Result<Box<dyn Answer>, CliError>;

/// One of the lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pane {
    Inbox,
    Agents,
    Locks,
    Tasks,
    Board,
}

impl Pane {
    /// Every pane, in the order they're shown.
    pub const ALL: [Self; 5] = [Self::Inbox, Self::Agents, Self::Locks, Self::Tasks, Self::Board];

    pub fn title(self) -> &'static str {
        match self {
            Self::Inbox => "Inbox",
            Self::Agents => "Agents",
            Self::Locks => "Locks",
            Self::Tasks => "Tasks",
            Self::Board => "Board",
        }
    }

    pub fn subcommand(self) -> &'static str {
        match self {
            Self::Inbox => "inbox",
            Self::Agents => "agents",
            Self::Locks => "locks",
            Self::Tasks => "tasks",
            Self::Board => "board",
        }
    }

    /// Reads the pane's rows.
    pub async fn read(self, context: &Context) -> Loaded {
        Ok(match self {
            Self::Inbox => read_inbox_view(context, false).await?.into_answer(),
            Self::Agents => read_agents(context, false).await?.into_answer(),
            Self::Locks => LockList::read(context, None, MAX_LOCKS).await?.into_answer(),
            Self::Tasks => {
                let filter = TaskFilter {
                    limit: MAX_TASKS,
                    ..TaskFilter::default()
                };
                TaskList::read(context, filter, &[], None).await?.into_answer()
            }
            Self::Board => {
                let filter = ThreadFilter {
                    limit: MAX_THREADS,
                    ..ThreadFilter::default()
                };
                list_threads(context, filter).await?.into_answer()
            }
        })
    }
}

/// Reads one row in full.
pub async fn read_details(context: &Context, kind: RowKind, id: &str) -> Loaded {
    Ok(match kind {
        RowKind::Approval => view_approval(context, id).await?.into_answer(),
        RowKind::Agent => AgentDetail::find(context, id)
            .await?
            .with_story(context)
            .await?
            .into_answer(),
        RowKind::Lock => read_locks(context, &[id.to_owned()]).await?.into_answer(),
        RowKind::Task => read_in_full(context, find_task(context, id).await?, false)
            .await?
            .into_answer(),
        RowKind::Thread => read_messages(context, find_thread(context, id).await?)
            .await?
            .into_answer(),
    })
}
