//! Decides whether work is lost when a saved version is no longer on disk.
//!
//! A file's *work* is what it had beyond its last commit. That isn't lost if it has been edited, moved, committed or
//! stashed, or if it was only the output of the command that has removed it. Most changes are cleared without asking git.
//! If time runs out, a change that hasn't been cleared counts as an unconfirmed loss.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

use agentcoord_git::{CommitId, GitError, RepoPath};

use crate::call::{Origin, Suspects};
use crate::commits::{Blob, Committed, list_added_files};
use crate::inventory::{Entry, Step};
use crate::store::Store;
use crate::version::{State, Version};
use crate::words::{MAX_COMPARED_BYTES, Words, is_binary, strip_common_ends};
use crate::working_file;

/// A file that keeps this much of the work has been edited, rather than replaced.
const EDITED_PERCENT: usize = 33;
/// Work has moved if this much of it turns up somewhere else.
pub(crate) const MOVED_PERCENT: usize = 80;

/// Among more files than this, only an exact copy counts as moved.
const MAX_COMPARED_ARRIVALS: usize = 20;

/// A saved version that's no longer on disk.
#[derive(Debug)]
pub(crate) struct Departure<'a> {
    pub(crate) entry: Entry,
    pub(crate) after: State,
    /// Whether git says that the file has no uncommitted changes now.
    pub(crate) is_clean: bool,
    pub(crate) suspects: Suspects<'a>,
}

impl Departure<'_> {
    /// Whether no uncommitted file has taken its place.
    pub(crate) fn is_gone(&self) -> bool {
        self.is_clean || self.after == State::Missing
    }
}

/// A version that has just appeared.
#[derive(Clone, Debug)]
pub(crate) struct Arrival {
    pub(crate) path: RepoPath,
    pub(crate) version: Version,
    pub(crate) replaced: Option<Version>,
}

#[derive(Debug)]
pub(crate) enum Verdict {
    /// The work is still somewhere, or didn't matter.
    Harmless,
    /// The new version owes nothing to the old one, which didn't matter.
    Superseded,
    Lost(Loss),
}

#[derive(Debug)]
pub(crate) struct Loss {
    /// The steps that hadn't been committed.
    pub(crate) steps: Vec<Step>,
    /// Whether the search for the work was completed.
    pub(crate) is_confirmed: bool,
}

impl Verdict {
    /// Whether the file's new version may still contain the old one's work.
    pub(crate) fn may_keep_work(&self) -> bool {
        match self {
            Self::Harmless => true,
            Self::Superseded => false,
            Self::Lost(loss) => !loss.is_confirmed,
        }
    }
}

pub(crate) struct Judge<'a> {
    pub(crate) store: &'a Store,
    /// A checkout to run git in.
    pub(crate) root: &'a Path,
    pub(crate) head: Option<&'a CommitId>,
    pub(crate) arrivals: &'a [Arrival],
    pub(crate) deadline: Instant,
}

/// What git has, and what has appeared in other files.
struct Evidence {
    committed: Committed,
    /// The files that have been added by a commit since the last scan.
    added: Vec<(Version, Vec<u8>)>,
    new_words: OnceCell<Words>,
}

impl Judge<'_> {
    pub(crate) fn judge_all(&self, departures: &[Departure<'_>]) -> Result<Vec<Verdict>, GitError> {
        let verdicts: Vec<Option<Verdict>> = departures.iter().map(|departure| self.screen(departure)).collect();
        let pairs = departures.iter().zip(&verdicts);
        let doubtful: Vec<&Departure<'_>> = pairs
            .filter(|(_, verdict)| verdict.is_none())
            .map(|(one, _)| one)
            .collect();

        let evidence = match (!doubtful.is_empty()).then(|| self.gather_evidence(&doubtful)) {
            Some(Err(GitError::TimedOut { .. })) => None,
            evidence => evidence.transpose()?,
        };

        let decide = |departure: &Departure<'_>| match &evidence {
            Some(evidence) => self.decide(departure, evidence),
            None => Ok(Verdict::Lost(Loss {
                steps: departure.entry.steps.clone(),
                is_confirmed: false,
            })),
        };
        let pairs = departures.iter().zip(verdicts);
        pairs
            .map(|(departure, verdict)| verdict.map_or_else(|| decide(departure), Ok))
            .collect()
    }

    /// Returns `None` if only git can tell.
    fn screen(&self, departure: &Departure<'_>) -> Option<Verdict> {
        let Departure { entry, suspects, .. } = departure;
        let is_moved = self
            .arrivals
            .iter()
            .any(|other| other.version.has_same_content(&entry.version));
        // An editing tool only changes the lines that an agent has chosen.
        let is_edited = suspects.is_edited && !suspects.include_command() && !departure.is_gone();
        if (is_moved && entry.version.size > 0) || is_edited || is_temporary(&entry.path) {
            return Some(Verdict::Harmless);
        }

        let matters = is_worth_reporting(&entry.steps, departure);
        if departure.is_gone() || suspects.is_discarded || self.is_out_of_time() {
            return (!matters).then_some(Verdict::Harmless);
        }

        let before = self.read(Some(&entry.version));
        let after = self.read(departure.after.version());
        if is_replaced(&before, &after, departure) {
            return (!matters).then_some(Verdict::Superseded);
        }

        // A call may put an older version back, and so drop a few new lines from a long file. A substitution drops none.
        let count_lines = |text: &[u8]| text.split(|byte| *byte == b'\n').count();
        let is_substitution = suspects.is_edited && count_lines(&before) == count_lines(&after);
        let may_be_reverted =
            matters && !suspects.calls.is_empty() && !is_substitution && has_lost_words(&before, &after);
        (!may_be_reverted).then_some(Verdict::Harmless)
    }

    fn is_out_of_time(&self) -> bool {
        Instant::now() > self.deadline
    }

    fn gather_evidence(&self, departures: &[&Departure<'_>]) -> Result<Evidence, GitError> {
        let old_heads: BTreeSet<&CommitId> = departures.iter().filter_map(|one| one.entry.head.as_ref()).collect();
        let heads = old_heads.iter().copied().chain(self.head).cloned().collect();
        let paths: Vec<&RepoPath> = departures.iter().map(|one| &one.entry.path).collect();
        let committed = Committed::read(self.root, heads, &paths)?;

        // One command can rename a file and commit it.
        let missing: Vec<&Entry> = departures
            .iter()
            .filter(|one| one.after == State::Missing)
            .map(|one| &one.entry)
            .collect();
        let mut added = Vec::new();
        if let Some((old, new)) = missing.first().and_then(|entry| entry.head.as_ref()).zip(self.head)
            && old != new
        {
            let paths = list_added_files(self.root, old, new)?;
            let names: BTreeSet<String> = missing.iter().map(|entry| entry.path.file_name()).collect();
            let is_likely =
                |path: &&RepoPath| paths.len() <= MAX_COMPARED_ARRIVALS || names.contains(&path.file_name());

            for path in paths.iter().filter(is_likely) {
                if let Ok((State::Saved(version), content)) = working_file::read(self.root, path) {
                    added.push((version, content));
                }
            }
        }

        Ok(Evidence {
            committed,
            added,
            new_words: OnceCell::new(),
        })
    }

    fn decide(&self, departure: &Departure<'_>, evidence: &Evidence) -> Result<Verdict, GitError> {
        let entry = &departure.entry;
        let blobs = evidence.committed.list(&entry.path);
        let mut committed: Vec<&str> = blobs.iter().map(|blob| blob.hash.as_str()).collect();

        // Comparing through git's filters takes a process for each file, so that's only done to confirm a loss, and
        // not if git has just checked the file out exactly as it stores it.
        let is_unfiltered = departure.is_clean
            && departure
                .after
                .version()
                .is_some_and(|after| committed.contains(&&*after.hash));
        let verdict = self.weigh(departure, evidence, &committed);
        if !matches!(verdict, Verdict::Lost(_)) || is_unfiltered || self.is_out_of_time() {
            return Ok(verdict);
        }

        let mut hashes = vec![entry.version.hash.as_str()];
        hashes.extend(entry.steps.iter().map(|step| step.hash.as_str()));
        committed.extend(evidence.committed.select(self.store, self.root, &entry.path, &hashes)?);
        Ok(self.weigh(departure, evidence, &committed))
    }

    /// `committed` has the hashes of the file's versions that are known to be in a commit.
    fn weigh(&self, departure: &Departure<'_>, evidence: &Evidence, committed: &[&str]) -> Verdict {
        let entry = &departure.entry;
        let is_committed = |hash: &str| committed.contains(&hash);
        let is_renamed = evidence
            .added
            .iter()
            .any(|(version, _)| version.hash == entry.version.hash);
        if is_committed(&entry.version.hash) || is_renamed {
            return Verdict::Superseded;
        }

        let settled = entry.steps.iter().rposition(|step| is_committed(&step.hash));
        let steps = &entry.steps[settled.map_or(0, |index| index + 1)..];
        if !is_worth_reporting(steps, departure) {
            return Verdict::Harmless;
        }

        let base = evidence.committed.find(entry.head.as_ref(), &entry.path);
        let before = self.read(Some(&entry.version));
        let is_confirmed = if departure.suspects.is_discarded {
            // Git discards all of a file's unstaged changes, however small they are beside what's left.
            true
        } else if self.is_out_of_time() {
            false
        } else if self.has_work_survived(departure, &before, base, evidence) {
            return Verdict::Harmless;
        } else {
            true
        };

        Verdict::Lost(Loss {
            steps: steps.to_vec(),
            is_confirmed,
        })
    }

    fn has_work_survived(
        &self,
        departure: &Departure<'_>,
        before: &[u8],
        base: Option<&Blob>,
        evidence: &Evidence,
    ) -> bool {
        let path = &departure.entry.path;
        let is_missing = departure.after == State::Missing;
        let after = self.read(departure.after.version());
        let base_content = base.map(|blob| blob.content.as_slice()).unwrap_or_default();
        let base_words = Words::count(base_content);
        let count_new = |text: &[u8]| Words::count(text).without(&base_words);
        let work = count_new(before);

        // The file has been committed since, and there's no sign that the work was erased first.
        let is_recommitted = departure.is_clean
            && evidence
                .committed
                .find(self.head, path)
                .is_some_and(|blob| blob.content != base_content);
        if is_recommitted && (work.is_empty() || departure.suspects.calls.is_empty()) {
            return true;
        }

        // The work may be a deletion, or in a file that has no words.
        if work.is_empty() {
            let is_reformatted = !is_missing && is_same_but_for_whitespace(before, &after);
            return is_reformatted || !(departure.is_gone() || is_replaced(before, &after, departure));
        }

        let is_in = |blob: &&Blob| work.survive_in(&count_new(&blob.content), MOVED_PERCENT);
        work.survive_in(&count_new(&after), EDITED_PERCENT)
            || evidence.committed.list(path).iter().any(is_in)
            || work.survive_in(
                evidence.new_words.get_or_init(|| self.count_new_words(evidence)),
                MOVED_PERCENT,
            )
    }

    /// Counts what all files have gained.
    fn count_new_words(&self, evidence: &Evidence) -> Words {
        let mut words = Words::default();
        if self.arrivals.len() + evidence.added.len() > MAX_COMPARED_ARRIVALS {
            return words;
        }

        for arrival in self.arrivals {
            let old = Words::count(&self.read(arrival.replaced.as_ref()));
            words.add(Words::count(&self.read(Some(&arrival.version))).without(&old));
        }
        for (_, content) in &evidence.added {
            words.add(Words::count(content));
        }
        words
    }

    /// A copy that can't be read counts as empty. Restoring it will report that.
    fn read(&self, version: Option<&Version>) -> Vec<u8> {
        let content = version.and_then(|version| self.store.read_object(version).ok());
        content.unwrap_or_default()
    }
}

/// Whether anyone would want to know if the work of these steps had vanished in this way.
fn is_worth_reporting(steps: &[Step], departure: &Departure<'_>) -> bool {
    let Departure { suspects, .. } = departure;
    let mut origins = steps.iter().map(|step| &step.origin);

    // This is probably a person's doing. They may rewrite or revert their own changes, and clean up after builds.
    if suspects.calls.is_empty() {
        return origins.any(|origin| match origin {
            Origin::Unknown => departure.after == State::Missing || suspects.has_background_work,
            Origin::Edit(_) | Origin::Command(_) => true,
            Origin::SideEffect(_) => false,
        });
    }

    // If several commands were running when a version appeared, any one of them may have made it.
    let is_own_side_effect = |hash: &str| {
        let is_own = |step: &Step| matches!(&step.origin, Origin::SideEffect(agent) if suspects.include(agent));
        steps.iter().any(|step| step.hash == hash && is_own(step))
    };

    steps.iter().any(|step| match &step.origin {
        Origin::Unknown => true,
        Origin::Edit(agent) => departure.is_gone() || !suspects.include(agent),
        Origin::Command(agent) => !suspects.include(agent),
        // A person may have saved it while that command was running.
        Origin::SideEffect(_) if suspects.is_named || suspects.is_discarded => true,
        // One agent's build overwrites the output of another's all the time.
        Origin::SideEffect(_) => departure.is_gone() && !is_own_side_effect(&step.hash),
    })
}

/// Whether hardly anything is left of a file.
fn is_replaced(before: &[u8], after: &[u8], departure: &Departure<'_>) -> bool {
    let [removed, _] = strip_common_ends(before, after);
    if removed.len() * 2 <= before.len() {
        return false;
    }

    // Tools rewrite their databases and images all the time.
    if is_binary(before) || departure.after == State::Unsaved {
        return departure.suspects.is_named;
    }
    if before.len().max(after.len()) > MAX_COMPARED_BYTES {
        return after.len() * 100 < before.len() * EDITED_PERCENT;
    }

    let words = Words::count(before);
    !words.is_empty() && !words.survive_in(&Words::count(after), EDITED_PERCENT)
}

pub(crate) fn has_lost_words(before: &[u8], after: &[u8]) -> bool {
    let [removed, added] = strip_common_ends(before, after);
    !removed.is_empty() && !Words::count(removed).without(&Words::count(added)).is_empty()
}

fn is_same_but_for_whitespace(one: &[u8], other: &[u8]) -> bool {
    let is_visible = |byte: &&u8| !byte.is_ascii_whitespace();
    one.iter().filter(is_visible).eq(other.iter().filter(is_visible))
}

/// Whether it's one of the swap, lock and backup files that editors keep making and removing, or one of ours.
pub(crate) fn is_temporary(path: &RepoPath) -> bool {
    let name = path.file_name();
    let is_swap_file = name.starts_with('.') && [".swp", ".swo", ".swx"].iter().any(|end| name.ends_with(end));

    is_swap_file
        || name.contains(".restored")
        || name.ends_with(['~', '#'])
        || [".#", "~$", ".DS_Store", ".agentcoord-"]
            .iter()
            .any(|start| name.starts_with(start))
}
