//! Closes the sessions that commands open for themselves.

use agentcoord::CoordinationClient;

use crate::terminal;

/// Closes a session. If that fails, it prints a warning that ends with `consequence`.
pub(crate) async fn close_session(client: &CoordinationClient, consequence: &str) {
    if let Err(error) = client.close().await {
        terminal::write_stderr(&format!(
            "warning: could not close the session ({error}); {consequence}\n"
        ));
    }
}
