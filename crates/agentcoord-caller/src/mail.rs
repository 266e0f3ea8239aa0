//! Tells an agent of new messages with the answer of its next command, whatever that is: a model does not ask by itself.

use std::path::PathBuf;

use agentcoord::Connection;
use agentcoord::core::board::ThreadPriority;
use agentcoord::core::boxed;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::op::sha256;
use agentcoord::core::store::Backend;
use serde::{Deserialize, Serialize};

use super::conversation::KEY;
use crate::clock::Stamp;
use crate::context::Context;
use crate::environment::variable;
use crate::memo;
use crate::output::text::{count, foreign};

/// Most messages that are counted.
const COUNTED: usize = 20;

/// On Redis, which can be far away, new messages are looked for no more often than this.
const PAUSE: u64 = 30_000;

/// The last message that an agent was told of. Agents share the notes, so that their number is bounded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Told {
    agent: String,
    up_to: u64,
    /// When messages were looked for, in milliseconds.
    #[serde(default)]
    at: u64,
}

/// Notes new messages for the agent that the command has acted as, each once; an urgent one in full. Nothing depends on it, so
/// no failure is reported.
#[boxed]
pub(crate) async fn tell(context: &Context) {
    // The MCP server counts them itself.
    let Some(agent) = context.agent().filter(|_| variable(KEY).is_none()) else {
        return;
    };
    let Ok(connection) = context.connection().await else {
        return;
    };
    let path = place(context, connection, agent);
    let told = memo::change(&path, |told: &mut Told| told.clone());
    let (now, told) = (Stamp::now().0, if told.agent == agent { told } else { Told::default() });
    let is_far = connection
        .store()
        .await
        .is_ok_and(|store| store.kind() == EngineKind::Redis);
    let is_known = told.at > 0;
    if is_far && is_known && now.saturating_sub(told.at) < PAUSE {
        return;
    }
    // The first command of an agent takes long enough on Redis.
    let (items, more) = if is_far && !is_known {
        (Vec::new(), false)
    } else {
        let Ok(store) = connection.store().await else { return };
        let after = Some(told.up_to).filter(|last| *last > 0);
        let Ok(inbox) = store.board().inbox(&format!("agent:{agent}"), after, COUNTED).await else {
            return;
        };
        (inbox.items, inbox.more)
    };
    let up_to = items.last().map_or(told.up_to, |mail| mail.message.seq);
    // Without Redis, the time of the look is not needed, and most commands write nothing.
    if is_far || up_to != told.up_to {
        let told = Told {
            agent: agent.to_owned(),
            up_to,
            at: now,
        };
        memo::change(&path, |known| *known = told);
    }
    if items.is_empty() {
        return;
    }
    for mail in items.iter().filter(|mail| mail.thread.priority == ThreadPriority::High) {
        context.note(&format!(
            "message from {}: {}",
            mail.message.author,
            foreign(&mail.message.content)
        ));
    }
    let more = if more { "at least " } else { "" };
    context.note(&format!(
        "{more}{}: agentcoord board read",
        count(items.len() as i64, "new message")
    ));
}

/// Returns the last message that an agent was told of; none when there was none.
pub(crate) async fn last(context: &Context, agent: &str) -> Option<u64> {
    let connection = context.connection().await.ok()?;
    let told = memo::change(&place(context, connection, agent), |told: &mut Told| told.clone());
    Some(told.up_to).filter(|up_to| told.agent == agent && *up_to > 0)
}

/// Notes that an agent has read its messages up to a number, so that it is not told of them again.
#[boxed]
pub(crate) async fn heard(context: &Context, agent: &str, up_to: u64) {
    let Ok(connection) = context.connection().await else {
        return;
    };
    memo::change(&place(context, connection, agent), |told: &mut Told| {
        let up_to = if told.agent == agent {
            up_to.max(told.up_to)
        } else {
            up_to
        };
        *told = Told {
            agent: agent.to_owned(),
            up_to,
            at: Stamp::now().0,
        };
    });
}

fn place(context: &Context, connection: &Connection, agent: &str) -> PathBuf {
    let slot = &sha256(format!("{}/{agent}", connection.namespace()).as_bytes())[..2];
    context.settings().state_dir.join("told").join(slot)
}
