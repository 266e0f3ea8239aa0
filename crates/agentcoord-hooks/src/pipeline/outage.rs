//! What a hook answers before an edit when the store cannot record it: what is known to be held stays held.

use agentcoord::core::lock::{Lock, LockMode, LockPath};
use agentcoord::core::store::Backend;
use agentcoord::settings::HookMode;

use super::agents::Agent;
use super::before::TTL;
use super::memory::now;
use super::scene::{Case, is_elsewhere, place};
use crate::error::CliError;

/// Returns the holder of a file of an edit, from a store that can be read and not written, such as one on a full disk.
pub(super) async fn held_in_store(
    Case {
        context,
        event,
        area,
        memory,
    }: &Case,
) -> Option<String> {
    let store = context.store().await.ok()?;
    let own = match Agent::of(context, event, memory).await {
        Ok(agent) => agent.path(&store).await.ok()?,
        // An agent that is new cannot be registered, and holds nothing.
        Err(_) => String::new(),
    };
    for (root, changes) in &area.checkouts {
        let here = agentcoord::checkout(root, &context.settings().state_dir).ok();
        let is_other = |lock: &Lock| {
            let is_here = here.as_ref().is_none_or(|here| !is_elsewhere(lock, here));
            lock.mode == LockMode::Exclusive && !own.starts_with(&lock.owner) && is_here
        };
        for path in &changes.paths {
            let around = store.locks().around(path).await.ok()?;
            if let Some(lock) = around.into_iter().flat_map(|(_, state)| state.holders).find(is_other) {
                return Some(format!(
                    "{path} is locked by {}, and AgentCoord's store can record nothing",
                    lock.name
                ));
            }
        }
    }
    None
}

/// Refuses an edit while the store is unavailable, if another agent of this host holds the file as far as is known, or
/// if the settings ask for it.
pub(super) fn refusal(case: &Case, held: Option<String>, error: &CliError) -> Option<String> {
    let settings = case.context.settings();
    let warns = settings.hook_mode() == HookMode::Warn;
    // Settings without approval and unknown arguments are no outage: these edits pass, and the agent is told.
    if !case.event.change.is_edit() || warns || matches!(error.code, "NOT_TRUSTED" | "UNREADABLE") {
        return None;
    }
    if let Some(held) = held.or_else(|| held_in_notes(case)) {
        return Some(format!(
            "{held} ({}). Nothing was changed. Work on something else for now.",
            error.message
        ));
    }
    settings.hooks_fail_closed().then(|| {
        format!(
            "AgentCoord's store is unavailable ({}), and hooks.on_error is `closed`. Nothing was changed.",
            error.message
        )
    })
}

/// Returns which agent of this host has changed a file lately, by the notes of its hooks.
fn held_in_notes(
    Case {
        context, area, memory, ..
    }: &Case,
) -> Option<String> {
    let recent = now().saturating_sub(TTL);
    let held = |checkout: &_, path: &LockPath| {
        let file = place(checkout, path);
        let own = memory.change(|known| known.files.get(&file).cloned());
        let mut touches = memory.touches(&file).into_iter();
        let other = touches.find(|touch| touch.at > recent && own.as_ref().is_none_or(|own| own.by != touch.by))?;
        Some(format!(
            "{path} was locked by {} when AgentCoord's store was last available",
            other.by
        ))
    };
    area.checkouts.iter().find_map(|(root, changes)| {
        let checkout = agentcoord::checkout(root, &context.settings().state_dir).ok()?;
        changes.paths.iter().find_map(|path| held(&checkout, path))
    })
}
