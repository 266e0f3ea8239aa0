//! Decides which workers can stand in for each other.

use agentcoord::core::op::sha256;
use agentcoord::settings::keys::{
    CHECK, LAND_TIMEOUT, SCRATCH_CACHE, SCRATCH_COPY, SCRATCH_LFS, SCRATCH_LINK, SCRATCH_SKIP, SETUP, SETUP_INPUTS,
};

use crate::context::LandContext;
use crate::error::Result;

/// Hashes the settings and environment variables that affect how this process checks and signs a branch. One worker may
/// land another's submission only if both have the same key.
pub(super) fn compute_batch_key(context: LandContext<'_>) -> Result<String> {
    let settings = context.settings();
    let values =
        [CHECK, SETUP, LAND_TIMEOUT, SCRATCH_LFS].map(|key| (settings.value(key), settings.is_set_by_variable(key)));
    let lists = [SCRATCH_CACHE, SCRATCH_COPY, SCRATCH_LINK, SCRATCH_SKIP, SETUP_INPUTS].map(|key| settings.list(key));
    let environment = context.hash_environment();
    let signing = context.checkout.git.signing_settings()?;
    let mode = context
        .team
        .map(|team| format!(" team {}", team.name))
        .unwrap_or_default();

    Ok(sha256(
        format!("{values:?} {lists:?} {environment} {signing:?}{mode}").as_bytes(),
    ))
}
