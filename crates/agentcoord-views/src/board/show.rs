//! Reads a thread in full.

use agentcoord::core::board::{Board, Thread};

use super::view::OneThread;
use crate::context::Context;
use crate::error::CliError;

pub async fn read_messages(context: &Context, thread: Thread) -> Result<OneThread, CliError> {
    let limit = usize::try_from(thread.count).unwrap_or(usize::MAX);
    let messages = context.store().await?.messages(&thread, 0, limit).await?;
    Ok(OneThread::with_messages(thread, messages))
}
