//! What `land` says. Coding agents read it, so each answer ends with the next step.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::Serialize;

use super::conflict::{Conflict, Stop};
use super::target::Target;
use crate::clock::duration;
use crate::commands::commit::check;
use crate::commands::tasks::view::{MaybeTask, OneTask, went_on};
use crate::exit::Exit;
use crate::output::text::{block, count, line};
use crate::output::{Page, Render, Taken};

/// The answer.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    branch: String,
    onto: String,
    #[serde(flatten)]
    told: Told,
}

/// What has become of the branch.
#[expect(clippy::large_enum_variant, reason = "there is one for each call")]
#[derive(Debug, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub(super) enum Told {
    Landed {
        commit: String,
        commits: u64,
        seconds: u64,
        /// The files in which lines of both sides were kept.
        #[serde(skip_serializing_if = "BTreeSet::is_empty")]
        kept: BTreeSet<String>,
        /// The task that was completed.
        #[serde(skip_serializing_if = "Option::is_none")]
        done: Option<OneTask>,
        #[serde(skip_serializing_if = "Option::is_none")]
        next: Option<MaybeTask>,
    },
    /// Main has all changes.
    Nothing,
    UnderWay(Place),
    Conflict(Stop),
    CheckFailed {
        why: String,
        /// The commit of main on which the branch was checked.
        onto_commit: String,
        output: PathBuf,
        #[serde(skip)]
        tail: Vec<String>,
    },
    Cancelled,
}

impl Told {
    pub(super) fn failed(why: String, output: PathBuf, onto: &str) -> Self {
        let onto_commit = onto.get(..8).unwrap_or(onto).to_owned();
        Self::CheckFailed { why, onto_commit, tail: check::last_lines(&output), output }
    }
}

/// The place of a branch in the queue.
#[derive(Debug, Default, Serialize)]
pub(super) struct Place {
    /// The branches that land before it.
    pub(super) ahead: Vec<String>,
    /// The last branch in the state that is checked, and since how many seconds.
    pub(super) running: Option<(String, u64)>,
}

impl Place {
    pub(super) fn line(&self, target: &str) -> String {
        let check = |(_, since): &(String, u64)| format!("; the check runs since {}", duration::short(since * 1_000));
        let place = match self.ahead.as_slice() {
            [] => format!("first in the queue for {target}"),
            ahead => format!("place {} in the queue for {target}, behind {}", ahead.len() + 1, ahead.join(", ")),
        };
        place + &self.running.as_ref().map(check).unwrap_or_default()
    }
}

impl View {
    pub(super) fn of(branch: &str, target: &Target, told: Told) -> Self {
        Self { branch: branch.to_owned(), onto: target.branch.clone(), told }
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let Self { branch, onto, told } = self;
        match told {
            Told::Landed { commit, commits, seconds, kept, done, next } => {
                let (commits, took) = (count(*commits, "commit"), duration::short(seconds * 1_000));
                page.line(format!("landed {branch} on {onto}: {commits}, now {commit}, after {took}"));
                if !kept.is_empty() {
                    let files = kept.iter().map(|file| line(file)).collect::<Vec<_>>().join(", ");
                    page.line(format!("  lines of both sides were kept in {files}; look at them: git show {commit}"));
                }
                went_on(done.as_ref(), next.as_ref(), page);
            }
            Told::Nothing => page.line(format!("nothing to land: {onto} has every change of {branch}")),
            Told::UnderWay(place) => {
                page.line(format!("still under way: {}", place.line(onto)));
                page.line("To go on waiting: agentcoord land");
            }
            Told::Conflict(Stop { files, kept }) => {
                page.line(format!("conflict: {onto} has changed the same lines. Nothing has landed."));
                let width = files.iter().map(|file| file.path.chars().count()).max().unwrap_or_default();
                for Conflict { path, change, .. } in files {
                    page.line(format!("  {:width$}   {}", line(path), line(change)).trim_end());
                }
                for Conflict { path, .. } in files.iter().filter(|file| file.is_deleted) {
                    page.line(format!(
                        "{0} is deleted on one side: decide with `git add {0}` or `git rm {0}`.",
                        line(path)
                    ));
                }
                if !kept.is_empty() {
                    let kept = kept.iter().map(|file| line(file)).collect::<Vec<_>>().join(", ");
                    page.line(format!("Lines of both sides were kept in {kept}; look at them."));
                }
                page.line(format!(
                    "Edit these files so that both changes work, and remove the markers (<<<<<<<). HEAD is {onto}, the other side \
                     is yours. Then run `agentcoord land` again: it adds the files, goes on and checks the result."
                ));
                page.line("To give up: git rebase --abort");
            }
            Told::CheckFailed { why, onto_commit, output, tail } => {
                page.line(format!(
                    "check failed ({why}) with {branch} on top of {onto} {onto_commit}. Nothing has landed."
                ));
                for text in tail {
                    page.line(format!("  | {}", block(text)));
                }
                page.line(format!("All output: {}", output.display()));
                page.line("Fix it, commit, and run `agentcoord land` again.");
            }
            Told::Cancelled => page.line(format!("cancelled: {branch} has not landed, and is as it was")),
        }
    }

    fn ids(&self) -> Vec<String> {
        if let Told::Landed { commit, .. } = &self.told { vec![commit.clone()] } else { Vec::new() }
    }

    fn exit(&self) -> Exit {
        match &self.told {
            Told::Landed { .. } | Told::Nothing | Told::Cancelled => Exit::Done,
            Told::UnderWay(_) => Exit::Nothing,
            Told::Conflict(_) => Exit::Conflict,
            Told::CheckFailed { .. } => Exit::CheckFailed,
        }
    }

    fn taken(&self) -> Option<Taken> {
        if let Told::Landed { next: Some(next), .. } = &self.told { next.taken() } else { None }
    }
}
