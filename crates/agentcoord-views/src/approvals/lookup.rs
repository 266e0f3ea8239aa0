//! Finds an approval by the ID that a user typed.

use agentcoord::core::approval::ApprovalDetail;
use agentcoord::core::ids::IdPrefix;

use super::view::OneApproval;
use crate::context::Context;
use crate::error::CliError;

/// Reads an approval, including the exact action that it's for.
pub async fn find_approval(context: &Context, typed_id: &str) -> Result<ApprovalDetail, CliError> {
    let store = context.store().await?;
    let prefix = IdPrefix::parse("id", typed_id)?;
    Ok(store.approvals().show(&prefix).await?)
}

/// Reads an approval for display, without consuming it.
pub async fn view_approval(context: &Context, typed_id: &str) -> Result<OneApproval, CliError> {
    let detail = find_approval(context, typed_id).await?;
    OneApproval::for_display(context.connection().await?, detail).await
}
