//! Tells whoever ran a command to reinstall dependencies, once a landing that changed them has reached the checkout.

use agentcoord_caller::is_agent;
use agentcoord_land::{Reader, announce_reinstall};
use agentcoord_views::context::Context;

/// Prints the notice, if there's one that the caller hasn't seen.
pub(crate) fn note_reinstall(context: &Context) {
    announce_reinstall(&context.settings().root, &identify_reader(context), |notice| {
        context.note(&notice.to_string())
    });
}

/// This runs after every command, so it doesn't ask the backend.
fn identify_reader(context: &Context) -> Reader {
    let invocation = context.invocation();
    if !is_agent(context.settings()) {
        return Reader::Person;
    }

    let name = invocation
        .agent_name()
        .or(context.settings().agent())
        .map(str::to_owned);
    let generated = || invocation.conversation().map(|conversation| conversation.name);
    Reader::Agent(name.or_else(generated).unwrap_or_default())
}
