//! `agents heartbeat`: keeps a shell agent's session alive.

use agentcoord::core::agent::Heartbeat;
use agentcoord_caller::IfUnknown;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Fact;

/// `agents heartbeat` takes no arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args;

/// Sends a heartbeat.
///
/// # Errors
/// `NOT_FOUND` if the agent is unknown, or `STALE` if its session has ended.
pub(crate) async fn run(context: &Context, _: Args) -> Result<Fact, CliError> {
    let caller = context.invocation().caller(IfUnknown::Fail).await?;

    // Unlike a background thread's heartbeat, one that's sent by a command counts as progress.
    let body = Heartbeat::with_progress();
    let reply = context.connection().await?.run(&caller.actor, body).await?;

    let ttl_s = reply.ttl / 1_000;
    let line = format!(
        "{}'s session will stay open for {} without another heartbeat",
        caller.name,
        duration::format_short(ttl_s * 1_000)
    );
    let data = [
        ("agent", caller.agent.as_str().into()),
        ("name", caller.name.into()),
        ("ttl_s", ttl_s.into()),
    ];
    Ok(Fact::new(line, caller.agent, data))
}
