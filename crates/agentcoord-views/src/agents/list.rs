//! Lists agents.

use agentcoord::settings::keys::STUCK_AFTER;
use serde::Serialize;

use super::view::{AgentView, build_grid};
use crate::context::Context;
use crate::error::CliError;
use crate::operations::agents::{AgentScope, is_merge_queue, list_agents};
use crate::operations::blocked::find_blocks;
use crate::output::{Format, Page, Render, items};

/// A list of agents, sorted by name.
#[derive(Debug, Serialize)]
pub struct View {
    items: Vec<AgentView>,
    cursor: Option<String>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let none = "no agents; `agentcoord init` sets up coding agents, and `agentcoord run` starts others";
        page.grid(
            build_grid(&self.items).or_line(none),
            page.rows(),
            "agentcoord agents | less",
        );
    }

    items!(|agent| agent.id.clone());
}

/// Lists agents.
///
/// # Errors
/// Fails if the backend is unreachable.
pub async fn read_agents(context: &Context, all: bool) -> Result<View, CliError> {
    let scope = if all { AgentScope::All } else { AgentScope::Live };
    let mut agents = list_agents(context, scope).await?;
    if !all && context.options().format == Format::Table {
        agents.retain(|agent| !is_merge_queue(agent));
    }
    context.add_prompts(&mut agents);
    let mut blocks = find_blocks(&context.store().await?, &agents).await?;

    let items = agents.into_iter().map(|agent| {
        let block = blocks.remove(&agent.name);
        AgentView::new(agent, context.settings().duration(STUCK_AFTER)).with_block(block)
    });
    Ok(View {
        items: items.collect(),
        cursor: None,
    })
}
