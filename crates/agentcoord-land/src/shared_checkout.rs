//! Keeps a checkout on its branch while other agents are editing it.
//!
//! They would lose their files to a switch, and couldn't commit on a detached HEAD.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::monitoring::location::AgentLocation;
use agentcoord_caller::{CallerError, IfUnknown};
use agentcoord_commit::{EndangeredFile, list_endangered_files};
use agentcoord_git::{Checkout, RepoPath};

use crate::context::LandContext;
use crate::deliver::find_uncommitted_in_the_way;
use crate::error::{LandError, Result};
use crate::submission::Submission;

/// An owner path that no agent has, so that everyone's locks count.
const NOBODY: &str = "";

/// The checkout of a submission's target, in which other agents hold files.
#[derive(Debug)]
pub(crate) struct SharedCheckout {
    pub(crate) checkout: Checkout,
    editors: BTreeSet<String>,
}

impl SharedCheckout {
    /// Finds the checkout that has a submission's target, provided that other agents are editing it.
    pub(crate) async fn find(context: LandContext<'_>, submission: &Submission) -> Result<Option<Self>> {
        let mut holders = context.checkout.checkouts_of(&submission.target.branch)?;
        let Some(checkout) = holders.pop().filter(Checkout::is_reachable) else {
            return Ok(None);
        };

        let files = list_edited_files(context, &checkout.root, NOBODY).await?;
        let mut editors: BTreeSet<String> = files.into_iter().map(|file| file.lock.record.name).collect();
        // The agent would be waiting for itself.
        editors.retain(|name| Some(name) != submission.agent.as_ref());
        if editors.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self { checkout, editors }))
    }

    /// Fails if the checkout would have to be left behind by a landing that changes these files.
    pub(crate) fn ensure_can_follow(&self, changed: &[RepoPath]) -> Result<()> {
        self.ensure_none_of(find_uncommitted_in_the_way(&self.checkout, changed)?)
    }

    /// Fails if any files are in the way.
    pub(crate) fn ensure_none_of(&self, in_the_way: Vec<RepoPath>) -> Result<()> {
        if in_the_way.is_empty() {
            return Ok(());
        }
        Err(LandError::EditsInTheWay {
            root: self.checkout.root.clone(),
            paths: in_the_way,
            editors: self.editors.iter().cloned().collect(),
        })
    }
}

/// Fails if anyone but the caller is editing its checkout.
pub(crate) async fn ensure_not_shared(context: LandContext<'_>) -> Result<()> {
    let invocation = context.invocation;
    let own_path = match invocation.find_lock_owner(IfUnknown::Fail).await {
        Ok(Some(owner)) => {
            let (path, _locks) = owner.usable_locks(&invocation.store().await?).await?;
            path
        }
        Ok(None) | Err(CallerError::UnknownAgent { .. } | CallerError::SessionEnded(_)) => NOBODY.to_owned(),
        Err(error) => return Err(error.into()),
    };

    let files = list_edited_files(context, &context.checkout.root, &own_path).await?;
    if files.is_empty() {
        return Ok(());
    }
    Err(LandError::SharedCheckout(
        files.iter().map(ToString::to_string).collect(),
    ))
}

/// Lists the files in the checkout at `root` that are locked by agents other than the one at `own_path`.
async fn list_edited_files(context: LandContext<'_>, root: &Path, own_path: &str) -> Result<Vec<EndangeredFile>> {
    let store = context.invocation.store().await?;
    let checkout = agentcoord::internal::checkout(root, &context.settings().state_dir)?;
    let mut files = list_endangered_files(&store, own_path, &checkout).await?;

    // An explicit lock names no checkout, because it applies in all of them. It only counts if its agent works here.
    if files.iter().any(|file| file.lock.checkout.is_none()) {
        let mut agents = store.agents().list(false).await?;
        agents.retain(|agent| AgentLocation::from_agent(agent).is_some_and(|place| place.directory == root));
        files.retain(|file| file.lock.checkout.is_some() || agents.iter().any(|agent| agent.name == file.lock.name));
    }
    Ok(files)
}
