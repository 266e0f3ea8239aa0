//! `approvals request`. Only an approved request exits with 0, so `request ... && deploy` is safe.

use std::time::Duration;

use agentcoord::core::approval::RequestApproval;
use agentcoord::core::limits;
use agentcoord_caller::IfUnknown;
use agentcoord_util::duration;
use agentcoord_views::approvals::view::OneApproval;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use super::lookup::wait_for_verdict;
use crate::terminal::input;

/// Arguments for `approvals request`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Exit codes: 0 approved, 5 rejected, 6 not decided yet, 11 expired or cancelled.")]
pub(crate) struct Args {
    /// The kind of action, such as "deploy"
    #[arg(value_name = "TYPE")]
    action_type: String,
    /// What you want to do, and why
    description: String,
    /// The exact action, as text or JSON; use @FILE to read a file, or - for stdin
    #[arg(long, value_name = "TEXT|JSON", allow_hyphen_values = true)]
    payload: Option<String>,
    /// Like --payload, but always stored as text, even if it looks like JSON
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, conflicts_with = "payload")]
    payload_text: Option<String>,
    /// The diff to approve; use @FILE to read a file, or - for stdin
    #[arg(long, value_name = "DIFF", allow_hyphen_values = true)]
    diff: Option<String>,
    /// How many people must approve the request
    #[arg(long, value_name = "N", default_value = "1")]
    quorum: u32,
    /// How many "no" votes it takes to reject the request
    #[arg(long, value_name = "N", default_value = "1")]
    rejections: u32,
    /// Only let this person vote (repeatable) [default: any person]
    #[arg(long, value_name = "NAME")]
    eligible: Vec<String>,
    /// How long people have to decide before the request expires [default: 1h, or --wait if that's longer]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse_positive)]
    #[arg(allow_hyphen_values = true)]
    ttl: Option<Duration>,
    /// Wait up to this long for the decision
    #[arg(long, value_name = "DURATION", default_value = "0", value_parser = duration::parse)]
    #[arg(allow_hyphen_values = true)]
    wait: Duration,
    /// Idempotency key; repeating the call with the same key returns the original approval
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

/// Requests an approval, and waits up to `--wait` for the verdict.
///
/// # Errors
/// `INVALID` for bad input, or `REFUSED` if the key belongs to a different request.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneApproval, CliError> {
    let mut body = RequestApproval::new(args.action_type, args.description);
    body.payload = input::json(context, "payload", args.payload, args.payload_text)?;
    body.diff = args
        .diff
        .map(|typed| input::text_or_file(context, "diff", typed))
        .transpose()?;
    body.quorum = args.quorum;
    body.rejections = args.rejections;
    body.eligible = args.eligible;
    body.expires_in = match args.ttl {
        Some(ttl) => duration::millis(ttl),
        None => duration::millis(args.wait).clamp(limits::APPROVAL_EXPIRY, limits::DURATION),
    };
    body.key = args.key;

    // Set this before connecting, so that the first connection waits for an unavailable backend for up to `--wait`.
    context.allow_backend_wait(args.wait);
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let deadline = context.invocation().backend_deadline();
    let connection = context.connection().await?.waiting_until(deadline);
    let asked = connection.request_approval(&actor, body).await?;
    wait_for_verdict(context, &actor, &asked, Some(args.wait)).await
}
