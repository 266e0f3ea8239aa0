//! `agents heartbeat`: extends the session of a shell agent.

use agentcoord::core::agent::Heartbeat;
use agentcoord::duration;
use agentcoord_caller::IfUnknown;

use crate::context::Context;
use crate::error::CliError;
use crate::output::Fact;

/// No arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args;

/// Sends a heartbeat.
///
/// # Errors
/// `NOT_FOUND` for an unknown agent, `STALE` when its session has ended.
pub(crate) async fn run(context: &Context, _: Args) -> Result<Fact, CliError> {
    let caller = context.invocation().caller(IfUnknown::Fail).await?;
    // A heartbeat sent by a command counts as progress, unlike one of a background thread.
    let beat = context
        .connection()
        .await?
        .run(&caller.actor, Heartbeat { progress: true })
        .await?;
    let (name, ttl_s) = (caller.name, beat.ttl / 1_000);
    let line = format!(
        "the session of {name} stays open for {} without another call",
        duration::format_short(ttl_s * 1_000)
    );
    let agent = caller.agent;
    Ok(Fact::new(
        line,
        &agent,
        [
            ("agent", agent.as_str().into()),
            ("name", name.into()),
            ("ttl_s", ttl_s.into()),
        ],
    ))
}
