//! The list of the slots that keepers hold, and the commands they hold them for.

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::ids::Token;
use agentcoord::process::{self, Liveness};
use agentcoord::settings::Settings;
use agentcoord::{Permit, cache_file};
use serde::{Deserialize, Serialize};

use super::watched::Watched;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Kept {
    keeper: ProcessIdentity,
    pub(super) name: String,
    pub(super) slot: usize,
    /// The permit's token, which keepers of 45eb191e didn't store.
    #[serde(default)]
    pub(super) token: Option<Token>,
    watched: Watched,
    /// Whether the coding agent has reported that the command has finished.
    #[serde(default)]
    is_over: bool,
}

impl Kept {
    /// Adds this keeper's entry, or replaces it.
    pub(super) fn enter(settings: &Settings, name: &str, permit: &Permit, watched: Watched) {
        let keeper = process::own_identity();
        let token = Some(permit.token());
        let kept = Self {
            keeper,
            name: name.to_owned(),
            slot: permit.slot(),
            token,
            watched,
            is_over: false,
        };
        Self::change(settings, |all| {
            all.retain(|other| other.keeper != kept.keeper);
            all.push(kept);
        });
    }

    pub(super) fn leave(settings: &Settings) {
        let own = process::own_identity();
        Self::change(settings, |all| all.retain(|kept| kept.keeper != own));
    }

    pub(super) fn is_over(settings: &Settings) -> bool {
        let own = process::own_identity();
        Self::change(settings, |all| {
            all.iter().any(|kept| kept.keeper == own && kept.is_over)
        })
    }

    /// Lists the slots whose command is this process or one of its ancestors.
    pub(super) fn above(settings: &Settings) -> Vec<Self> {
        let mut all = if has_been_used(settings) {
            Self::change(settings, |all| all.clone())
        } else {
            Vec::new()
        };
        all.retain(|kept| kept.watched.is_above());
        all
    }

    fn change<T>(settings: &Settings, change: impl FnOnce(&mut Vec<Self>) -> T) -> T {
        cache_file::update(&settings.machine_dir().join("turns"), |all: &mut Vec<Self>| {
            // A keeper that was killed hasn't removed its entry.
            all.retain(|kept| process::is_alive(&kept.keeper) == Liveness::Alive);
            change(all)
        })
    }
}

/// Tells a command's keepers that its coding agent has reported its end.
pub(crate) fn end(settings: &Settings, watched: &Watched) {
    if has_been_used(settings) {
        Kept::change(settings, |all| {
            all.iter_mut().for_each(|kept| kept.is_over |= kept.watched == *watched);
        });
    }
}

/// Reading the list would create the directory.
fn has_been_used(settings: &Settings) -> bool {
    settings.machine_dir().exists()
}
