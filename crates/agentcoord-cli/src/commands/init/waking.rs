//! Offers to wake idle agents. That spends money, so only a person can turn it on, and `--yes` doesn't.

use agentcoord::settings::keys::HOOKS_WAKE;
use agentcoord::settings::{Origin, Settings, user_file_path};
use agentcoord_caller::is_agent;
use agentcoord_hooks::install::{Consumer, FileChange, turn_on_waking};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use crate::terminal::input;

const QUESTION: &str = "\nAn idle Claude Code can be woken when it gets a message, an approval or a file that it's waiting \
                        for. We recommend that, but it spends tokens, in all your repositories.\nWake idle agents? [y/N]";

pub(super) const HINT: &str = "recommended: `agentcoord init --wake` wakes an idle Claude Code when it gets a message, an \
                               approval or a file that it's waiting for, which spends tokens";

/// Whether these files set up Claude Code for a person who hasn't decided yet.
pub(super) fn should_offer(settings: &Settings, files: &[FileChange]) -> bool {
    let mut consumers = files.iter().flat_map(|change| &change.consumers);
    let has_claude =
        consumers.any(|consumer| matches!(consumer, Consumer::CodingAgent(agent) if agent.name == "claude-code"));
    let is_undecided = settings
        .setting(HOOKS_WAKE)
        .is_none_or(|setting| matches!(setting.origin, Origin::Default));

    has_claude && is_undecided && !is_agent(settings)
}

pub(super) fn ask(context: &Context) -> Result<bool, CliError> {
    Ok(matches!(input::ask(context, QUESTION)?.as_deref(), Some("y" | "yes")))
}

pub(super) fn turn_on(context: &Context) -> Result<(), CliError> {
    let file = user_file_path(context.environment())
        .ok_or_else(|| CliError::invalid("could not find your settings file, because HOME isn't set"))?;
    turn_on_waking(&file).map_err(|error| CliError::invalid(format!("{}: {error}", file.display())))?;

    context.note(&format!("turned on {HOOKS_WAKE} in {}", file.display()));
    Ok(())
}
