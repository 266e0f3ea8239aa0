//! Decides who owns each changed file, based on its history and its locks.

use std::collections::BTreeSet;

use agentcoord_caller::{Invocation, LockOwner};

use crate::changes::{Author, History, Step};

/// How a changed file relates to the agent that's committing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    /// It belongs to the agent.
    Own,
    /// The agent has changed it, but this other agent has changed or locked it since.
    Contested(String),
    /// It belongs to another agent.
    Foreign,
    /// No agent is known to have changed it.
    Unclaimed,
}

/// The locks that cover a file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Locks<'a> {
    /// Whether the agent has asked for one. Without hooks, that's all we know about its work.
    pub(super) is_explicit: bool,
    /// Whether a hook has taken one for the agent.
    pub(super) is_automatic: bool,
    /// The unrelated agent that holds it.
    pub(super) other: Option<&'a str>,
    /// The agent below this one that holds it.
    pub(super) relative: Option<&'a str>,
}

/// The agent that's committing.
#[derive(Debug)]
pub(super) struct Committer {
    /// Its name and lane. A person has neither.
    identity: Option<(String, String)>,
    conversation: Option<String>,
}

impl Committer {
    pub(super) fn new(invocation: &Invocation, owner: Option<&LockOwner>) -> Self {
        Self {
            identity: owner.map(|owner| (owner.name.clone(), owner.owner.lane.as_str().to_owned())),
            conversation: invocation.conversation().map(|conversation| conversation.key),
        }
    }

    /// Returns whether an author is this agent, or works for it.
    pub(super) fn is_responsible_for(&self, author: &Author) -> bool {
        self.has_name(&author.name) || self.identity.as_ref() == Some(&author.lead)
    }

    /// Returns whether an author is this agent itself. Inside `tasks work`, its hooks use another name than its shell.
    pub(super) fn is(&self, author: &Author) -> bool {
        let is_same_conversation = author.conversation.is_some() && author.conversation == self.conversation;
        self.has_name(&author.name) || (self.is_responsible_for(author) && is_same_conversation)
    }

    fn has_name(&self, name: &str) -> bool {
        self.identity.as_ref().is_some_and(|(own, _)| own == name)
    }

    /// Decides whose a file is, from its uncommitted `steps` and its locks.
    pub(super) fn determine_ownership(&self, steps: &[&Step], locks: Locks<'_>) -> Ownership {
        // What counts is the last change by the agent or a subagent, and whatever has happened since.
        let Some((author, later)) = self.find_last_change(steps) else {
            return determine_ownership_from_locks(steps, locks);
        };

        // A subagent that still holds the file hasn't finished with it.
        let is_held_by_author = locks.relative == Some(&author.name);
        if is_held_by_author && !self.is(author) {
            let has_own_part = steps.iter().flat_map(|step| &step.author).any(|author| self.is(author));
            return if has_own_part {
                Ownership::Contested(author.name.clone())
            } else {
                Ownership::Foreign
            };
        }

        if let Some(rival) = find_rival(later, locks) {
            return Ownership::Contested(rival.to_owned());
        }

        // Any later steps have no author. If the file isn't locked, a person was free to make them, so the agent can no
        // longer claim it.
        let is_locked = locks.is_explicit || locks.is_automatic || is_held_by_author;
        if !later.is_empty() && !is_locked {
            return Ownership::Unclaimed;
        }
        Ownership::Own
    }

    /// Finds the last step that the agent or a subagent has made. Returns its author, and the steps that follow it.
    fn find_last_change<'a>(&self, steps: &'a [&'a Step]) -> Option<(&'a Author, &'a [&'a Step])> {
        let index = steps.iter().rposition(|step| self.has_made(step))?;
        Some((steps[index].author.as_ref()?, &steps[index + 1..]))
    }

    /// Lists who else has a part in a file's changes. `None` stands for a person or a command.
    pub(super) fn list_contributors(&self, steps: &[&Step]) -> BTreeSet<Option<String>> {
        let is_observed = steps.iter().any(|step| self.has_made(step));

        let mut contributors = BTreeSet::new();
        for step in steps {
            match &step.author {
                Some(author) if self.is_responsible_for(author) => {}
                // If no hook has seen the agent change the file, the steps without an author are probably its own.
                None if !is_observed => {}
                author => {
                    contributors.insert(author.as_ref().map(|author| author.name.clone()));
                }
            }
        }
        contributors
    }

    /// Whether a file that the agent has changed had been changed unseen before that, or between its turns.
    pub(super) fn has_inherited_changes(&self, steps: &[&Step]) -> bool {
        let Some(first) = steps.iter().position(|step| self.has_made(step)) else {
            return false;
        };

        // A change that's only probably an agent's is recorded twice, at first without an author.
        let is_unseen =
            |pair: &[&Step]| pair[0].author.is_none() && (pair[0].state != pair[1].state || pair[1].staging.is_some());
        steps[..=first].windows(2).any(is_unseen) || steps.iter().any(|step| step.is_inherited)
    }

    fn has_made(&self, step: &Step) -> bool {
        step.author
            .as_ref()
            .is_some_and(|author| self.is_responsible_for(author))
    }
}

/// Decides whose a file is when no hook has seen the agent change it. Only an explicit lock can then make it the
/// agent's.
fn determine_ownership_from_locks(steps: &[&Step], locks: Locks<'_>) -> Ownership {
    if locks.is_explicit {
        Ownership::Own
    } else if find_rival(steps, locks).is_some() || locks.relative.is_some() {
        Ownership::Foreign
    } else {
        Ownership::Unclaimed
    }
}

/// Names another agent with a claim to a file: the last author among `steps`, none of which are the committer's, or
/// else the agent that has locked the file.
fn find_rival<'a>(steps: &[&'a Step], locks: Locks<'a>) -> Option<&'a str> {
    match steps.iter().rev().find_map(|step| step.author.as_ref()) {
        Some(author) => Some(author.name.as_str()),
        None => locks.other,
    }
}

/// Lists the steps that a commit of a file would include. A step that only changed the index no longer counts once the
/// file has nothing staged.
pub(super) fn list_open_steps(history: &History, is_staged: bool) -> Vec<&Step> {
    let is_open = |step: &&Step| step.staging.is_none() || is_staged;
    history.uncommitted().iter().filter(is_open).collect()
}
