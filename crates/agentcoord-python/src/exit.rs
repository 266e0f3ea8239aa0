//! Closes the sessions that are still open when the program exits.

use std::sync::{Arc, Mutex, Weak};

use agentcoord::CoordinationClient;
use agentcoord_system::fork::PerProcess;
use pyo3::prelude::*;
use tokio::task::JoinSet;

use crate::call::Call;
use crate::runtime::lock;

static SESSIONS: PerProcess<Mutex<Vec<Weak<CoordinationClient>>>> = PerProcess::new();

/// Remembers a session for as long as the result is alive.
pub(crate) fn close_at_exit(client: CoordinationClient) -> Arc<CoordinationClient> {
    let client = Arc::new(client);

    let mut sessions = lock(SESSIONS.get_or_init(Mutex::default));
    sessions.retain(|session| session.strong_count() > 0);
    sessions.push(Arc::downgrade(&client));
    client
}

/// Closes all of this process's sessions. Returns `None` if it has never had one.
#[pyfunction]
pub(crate) fn close_sessions() -> Option<Call> {
    let sessions: Vec<_> = lock(SESSIONS.get()?).iter().filter_map(Weak::upgrade).collect();

    Some(Call::new(async move {
        let closing: JoinSet<_> = sessions
            .into_iter()
            .map(|session| async move { session.close().await })
            .collect();
        // A session that can't be closed will expire.
        closing.join_all().await;
        Ok(())
    }))
}
