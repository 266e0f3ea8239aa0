//! The branch on which others land, such as main.

use std::path::Path;

use super::pull_request;
use crate::config::{LAND_ONTO, LAND_REMOTE};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::process::checkout::Checkout;
use crate::process::git::names;
use crate::process::replay::{contains, tree_of};
use crate::process::switch::{self, Switched, recover, switch};

/// Names of the main branch, where nothing says which one it is.
const USUAL: [&str; 3] = ["main", "master", "trunk"];

/// A branch on which others land.
#[derive(Clone, Debug)]
pub(super) struct Target {
    /// Its name, without `refs/heads/`.
    pub(super) branch: String,
    /// The remote in which the branch of this name moves too.
    remote: Option<String>,
    /// Whether that branch moves by pull requests only.
    by_requests: bool,
}

impl Target {
    /// Returns the branch in the settings, else the one that the remote names, else `main`.
    ///
    /// # Errors
    /// `NOT_FOUND` when there is none.
    pub(super) fn find(context: &Context, checkout: &Checkout, by_requests: bool) -> Result<Self, CliError> {
        let git = &checkout.git;
        let remote = context.settings().value(LAND_REMOTE).or(by_requests.then_some("origin"));
        let target =
            |branch: &str| Self { branch: branch.to_owned(), remote: remote.map(ToOwned::to_owned), by_requests };
        let exists = |name: &str| git.run_as_user(&["rev-parse", "--verify", "--quiet", &head(name)]).is_ok();
        if let Some(named) = context.settings().value(LAND_ONTO) {
            let missing = format!("the setting `{LAND_ONTO}` names the branch `{named}`, which does not exist");
            let missing = || CliError::new(Exit::NotFound, "NOT_FOUND", missing);
            return if exists(named) { Ok(target(named)) } else { Err(missing()) };
        }
        let named = git.line(&["symbolic-ref", "--quiet", "refs/remotes/origin/HEAD"]).unwrap_or_default();
        let named = named.strip_prefix("refs/remotes/origin/");
        let found = named.into_iter().chain(USUAL).find(|name| exists(name));
        let missing = || {
            let error = CliError::new(Exit::NotFound, "NOT_FOUND", "this repository has no branch `main` to land on");
            error.next("name the branch in .agentcoord/config.toml", "[land] onto = \"develop\"")
        };
        found.map(target).ok_or_else(missing)
    }

    /// Asks the remote where its branch is, and returns the commit at which the target is.
    ///
    /// # Errors
    /// `GIT` when the remote does not answer; `REFUSED` when the two branches have diverged.
    pub(super) fn update(&self, checkout: &Checkout) -> Result<String, CliError> {
        if let Some(remote) = &self.remote {
            let refs = format!("+{}:{}", head(&self.branch), self.copy(remote));
            checkout.git.with_remote(&["fetch", "--quiet", "--no-tags", remote, &refs])?;
        }
        self.commit(checkout)
    }

    /// Returns the commit at which the target is: that of the remote, unless the local branch is ahead of it.
    ///
    /// # Errors
    /// `GIT` when it is gone; `REFUSED` when the two branches have diverged.
    pub(super) fn commit(&self, checkout: &Checkout) -> Result<String, CliError> {
        let git = &checkout.git;
        let find = |name: &str| git.line(&["rev-parse", "--verify", &format!("{name}^{{commit}}")]);
        let local = find(&head(&self.branch))?;
        let Some(remote) = &self.remote else { return Ok(local) };
        let copy = find(&self.copy(remote))?;
        if contains(git, &local, &copy) {
            return Ok(local);
        }
        if contains(git, &copy, &local) {
            return Ok(copy);
        }
        let branch = &self.branch;
        let why = format!("{branch} here and {branch} of {remote} have diverged; nothing has landed");
        let error = CliError::new(Exit::Refused, "REFUSED", why);
        Err(error.next("to see what is only here", format!("git log {remote}/{branch}..{branch}")))
    }

    /// Returns the name under which git keeps the remote's branch.
    fn copy(&self, remote: &str) -> String {
        format!("refs/remotes/{remote}/{}", self.branch)
    }

    /// Finishes what a killed landing has begun. Call this at the head of the queue only.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(super) fn recover(&self, checkout: &Checkout) -> Result<(), CliError> {
        self.checkout(checkout).map_or(Ok(()), |here| recover(&here))
    }

    /// Moves the target from a commit to that of the last of some branches, with the worktree that has the target. It stays where it
    /// is when another program has moved it. `notes` gets what people should know.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(super) fn advance(
        &self,
        checkout: &Checkout,
        from: &str,
        branches: &[(&str, &str)],
        notes: &mut Vec<String>,
    ) -> Result<(), CliError> {
        let Some((_, to)) = branches.last() else { return Ok(()) };
        let names: Vec<&str> = branches.iter().map(|(name, _)| *name).collect();
        let why = format!("land: {}", names.join(", "));
        let local = checkout.git.line(&["rev-parse", &head(&self.branch)])?;
        if !contains(&checkout.git, to, &local) {
            return Ok(());
        }
        if let Some((what, _)) = self.checkout(checkout).and_then(|here| here.under_way()) {
            let why = format!("a {what} is in progress on {}; nothing has landed", self.branch);
            return Err(CliError::new(Exit::Refused, "REFUSED", why));
        }
        // The remote comes first: it can refuse, and then nothing has changed here.
        let merged = match &self.remote {
            Some(remote) if self.by_requests => self.merge(checkout, remote, branches, notes)?,
            Some(remote) if !self.push(checkout, remote, to)? => return Ok(()),
            _ => (*to).to_owned(),
        };
        let to = merged.as_str();
        // The local branch may be behind.
        let from = if self.remote.is_some() { &local } else { from };
        if let Some(here) = self.checkout(checkout) {
            match switch(&here, from, to, &why)? {
                Switched::Done | Switched::Moved => return Ok(()),
                Switched::Blocked => {
                    // The work of a person there is never in the way, and never lost.
                    here.git.apart().run_as_user(&["update-ref", "--no-deref", "-m", &why, "HEAD", from])?;
                    let root = here.root.display();
                    notes.push(format!(
                        "{root} has unsaved changes in the same files, so it stays at {} (detached HEAD)",
                        from.get(..8).unwrap_or(from)
                    ));
                }
            }
        }
        let git = checkout.git.apart();
        // Git moves the branch only from `from`, so no commit of another program is lost.
        let move_to = || git.run_as_user(&["update-ref", "-m", &why, &head(&self.branch), to, from]);
        let Err(error) = move_to() else { return Ok(()) };
        if checkout.git.line(&["rev-parse", &head(&self.branch)])? != from {
            return Ok(());
        }
        // A killed git may have left its lock.
        switch::unlock(&[switch::lock_of(checkout, &head(&self.branch))]);
        move_to().map(drop).map_err(|_| error)
    }

    /// Moves the remote's branch. Returns false when others have moved it meanwhile. The user's hooks run, because Git LFS uploads
    /// there.
    fn push(&self, checkout: &Checkout, remote: &str, to: &str) -> Result<bool, CliError> {
        // After a refusal, this tells whether others have moved the branch. Then a new check helps.
        let before = checkout.git.line(&["rev-parse", &self.copy(remote)])?;
        let refs = format!("{to}:{}", head(&self.branch));
        let Err(error) = checkout.git.with_remote(&["push", "--quiet", remote, &refs]) else { return Ok(true) };
        self.update(checkout)?;
        if checkout.git.line(&["rev-parse", &self.copy(remote)])? != before {
            return Ok(false);
        }
        let why = format!("{remote} refuses to move {}: {}; nothing has landed", self.branch, error.message);
        Err(CliError::new(Exit::Refused, "REFUSED", why))
    }

    /// Merges the pull requests of some branches, and returns the commit at which the remote's branch is then.
    fn merge(
        &self,
        checkout: &Checkout,
        remote: &str,
        branches: &[(&str, &str)],
        notes: &mut Vec<String>,
    ) -> Result<String, CliError> {
        for (branch, commit) in branches {
            pull_request::merge(checkout, remote, &self.branch, branch, commit)?;
        }
        let merged = self.update(checkout)?;
        // The trees are compared, because GitHub makes new commits.
        let checked = branches.last().map(|(_, commit)| tree_of(&checkout.git, commit)).transpose()?;
        if checked != Some(tree_of(&checkout.git, &merged)?) {
            let branch = &self.branch;
            notes.push(format!("{branch} of {remote} has moved meanwhile, so nothing has checked its new state"));
        }
        Ok(merged)
    }

    fn checkout(&self, checkout: &Checkout) -> Option<Checkout> {
        let lines = names(&checkout.git.run_as_user(&["worktree", "list", "--porcelain", "-z"]).ok()?);
        let branch = format!("branch {}", head(&self.branch));
        let before = &lines[..lines.iter().position(|line| *line == branch)?];
        let root = before.iter().rev().find_map(|line| line.strip_prefix("worktree "))?;
        Checkout::around(Path::new(root)).ok()
    }
}

fn head(branch: &str) -> String {
    format!("refs/heads/{branch}")
}
