//! Finds the slots that this process runs inside. Waiting for another one could mean waiting for ourselves.

use agentcoord::core::ids::Token;
use agentcoord::core::store::Backend;
use agentcoord::environment::Environment;
use agentcoord::process;
use agentcoord::settings::Settings;
use agentcoord_land::SLOT_TOKENS;

use super::kept::Kept;
use super::machine::context as machine_of;
use crate::context::SLOTS;
use crate::error::CliError;

/// Lists the tokens of the slots around this process. Some may have been released since.
pub(crate) fn enclosing_tokens(settings: &Settings) -> Vec<Token> {
    let inherited = Environment::process().variable(SLOT_TOKENS).unwrap_or_default();
    let inherited = inherited.split(',').filter_map(|token| token.parse().ok()).map(Token);

    // A hook can't change the environment of the command that it takes a slot for.
    inherited
        .chain(Kept::above(settings).iter().filter_map(|kept| kept.token))
        .collect()
}

/// Returns the number of the slot called `name` that this process runs inside.
pub(super) async fn enclosing_slot(settings: &Settings, name: &str) -> Option<usize> {
    if let Some(kept) = Kept::above(settings).into_iter().find(|kept| kept.name == name) {
        return Some(kept.slot);
    }
    // If the machine's workspace can't be read, the caller won't get a slot there either.
    find_in_store(settings, name, &enclosing_tokens(settings))
        .await
        .ok()
        .flatten()
        .map(|(slot, _)| slot)
}

/// Finds a slot that's held with one of these tokens, or by one of our ancestors.
pub(super) async fn find_in_store(
    settings: &Settings,
    name: &str,
    tokens: &[Token],
) -> Result<Option<(usize, Token)>, CliError> {
    let machine = machine_of(settings);
    if !machine.settings().state_dir.exists() {
        return Ok(None);
    }

    let store = machine.store().await?;
    let prefix = format!("{SLOTS}{name}/");

    for (path, state) in store.locks().list().await? {
        let Some(slot) = path.as_str().strip_prefix(&prefix).and_then(|slot| slot.parse().ok()) else {
            continue;
        };
        for lock in state.holders {
            // Tools such as tox clear the environment, so we also look for the holder among our ancestors.
            let holder = store.session(&lock.session).await?.and_then(|session| session.process);
            let is_ancestor = process::ancestors().any(|(pid, _)| holder.is_some() && process::of(pid) == holder);
            if is_ancestor || tokens.contains(&lock.token) {
                return Ok(Some((slot, lock.token)));
            }
        }
    }
    Ok(None)
}
