//! An event together with its agent and what is known, for the parts of a hook's work.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use agentcoord::core::agent::UpdateAgent;
use agentcoord::core::board::{OpenThread, ThreadPriority};
use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::core::op::sha256;
use agentcoord::settings::HookMode;
use agentcoord::{Error, Noun, Workspace};
use agentcoord_git::checkout_roots;
use agentcoord_hooks::integrations::Reply;

use super::agents::Agent;
use super::event::Event;
use super::memory::Memory;
use super::places::Area;
use crate::context::Context;
use crate::error::CliError;

/// Characters of a prompt that others see.
const SHOWN: usize = 60;

/// An event in one repository, before its agent is known.
pub(super) struct Case {
    pub(super) context: Context,
    pub(super) event: Event,
    pub(super) area: Area,
    pub(super) memory: Memory,
}

/// An event and its agent.
pub(super) struct Scene<'a> {
    pub(super) context: &'a Context,
    pub(super) event: &'a Event,
    pub(super) area: &'a Area,
    pub(super) memory: &'a Memory,
    pub(super) agent: Agent,
}

impl Scene<'_> {
    /// # Errors
    /// When it cannot be read or written.
    pub(super) fn checkout(&self, root: &Path) -> Result<Id, CliError> {
        Ok(agentcoord::checkout(root, &self.context.settings().state_dir)?)
    }

    /// Returns the roots of the repository's checkouts, by their ids.
    ///
    /// # Errors
    /// As [`Scene::checkout`].
    pub(super) fn checkouts(&self) -> Result<BTreeMap<Id, PathBuf>, CliError> {
        let settings = self.context.settings();
        let git_dir = Workspace::discover(&settings.root, None)
            .ok()
            .and_then(|workspace| workspace.git_dir);
        let all = git_dir.map(|git_dir| checkout_roots(&git_dir)).unwrap_or_default();
        let all = all
            .into_iter()
            .chain([settings.root.clone()])
            .chain(self.area.checkouts.keys().cloned());
        all.map(|root| Ok((self.checkout(&root)?, root))).collect()
    }

    /// Returns a file as this agent names it: relative to its own checkout, or with its whole path.
    pub(super) fn shown(&self, root: &Path, path: &LockPath) -> String {
        if root == self.context.settings().root {
            path.to_string()
        } else {
            root.join(path.as_str()).display().to_string()
        }
    }

    pub(super) fn only_warns(&self) -> bool {
        self.context.settings().hook_mode() == HookMode::Warn
    }

    /// Posts a message to another agent, once for each `key`.
    ///
    /// # Errors
    /// When the engine cannot be reached.
    #[boxed]
    pub(super) async fn tell(
        &self,
        name: &str,
        text: String,
        key: &str,
        priority: ThreadPriority,
    ) -> Result<(), CliError> {
        let body = OpenThread {
            to: vec![format!("agent:{name}")],
            key: Some(sha256(key.as_bytes())),
            priority,
            ..OpenThread::new(text.chars().take(200).collect::<String>(), Some(text))
        };
        match self
            .context
            .connection()
            .await?
            .run(&self.agent.actor(), body.seal())
            .await
        {
            // It has left since.
            Ok(_) | Err(Error::NotFound { noun: Noun::Agent, .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Sets the status that others see, and with a new prompt also what the agent works on.
    ///
    /// # Errors
    /// When the engine cannot be reached.
    #[boxed]
    pub(super) async fn status(&self, status: &str) -> Result<(), CliError> {
        // What begins with `/` is a command of the program.
        let prompt = self.event.prompt.as_ref().filter(|prompt| !prompt.starts_with('/'));
        let working_on = prompt.map(|prompt| {
            let words = prompt.split(|letter: char| letter.is_whitespace() || letter.is_control());
            let words = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
            if words.chars().count() > SHOWN {
                words.chars().take(SHOWN).chain(['…']).collect()
            } else {
                words
            }
        });
        // No command runs at such a moment, whatever was said before.
        let (status, busy_for) = (Some(status.to_owned()), Some(0));
        let body = UpdateAgent {
            status,
            working_on,
            busy_for,
            ..UpdateAgent::default()
        };
        self.context.connection().await?.run(&self.agent.actor(), body).await?;
        Ok(())
    }
}

/// Returns the name under which the memory keeps a file.
pub(super) fn place(checkout: &Id, path: &LockPath) -> String {
    format!("{checkout}/{path}")
}

pub(super) fn is_elsewhere(lock: &Lock, checkout: &Id) -> bool {
    lock.checkout.as_ref().is_some_and(|other| other != checkout)
}

pub(super) fn telling(texts: &[String]) -> Reply {
    if texts.is_empty() {
        Reply::Silence
    } else {
        Reply::AddContext(texts.join("\n"))
    }
}

pub(super) fn foreign_change(file: &str) -> String {
    format!("{file}, which you hold, has changed since your last edit, and not by you. Read it again.")
}
