//! Checks that a claim still holds, without writing anything.

use agentcoord_core::ids::Token;
use agentcoord_core::{Error, Noun, Result, boxed};

use crate::session::CoordinationClient;

/// Fails if the claim on the task with this short ID is over. This usually takes a single read, and waits out an outage.
#[boxed]
pub(crate) async fn require_claim(client: &CoordinationClient, id: &str, token: Token) -> Result<()> {
    let store = client.retrying_forever().store().await?;
    let record = store.task_records(&[id.to_owned()]).await?.pop().flatten();

    let is_held = match record {
        Some(record) if record.token == Some(token) => match record.deadline {
            Some(deadline) => store.state().await?.clock.now < deadline,
            None => true,
        },
        _ => false,
    };
    if is_held { Ok(()) } else { Err(stale_claim_error(id)) }
}

pub(crate) fn stale_claim_error(id: &str) -> Error {
    Error::Stale {
        noun: Noun::Task,
        id: id.to_owned(),
        owner: None,
        current: None,
    }
}
