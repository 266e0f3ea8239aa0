//! `trust`: a person approves the repository's configuration.

use agentcoord::settings::{KeyFile, Trust};
use agentcoord_caller::require_person;
use agentcoord_util::escape::escape_line;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::Fact;
use serde_json::Value;

use crate::terminal::input;

/// No arguments.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(
    after_help = "Some settings in a repository's .agentcoord/config.toml only take effect once a person has approved \
        them with this command; `agentcoord help settings` lists them. Your approval applies to this repository and \
        all its worktrees. It only covers the exact values and files that you approved. If any of them change, you \
        have to approve them again. Versions that you approved earlier stay approved. Approvals are stored in your \
        user state directory, never in the repository. In CI, set AGENTCOORD_TRUST to the digest that this command \
        prints once everything is approved."
)]
pub(crate) struct Args;

/// Shows what the repository's file sets, asks for approval, and stores the approval.
///
/// # Errors
/// `HUMANS_ONLY` for an agent, or without a terminal; `NOT_TRUSTED` if the person declines; `INVALID` if a value can't
/// be approved.
pub(crate) async fn run(context: &Context, _: Args) -> Result<Fact, CliError> {
    let settings = context.settings();
    require_person(settings, "trust")?;

    let Some(trust) = settings.trust() else {
        let line = "this repository has no settings that need approval".to_owned();
        return Ok(Fact::from_lines(
            vec![line],
            [("file", Value::Null), ("digest", Value::Null)],
        ));
    };

    let file = trust.file.display().to_string();
    let digest = trust.digest();
    let line = format!("{file} is approved; for CI: AGENTCOORD_TRUST={digest}");
    let approved = Fact::new(line, digest, [("file", file.into()), ("digest", digest.into())]);
    if trust.is_fully_approved() {
        return Ok(approved);
    }

    let Some(is_approved) = ask_for_approval(context, trust)? else {
        return Err(CliError::new(
            Exit::Refused,
            "HUMANS_ONLY",
            "`trust` must be confirmed by a person at a terminal",
        ));
    };
    if !is_approved {
        return Err(CliError::new(
            Exit::Refused,
            "NOT_TRUSTED",
            "you declined, so nothing was changed",
        ));
    }

    trust.approve()?;
    Ok(approved)
}

/// Asks a person at a terminal to approve the settings, if that's still needed. Returns whether they have.
pub(crate) fn offer_approval(context: &Context) -> Result<bool, CliError> {
    let settings = context.settings();
    let Some(trust) = settings.trust().filter(|trust| !trust.is_fully_approved()) else {
        return Ok(false);
    };
    if !input::can_ask(context) || require_person(settings, "trust").is_err() {
        return Ok(false);
    }

    let is_approved = ask_for_approval(context, trust)? == Some(true);
    if is_approved {
        trust.approve()?;
    }
    Ok(is_approved)
}

fn ask_for_approval(context: &Context, trust: &Trust) -> Result<Option<bool>, CliError> {
    let question = format!("{}Approve these settings?", describe_settings(trust)?);
    input::confirm(context, &question)
}

/// Describes everything that the digest covers.
fn describe_settings(trust: &Trust) -> Result<String, CliError> {
    let mut out = String::new();
    // All of this text comes from the repository. Escape it, because control characters could hide a line from the
    // person who's reviewing it.
    for KeyFile { key, path, contents } in trust.key_files()? {
        out.push_str(&format!("{key}, {}:\n", escape_line(&path.display().to_string())));
        for line in String::from_utf8_lossy(contents).lines() {
            out.push_str(&format!("    {}\n", escape_line(line)));
        }
    }

    // The values come last, so that a long file doesn't scroll them off the screen.
    out.push_str(&format!("{} sets:\n", escape_line(&trust.file.display().to_string())));
    for (key, value) in &trust.values {
        out.push_str(&format!("    {key} = {}\n", escape_line(value)));
    }
    Ok(out)
}
