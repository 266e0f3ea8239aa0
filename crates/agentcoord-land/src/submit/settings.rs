//! Gives a draft the settings that it will be reviewed and checked with.

use agentcoord::settings::keys::LAND_REVIEW;
use agentcoord_build_queue::BuildQueue;
use agentcoord_check::Recipe;
use agentcoord_git::{TreeId, branch_ref};

use super::draft::Draft;
use crate::context::LandContext;
use crate::error::{LandError, Result};

/// Fills in everything in a draft that depends on the settings. `tree` is what would land if the draft went first.
pub(super) fn apply_settings(context: LandContext<'_>, draft: &mut Draft, tree: &TreeId) -> Result<()> {
    ensure_has_check(context, tree, &mut draft.intent.notes)?;
    set_review(context, draft)?;

    // A command that doesn't wait gives its build slots back when it exits.
    if !draft.submission.options.is_background {
        draft.submission.slot_tokens = BuildQueue::new(context.settings()).enclosing_tokens();
    }
    Ok(())
}

/// Fails if there's no check for a tree, and adds a note for each of the tree's commands that isn't approved.
fn ensure_has_check(context: LandContext<'_>, tree: &TreeId, notes: &mut Vec<String>) -> Result<()> {
    let settings = context.settings();
    let committed = context.read_committed_settings(tree.as_str())?;
    Recipe::from_settings(settings, committed.as_ref())?.ok_or(LandError::NoCheck)?;

    let unapproved = committed.iter().flat_map(|committed| committed.unapproved_commands());
    for key in unapproved.filter(|key| !settings.is_set_by_variable(*key)) {
        notes.push(format!(
            "the `{key}` setting in the tree being landed isn't approved, so the working copy's settings apply; a \
             person can approve it with `agentcoord trust`"
        ));
    }
    Ok(())
}

/// Sets the command that has to approve a draft. The target's settings decide, so that a branch can't turn its own
/// review off.
fn set_review(context: LandContext<'_>, draft: &mut Draft) -> Result<()> {
    let settings = context.settings();
    let of_target = context.read_committed_settings(&branch_ref(&draft.submission.target.branch))?;
    draft.submission.review = settings.approved_command(LAND_REVIEW, of_target.as_ref())?;

    // There's nothing to warn about if a review will run, or an environment variable has turned it off.
    if draft.submission.review.is_some() || settings.is_set_by_variable(LAND_REVIEW) {
        return Ok(());
    }
    if of_target.is_some_and(|committed| committed.has_unapproved(LAND_REVIEW)) {
        draft.intent.notes.push(format!(
            "this lands without a review, because the target's `{LAND_REVIEW}` setting isn't approved; a person can \
             approve it with `agentcoord trust`"
        ));
    }
    Ok(())
}
