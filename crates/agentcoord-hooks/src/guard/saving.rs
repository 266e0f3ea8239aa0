//! Takes [`Snapshots`] around tool calls, and tells everyone concerned when work has vanished during one.
//!
//! Saving doesn't depend on who owns a file, or on the backend.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use agentcoord::core::board::ThreadPriority;
use agentcoord::core::redact;
use agentcoord::settings::Settings;
use agentcoord::settings::keys::HOOKS_SNAPSHOTS;
use agentcoord_caller::is_team_worktree;
use agentcoord_check::{ScratchSettings, is_disposable, is_generated};
use agentcoord_commit::Journal;
use agentcoord_git::{RepoPath, find_root};
use agentcoord_shell::StashUse;
use agentcoord_snapshots::{
    Call, Change, ChangeKind, FileChange, Gap, Nature, Party, SnapshotError, Snapshots, Target,
};
use agentcoord_system::files::{has_dot_git, real};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::{excerpt, mention};
use agentcoord_util::text::summarize;

use super::discarding::Losses;
use super::objection::Rejection;
use crate::briefing::messages::send_message_once;
use crate::context::agent::Agent;
use crate::context::audience::Audience;
use crate::event::Event;
use crate::event::targets::RepoChanges;
use crate::state::conversation::{StateFile, Topic};
use crate::state::presence::Presence;

const MAX_LISTED_FILES: usize = 5;

/// Whether hooks take snapshots.
pub fn are_snapshots_on(settings: &Settings) -> bool {
    settings.value(HOOKS_SNAPSHOTS) != Some("off")
}

/// Opens the repository's snapshots, whether or not hooks take new ones.
pub fn open_snapshots(settings: &Settings) -> Option<Snapshots> {
    Snapshots::open(&settings.state_dir, &settings.root, settings.environment())
}

/// Whether `holder` has been sent a message about losing its work in a file after `since`. That's notice enough.
pub(super) fn is_reported_as_lost(settings: &Settings, holder: &str, file: &Path, since: u64) -> bool {
    let alarms = open_snapshots(settings).and_then(|snapshots| log_failure(snapshots.list_alarms()));
    let is_sent = |loss: &&Change| loss.is_announced && loss.at >= since;

    alarms.iter().flatten().filter(is_sent).any(|loss| {
        let lost = loss.files.iter().filter(|lost| lost.path.under(loss.root()) == file);
        let mut owners = lost.flat_map(FileChange::list_owners).flatten();
        owners.any(|owner| find_recipient(settings, loss, owner).as_deref() == Some(holder))
    })
}

/// Returns the name of the agent that an owner's work belongs to now, unless it has left or caused the loss itself.
fn find_recipient(settings: &Settings, loss: &Change, owner: &Party) -> Option<String> {
    let mut suspects = loss.running.iter().map(|running| &running.agent.conversation);
    match Presence::find_latest(&settings.state_dir, &owner.conversation) {
        _ if suspects.all(|suspect| *suspect == owner.conversation) => None,
        Some(presence) if presence.has_ended => None,
        Some(presence) => Some(presence.name),
        None => owner.name.clone(),
    }
}

/// Takes the snapshots for one event.
pub(crate) struct Saving<'a> {
    /// `None` if the backend is unavailable.
    pub(crate) agent: Option<&'a Agent>,
    /// See [`Party::conversation`].
    pub(crate) conversation: String,
    pub(crate) event: &'a Event,
    pub(crate) changes: &'a RepoChanges,
    pub(crate) settings: &'a Settings,
    pub(crate) state: &'a StateFile,
    /// What to show to the agent's user. It's set once the event's snapshot has been attempted.
    pub(crate) user_notes: &'a OnceLock<Vec<String>>,
}

impl Saving<'_> {
    /// Saves what the tool could erase, and returns any warnings. If that fails for someone else's work that the
    /// tool is about to destroy, it shouldn't run.
    pub(crate) fn begin(&self, losses: &Losses) -> Result<Vec<String>, Rejection> {
        let call = self.describe_call(losses);
        let Some(snapshots) = self.open().filter(|_| !call.targets.is_empty()) else {
            return Ok(Vec::new());
        };

        let scratch = LazyCell::new(|| ScratchSettings::from_settings(self.settings));
        let result = snapshots.begin(call, &|root, path| classify(&scratch, root, path));
        let problems = self.list_new_problems(&result);
        let warnings: Vec<String> = problems
            .iter()
            .map(|problem| format!("AgentCoord may not be able to restore some uncommitted work: {problem}."))
            .collect();
        self.user_notes.get_or_init(|| warnings.clone());

        let explain_failure = |root: &Path, file: &RepoPath| match &result {
            Ok(gaps) => gaps
                .iter()
                .find(|gap| gap.root == root && gap.files.contains(file))
                .map(ToString::to_string),
            Err(error) => Some(error.to_string()),
        };
        let rejection = self.agent.and_then(|agent| {
            let gaps = result.as_deref().unwrap_or_default();
            losses
                .reject_if_unsaved(agent, explain_failure)
                .or_else(|| reject_if_doomed(agent, gaps))
        });
        rejection.map_or(Ok(warnings), Err)
    }

    /// Saves what the tool has left, and returns the losses of other people's work that have happened meanwhile.
    /// The user is shown `other_news` too.
    pub(crate) fn finish(&self, other_news: Option<&str>) -> Vec<Change> {
        let finish = |snapshots: Snapshots| {
            let call = self.describe_call(&Losses::default());
            log_failure(snapshots.finish(call, self.changes.runs_in_background))
        };
        let (losses, gaps) = self.open().and_then(finish).unwrap_or_default();

        let news = gaps.iter().filter(|gap| gap.is_news);
        let problems = news.map(|gap| format!("AgentCoord: {gap}. `agentcoord restore` can still revert any call."));
        let other_news = other_news.map(|news| format!("AgentCoord: {news}"));
        self.show_to_user(losses, problems.chain(other_news).collect())
    }

    /// Like [`Self::finish`], for the calls that haven't reported their end by the end of a turn.
    pub(crate) fn finish_turn(&self, may_have_background_work: bool) -> Vec<Change> {
        let finish =
            |snapshots: Snapshots| log_failure(snapshots.finish_calls_of(&self.party(), may_have_background_work));
        self.show_to_user(self.open().and_then(finish).unwrap_or_default(), Vec::new())
    }

    /// Returns the losses that this agent should hear about.
    fn show_to_user(&self, mut losses: Vec<Change>, other_notes: Vec<String>) -> Vec<Change> {
        losses.retain(|loss| loss.concerns(&self.party()));

        // If several agents' calls were running, the first one to finish tells the person.
        let is_due = |loss: &&Change| !loss.is_announced && loss.is_foreign_to(&self.party());
        let notes = losses.iter().filter(is_due).map(|loss| self.describe_for_user(loss));
        self.user_notes.get_or_init(|| notes.chain(other_notes).collect());
        losses
    }

    /// Sends a message to the owners of lost work, and returns what to tell this agent.
    pub(crate) async fn announce(&self, agent: &Agent, losses: &[Change]) -> Vec<String> {
        for loss in losses {
            for owner in loss.list_owners().into_iter().flatten() {
                self.notify_owner(agent, loss, owner).await;
            }
        }
        losses.iter().map(|loss| self.describe_for_agent(agent, loss)).collect()
    }

    /// Forgets a tool call that won't run.
    pub(crate) fn cancel(&self) {
        if let Some(snapshots) = self.open() {
            log_failure(snapshots.forget_call(&self.describe_call(&Losses::default())));
        }
    }

    /// Returns `None` if snapshots are off, in which case old copies only have to expire.
    fn open(&self) -> Option<Snapshots> {
        let snapshots = open_snapshots(self.settings)?;
        if !are_snapshots_on(self.settings) {
            log_failure(snapshots.expire());
            return None;
        }
        Some(snapshots)
    }

    fn party(&self) -> Party {
        Party {
            name: self.agent.map(|agent| agent.name.clone()),
            conversation: self.conversation.clone(),
        }
    }

    fn describe_call(&self, losses: &Losses) -> Call {
        let action = match self.event.change.as_shell() {
            Some(shell) => redact::command(&shell.command).to_string(),
            None => self.event.tool.clone().unwrap_or_default(),
        };
        let is_drop =
            |stash_use: &StashUse| ["git stash drop", "git stash clear"].contains(&stash_use.command.as_str());

        Call {
            id: format!(
                "{} {}",
                self.event.subagent_id().unwrap_or_default(),
                self.event.call_id()
            ),
            agent: self.party(),
            action,
            is_edit: self.event.change.is_edit(),
            drops_stash: self.changes.stash_uses.iter().any(is_drop),
            targets: self.list_targets(losses),
        }
    }

    /// Lists the checkouts that the tool could write to.
    fn list_targets(&self, losses: &Losses) -> Vec<Target> {
        let changes = self.changes;
        let mut targets: BTreeMap<PathBuf, Target> = BTreeMap::new();

        for file in &changes.files {
            let Some((root, path)) = Journal::locate(file) else {
                continue;
            };
            let target = targets.entry(root).or_default();
            if self.event.change.is_edit() && changes.destroyed.contains(file) {
                target.destroyed.insert(path.clone());
            }
            target.named.insert(path);
        }
        for (root, path) in losses.list_discarded_files() {
            targets.entry(root.clone()).or_default().discarded.insert(path.clone());
        }

        if !self.event.change.is_edit() {
            let submodules = changes.files.iter().filter(|path| has_dot_git(path));
            let dirs = (changes.work_dirs.iter().chain(submodules))
                .chain(changes.checkouts.keys())
                .chain(changes.discards.iter().map(|discard| &discard.dir))
                .chain(changes.stash_uses.iter().map(|stash_use| &stash_use.dir));

            for dir in dirs.filter_map(|dir| real(dir).ok()) {
                if let Some(root) = find_root(&dir) {
                    targets.entry(root.to_owned()).or_default();
                }
            }

            for (paths, is_certain) in [(&changes.destroyed, true), (&changes.cleaned, false)] {
                for (root, path) in paths.iter().filter_map(|path| Journal::locate(path)) {
                    match targets.get_mut(&root) {
                        Some(target) if is_certain => target.destroyed.insert(path),
                        Some(target) => target.cleaned.insert(path),
                        None => false,
                    };
                }
            }
        }

        // In a team, the worktree and everything in it belong to the task.
        let is_in_team = self.agent.is_some_and(Agent::is_in_team);
        targets
            .retain(|root, _| !(is_in_team && (is_team_worktree(root) || self.event.home_root.as_ref() == Some(root))));
        targets
            .into_iter()
            .map(|(root, target)| Target { root, ..target })
            .collect()
    }

    /// Describes what hasn't been saved, unless that's been said before.
    fn list_new_problems(&self, result: &Result<Vec<Gap>, SnapshotError>) -> Vec<String> {
        match result {
            Ok(gaps) => gaps.iter().filter(|gap| gap.is_news).map(ToString::to_string).collect(),
            Err(error) if self.state.mark_told(Topic::Unsaved) => vec![error.to_string()],
            Err(_) => Vec::new(),
        }
    }

    async fn notify_owner(&self, agent: &Agent, loss: &Change, owner: &Party) {
        let Some(name) = find_recipient(self.settings, loss, owner).filter(|name| *name != agent.name) else {
            return;
        };

        let own_files = loss
            .files
            .iter()
            .filter(|file| file.list_owners().contains(&Some(owner)));
        let paths = own_files.map(|file| mention(file.path.under(loss.root()).display()));
        let text = format!(
            "Your uncommitted work in {} {}. To bring it back: agentcoord restore {}",
            summarize(paths, MAX_LISTED_FILES),
            describe_cause(loss),
            loss.id
        );

        // The loss is on record, so the person will still see it.
        let key = format!("lost {} {name}", loss.id);
        if let Err(error) = send_message_once(agent, &name, text, &key, ThreadPriority::High).await {
            tracing::debug!(%error, "could not tell an agent about its lost work");
        }
    }

    fn describe_for_agent(&self, agent: &Agent, loss: &Change) -> String {
        let tool = if self.event.change.is_edit() { "edit" } else { "command" };
        let what = match loss.culprit() {
            _ if loss.kind == ChangeKind::PossibleLoss => {
                format!("Check whether your {tool} has erased uncommitted work that isn't yours")
            }
            _ if !loss.is_foreign_to(&self.party()) => {
                format!("Your {tool} has erased changes that appeared during an earlier command, and may not be yours")
            }
            Some(_) => format!("Your {tool} has erased uncommitted work that isn't yours"),
            None => format!("Uncommitted work that isn't yours has vanished while your {tool} was running"),
        };
        let advice = match agent.audience {
            Audience::Shell | Audience::Team => "run",
            Audience::Sandboxed => "have your user run",
        };

        format!(
            "{what}: {}. AgentCoord has a copy from before the {tool}, but not of anything saved since. If that wasn't intended, {advice} `{}`.",
            self.list_files(loss),
            self.format_restore_command(loss)
        )
    }

    fn describe_for_user(&self, loss: &Change) -> String {
        // No hook runs between the answer and the tool.
        let caveat = if self.state.read().is_asking_user {
            " The copy is from before the permission prompt, so it lacks anything saved since."
        } else {
            ""
        };
        format!(
            "AgentCoord: uncommitted work in {} {}.{caveat} To bring it back: {}",
            self.list_files(loss),
            describe_cause(loss),
            self.format_restore_command(loss)
        )
    }

    /// Each repository has its own snapshots, so the command names any other than the one that the agent works in.
    fn format_restore_command(&self, loss: &Change) -> String {
        let root = &self.settings.root;
        if self.event.home_root.as_ref() == Some(root) {
            return format!("agentcoord restore {}", loss.id);
        }
        format!(
            "agentcoord -C {} restore {}",
            shell_quote(&root.to_string_lossy()),
            loss.id
        )
    }

    /// Lists the files in which others have lost work, with the agents that had changed them.
    fn list_files(&self, loss: &Change) -> String {
        let describe = |file: &FileChange| {
            let mut owners = file.list_owners();
            owners.retain(|owner| owner.is_none_or(|owner| owner.conversation != self.conversation));
            if owners.is_empty() {
                return None;
            }

            let path = if self.event.home_root.as_deref() == Some(loss.root()) {
                mention(&file.path)
            } else {
                mention(file.path.under(loss.root()).display())
            };
            let agents: Vec<String> = owners
                .into_iter()
                .flatten()
                .map(|owner| mention(owner.label()))
                .collect();
            Some(if agents.is_empty() {
                path
            } else {
                format!("{path} ({})", agents.join(", "))
            })
        };
        summarize(loss.files.iter().filter_map(describe), MAX_LISTED_FILES)
    }
}

fn classify(scratch: &ScratchSettings, root: &Path, path: &RepoPath) -> Nature {
    if is_disposable(scratch, root, path) {
        Nature::Disposable
    } else if is_generated(scratch, root, path) {
        Nature::BuildOutput
    } else {
        Nature::Work
    }
}

fn reject_if_doomed(agent: &Agent, gaps: &[Gap]) -> Option<Rejection> {
    let reasons = Vec::from_iter(gaps.iter().filter(|gap| gap.is_doomed).map(ToString::to_string));
    (!reasons.is_empty()).then(|| Rejection {
        message: format!(
            "This would erase work that exists nowhere else, and that AgentCoord can't copy ({}). Leave that out, or \
             move it aside first. {}",
            reasons.join("; "),
            agent.audience.advise_on_discarding()
        ),
        cause: None,
    })
}

/// Says how work has vanished. Only an agent whose call names the files is blamed.
fn describe_cause(loss: &Change) -> String {
    let actions = loss
        .running
        .iter()
        .map(|running| format!("`{}`", excerpt(&running.action)));
    let actions = summarize(actions, MAX_LISTED_FILES);
    if loss.kind == ChangeKind::PossibleLoss {
        return format!("may have vanished during {actions}");
    }

    match loss.culprit() {
        Some(culprit) => format!(
            "was erased by {} (`{}`)",
            culprit.agent.label(),
            excerpt(&culprit.action)
        ),
        None => format!("vanished during {actions}"),
    }
}

fn log_failure<T>(result: Result<T, SnapshotError>) -> Option<T> {
    result
        .inspect_err(|error| tracing::debug!(%error, "could not update the snapshots"))
        .ok()
}
