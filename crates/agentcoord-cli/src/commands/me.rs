//! `me`: shows the calling agent and everything it holds, for an agent that has lost its context.

use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::principal::Principal;
use agentcoord_caller::{IfUnknown, is_agent};
use agentcoord_hooks::has_working_hooks;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::locks::listing::LockList;
use agentcoord_views::merge_queue::listing::{Landing, find_agents_landing};
use agentcoord_views::operations::blocked::{Block, find_block};
use agentcoord_views::operations::landings::list_queued_tasks;
use agentcoord_views::output::{Page, Render, Tone};
use agentcoord_views::tasks::listing::TaskList;
use serde::Serialize;

use super::approvals::listing::ApprovalList;

/// The maximum number of locks, approvals and unread messages to report.
const MAX_ITEMS: usize = 100;

const WITH_HOOKS: &str = "hooks lock each file that you edit, so don't lock or release files unless asked to";

/// Some coding agents don't tell their shells and MCP servers which conversation the hooks know them by.
const WITHOUT_HOOKS: &str = "unless a briefing said that it's automatic, lock files before you edit them in a shared \
                             checkout, and keep them until you commit: agentcoord locks acquire";

/// No arguments.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args;

#[derive(Debug, Serialize)]
pub(crate) struct View {
    /// The agent's ID, or `None` for a person.
    id: Option<String>,
    name: String,
    locks: LockList,
    tasks: TaskList,
    approvals: ApprovalList,
    unread: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    landing: Option<Landing>,
    #[serde(skip_serializing_if = "Option::is_none")]
    blocked: Option<Block>,
    /// The IDs of the tasks in `tasks` that have been handed to the merge queue.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    queued_tasks: Vec<String>,
    /// Whether hooks lock its files, or `None` outside a conversation.
    #[serde(skip)]
    has_hooks: Option<bool>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.line(format!("you are {}", self.name));
        if let Some(has_hooks) = self.has_hooks {
            page.line(if has_hooks { WITH_HOOKS } else { WITHOUT_HOOKS });
        }
        if self.locks.ids().is_empty() && self.tasks.ids().is_empty() {
            page.line("you have no locks and no tasks");
        }
        if let Some(block) = &self.blocked {
            page.toned(Tone::Warn, format!("you are {}", block.describe()));
        }

        let lists: [&dyn Render; 3] = [&self.locks, &self.tasks, &self.approvals];
        for list in lists.into_iter().filter(|list| !list.ids().is_empty()) {
            page.gap();
            list.table(page);
        }

        if let Some(landing) = &self.landing {
            page.gap();
            page.line(format!("landing: {}   agentcoord land", landing.summarize()));
        }
        if !self.queued_tasks.is_empty() {
            page.line(format!(
                "waiting to land, with nothing left to do: {}",
                self.queued_tasks.join(", ")
            ));
        }

        if self.unread > 0 {
            page.gap();
            page.toned(
                Tone::Warn,
                format!("unread messages: {}   agentcoord board read", self.unread),
            );
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.name.clone()]
    }
}

/// Shows the calling agent, or else the person at the terminal.
pub(crate) async fn run(context: &Context, _: Args) -> Result<View, CliError> {
    let invocation = context.invocation();

    // A person's shell only has an agent once a command such as `locks acquire` has needed one.
    let caller = if is_agent(context.settings()) {
        Some(invocation.caller(IfUnknown::Register).await?)
    } else {
        invocation.find_caller(IfUnknown::Fail).await?
    };
    let (id, name, principal) = if let Some(caller) = caller {
        let principal = Principal::Agent(&caller.name).to_string();
        (Some(caller.agent), caller.name, principal)
    } else {
        let person = invocation.principal(IfUnknown::Fail).await?.name;
        (None, person.clone(), person)
    };

    let store = context.store().await?;
    let (unread, blocked) = tokio::join!(store.board().unread(&principal, MAX_ITEMS), find_block(&store, &name));
    Ok(View {
        locks: LockList::read(context, Some(&name), MAX_ITEMS).await?,
        tasks: TaskList::claimed_by(context, &name).await?,
        approvals: ApprovalList::read(context, Some(ApprovalStatus::Pending), Some(&principal), MAX_ITEMS).await?,
        unread: unread?,
        blocked: blocked?,
        landing: find_agents_landing(context, &name),
        queued_tasks: list_queued_tasks(context, &name)
            .into_iter()
            .map(|(task, _)| task.key)
            .collect(),
        has_hooks: invocation
            .conversation()
            .map(|conversation| has_working_hooks(context.settings(), &conversation.key)),
        id,
        name,
    })
}
