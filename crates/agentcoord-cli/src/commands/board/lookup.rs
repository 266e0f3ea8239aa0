//! Finds a thread by the id that a user typed.

use agentcoord::core::board::{Board, Thread};
use agentcoord::core::ids::IdPrefix;

use crate::context::Context;
use crate::error::CliError;

pub(super) async fn find_thread(context: &Context, typed_id: &str) -> Result<Thread, CliError> {
    let prefix = IdPrefix::parse("id", typed_id)?;
    Ok(Board::find(&context.store().await?, &prefix).await?)
}
