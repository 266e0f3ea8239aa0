//! Records where each conversation runs, and which one has taken its place. Its uncommitted work outlasts its locks, its
//! session and its state file, so those can't say whether someone still cares about that work.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::Error;
use agentcoord::backend::Store;
use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use agentcoord::internal::process::{self, Liveness};
use agentcoord_caller::{CodingAgent, nearest_coding_agent};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::session::session_file;

pub(super) const DIRECTORY_NAME: &str = "hook-presence";

/// How many successors are followed, in case the files form a cycle.
const MAX_SUCCESSORS: usize = 1_000;

/// A conversation's main agent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Presence {
    pub(crate) conversation: String,
    pub(crate) name: String,
    pub(crate) session: Id,
    pub(crate) process: Option<ProcessIdentity>,
    /// Whether the process only runs one conversation at a time, unlike Codex's daemon or an editor.
    pub(crate) is_alone: bool,
    pub(crate) has_ended: bool,
    /// The conversation that replaced it in that process, as after `/clear`.
    successor: Option<String>,
    /// The first of the conversations that it has replaced.
    ancestor: Option<String>,
    /// The approvals whose decisions it hadn't heard when it ended.
    approvals: BTreeSet<String>,
    /// The tasks whose results it was waiting for then. Unlike approvals, these don't pass to a successor.
    awaited_tasks: BTreeSet<String>,
}

fn file<T: DeserializeOwned>(state_dir: &Path, key: &str) -> CacheFile<Option<T>> {
    CacheFile::new(state_dir.join(DIRECTORY_NAME).join(&sha256(key.as_bytes())[..32]))
}

impl Presence {
    /// Records that a conversation of the coding agent called `sender` has started or resumed.
    pub(crate) fn record(state_dir: &Path, sender: &str, conversation: &str, name: &str, session: &Id) {
        let coding_agent = nearest_coding_agent().filter(|agent| agent.name == sender);
        let presence = Self {
            conversation: conversation.to_owned(),
            name: name.to_owned(),
            session: session.clone(),
            is_alone: coding_agent.as_ref().is_some_and(CodingAgent::has_single_conversation),
            process: coding_agent.map(|agent| agent.process),
            has_ended: false,
            successor: None,
            ancestor: Some(Self::find_first(state_dir, conversation)),
            approvals: BTreeSet::new(),
            awaited_tasks: BTreeSet::new(),
        };
        if let Some(mut earlier) = file(state_dir, conversation).update(|stored| stored.replace(presence.clone())) {
            earlier.pass_on_approvals(state_dir, session);
            session_file(state_dir, session).update(|session| {
                for task in earlier.awaited_tasks {
                    session.relate_task(&task);
                    session.awaited_tasks.insert(task);
                }
            });
        }

        let Some(process) = presence.process.filter(|_| presence.is_alone) else {
            return;
        };
        let latest = file(
            state_dir,
            &format!("process {} {} {}", process.boot_id, process.pid, process.started),
        );
        let earlier = latest.update(|latest| latest.replace(conversation.to_owned()));
        if let Some(earlier) = earlier.filter(|earlier| earlier != conversation) {
            let mut ancestor = None;
            Self::update(state_dir, &earlier, |earlier| {
                // It may have been resumed somewhere else by now.
                if earlier.process == Some(process) {
                    earlier.successor = Some(conversation.to_owned());
                    earlier.pass_on_approvals(state_dir, session);
                    ancestor = earlier.ancestor.clone().or(Some(earlier.conversation.clone()));
                }
            });
            Self::update(state_dir, conversation, |own| {
                own.ancestor = ancestor.or(own.ancestor.take());
            });
        }
    }

    pub(crate) fn record_end(state_dir: &Path, conversation: &str) {
        Self::update(state_dir, conversation, |presence| {
            presence.has_ended = true;
            presence.collect_waits(state_dir);
        });
    }

    fn collect_waits(&mut self, state_dir: &Path) {
        if let Some(session) = session_file(state_dir, &self.session).read_existing() {
            self.approvals.extend(session.approvals);
            self.awaited_tasks = session.awaited_tasks;
        }
    }

    fn pass_on_approvals(&mut self, state_dir: &Path, heir: &Id) {
        self.collect_waits(state_dir);
        session_file(state_dir, heir).update(|session| session.approvals.append(&mut self.approvals));
    }

    fn update(state_dir: &Path, conversation: &str, change: impl FnOnce(&mut Self)) {
        file(state_dir, conversation).update(|stored| stored.as_mut().map(change));
    }

    /// Finds the conversation that this one's work belongs to now, which is itself unless it has been replaced.
    pub(crate) fn find_latest(state_dir: &Path, conversation: &str) -> Option<Self> {
        let read = |key: &str| file::<Self>(state_dir, key).read_existing().flatten();
        let chain = std::iter::successors(read(conversation), |earlier| read(earlier.successor.as_ref()?));
        chain.take(MAX_SUCCESSORS).last()
    }

    /// Returns the key of the first conversation whose work this one has taken over, or else its own.
    pub(crate) fn find_first(state_dir: &Path, conversation: &str) -> String {
        let presence = file::<Self>(state_dir, conversation).read_existing().flatten();
        presence
            .and_then(|presence| presence.ancestor)
            .unwrap_or_else(|| conversation.to_owned())
    }

    /// Whether the agent is still there to care about its work.
    pub(crate) async fn is_running(&self, store: &Store) -> Result<bool, Error> {
        Ok(match self.process.as_ref().map(process::is_alive) {
            _ if self.has_ended => false,
            Some(Liveness::Dead) => false,
            // Its session expires if it's idle for long enough, but its person still expects to find the work there.
            Some(Liveness::Alive) if self.is_alone => true,
            _ => store
                .session(&self.session)
                .await?
                .is_some_and(|session| session.ended_at.is_none()),
        })
    }
}

/// Whether an agent without a [`Presence`] is running, such as a subagent or one whose hooks are an earlier release's.
pub(crate) async fn is_registered_and_alive(store: &Store, name: &str) -> Result<bool, Error> {
    let agents = store.agents().list(false).await?;
    let mut named = agents.iter().filter(|agent| agent.name == name);
    Ok(named.any(|agent| agent.process.as_ref().map(process::is_alive) != Some(Liveness::Dead)))
}
