//! Says why another agent is changing a file.

use agentcoord::core::agent::Agent as AgentRecord;
use agentcoord_util::escape::quote_excerpt;

/// Formats a lock's intent, or else what its holder is working on, as a parenthesis to follow the holder's name.
pub(super) fn describe_purpose(intent: Option<&str>, holder: Option<&AgentRecord>) -> String {
    intent
        .or_else(|| holder?.working_on.as_deref())
        .map(|purpose| format!(" ({})", quote_excerpt(purpose)))
        .unwrap_or_default()
}
