//! Which ready tasks a claim takes.
//!
//! The best task is the oldest one with the highest priority. If others are working on the files that it touches, its
//! agent would soon have to wait for them, so the claim prefers one of the next few tasks whose files are free. If
//! there isn't one, it takes the best task anyway.
//!
//! A claim only counts a skip against the first task that it skips, which costs one extra record. No task starves,
//! because each one eventually comes first, and is taken after [`limits::PASSES`] skips.

use std::collections::BTreeSet;

use super::cancel_lists::is_being_cancelled;
use super::line::sweep_later;
use super::paused::{find_pause, set_aside};
use crate::agent::SessionKind;
use crate::error::Policy;
use crate::limits;
use crate::lock::LockPath;
use crate::machine::lock;
use crate::machine::transaction::{SessionActor, Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::table::{Entry, Range, split_words};
use crate::task::facts::cleanup::{CLEANUP_CAPABILITY, names_a_cleanup};

/// The tasks that a claim may take. Each has at least one of the tags, and requires only these capabilities.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
    pub(super) tags: &'a [String],
    pub(super) capabilities: &'a [String],
}

impl<'a> Wanted<'a> {
    pub(super) fn new(tags: &'a [String], capabilities: &'a [String]) -> Self {
        Self { tags, capabilities }
    }
}

/// The tasks that a claim takes.
pub(super) struct Choice {
    pub(super) tasks: Vec<(String, TaskRecord)>,
    /// Whether tasks that are paused or being cancelled were in the way, so there may be more
    /// to take once the next transactions have dealt with them.
    pub(super) is_partial: bool,
}

/// Chooses up to `limit` ready tasks for a claim.
pub(super) fn choose_tasks(
    txn: &mut Transaction<'_>,
    actor: &SessionActor,
    wanted: Wanted<'_>,
    limit: usize,
) -> TransactionResult<Choice> {
    let Candidates {
        keys,
        uncontended,
        skipped,
    } = compare_candidates(txn, actor, wanted, limit)?;

    // Only count a skip if the task is really left behind. With too few free tasks, the claim takes it after all.
    if uncontended.len() == limit
        && let Some(&first) = skipped.first()
    {
        record_skip(txn, &keys[first])?;
    }

    let not_compared = (uncontended.len() + skipped.len())..keys.len();
    let by_preference = uncontended.into_iter().chain(skipped).chain(not_compared);
    let mut choice = Choice {
        tasks: Vec::new(),
        is_partial: false,
    };
    for position in by_preference.take(limit) {
        let key = &keys[position];
        let Some(task) = txn.get::<TaskRecord>(key)? else {
            continue;
        };

        if let Some(tag) = find_pause(txn, &task)? {
            set_aside(txn, &tag, key, task)?;
            sweep_later(txn, &tag)?;
            choice.is_partial = true;
        } else if is_being_cancelled(txn, key)? {
            choice.is_partial = true;
        } else {
            choice.tasks.push((key.clone(), task));
        }
    }
    Ok(choice)
}

/// The best ready tasks. The first few have been checked for files that others are working on.
struct Candidates {
    /// The tasks' keys, best first.
    keys: Vec<String>,
    /// The positions in `keys` of the tasks whose files are free.
    uncontended: Vec<usize>,
    /// The positions in `keys` of the tasks whose files are in use.
    skipped: Vec<usize>,
}

/// Checks the files of the best ready tasks in order, until it has found `limit` tasks whose files are free.
fn compare_candidates(
    txn: &mut Transaction<'_>,
    actor: &SessionActor,
    wanted: Wanted<'_>,
    limit: usize,
) -> TransactionResult<Candidates> {
    let mut keys = find_best_tasks(txn, wanted, limit)?;
    let mut uncontended = Vec::new();
    let mut skipped = Vec::new();
    let mut reserved = None;
    let mut first_priority = None;

    for position in 0..limits::TASKS_COMPARED {
        if uncontended.len() == limit {
            break;
        }
        let Some(key) = keys.get(position) else { break };
        let Some(task) = txn.get::<TaskRecord>(key)? else {
            break;
        };

        // Free files don't justify starting less urgent work.
        let best_priority = *first_priority.get_or_insert(task.priority);
        if task.priority != best_priority {
            break;
        }

        if reserve_files(txn, actor, &task, &mut reserved)? {
            uncontended.push(position);
            continue;
        }

        // Most claims take the first task, so only read more after the first skip. The longer list starts with the same
        // tasks, so existing positions stay valid.
        if skipped.is_empty() {
            match find_best_tasks(txn, wanted, limit.max(limits::TASKS_COMPARED)) {
                Ok(longer) => keys = longer,
                // Having more to choose from is optional, so make do with the shorter list.
                Err(error) if error.is_too_complex() => {}
                Err(error) => return Err(error),
            }
        }
        skipped.push(position);
    }

    Ok(Candidates {
        keys,
        uncontended,
        skipped,
    })
}

/// Records that a claim skipped this task in favor of a newer one.
fn record_skip(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(mut task) = txn.get::<TaskRecord>(key)? else {
        return Ok(());
    };
    task.passed_over = Some(task.passed_over.unwrap_or(0) + 1);
    txn.put(key, &task)
}

/// Reserves a task's files for this claim, unless others have locked them or claimed tasks that touch them. Returns
/// whether it did. `reserved` caches those tasks' paths, and is loaded on first use.
fn reserve_files(
    txn: &mut Transaction<'_>,
    actor: &SessionActor,
    task: &TaskRecord,
    reserved: &mut Option<PathSet>,
) -> TransactionResult<bool> {
    let Some(paths) = &task.touches else { return Ok(true) };
    let reserved = match reserved {
        Some(reserved) => reserved,
        None => reserved.insert(paths_claimed_by_others(txn, actor)?),
    };

    // A task that has been skipped too often is taken even if its files are in use.
    if task.passed_over.unwrap_or(0) < limits::PASSES {
        let owner = actor.session.owner(actor.id.as_str());
        if paths.iter().any(|path| reserved.overlaps(path)) || lock::is_held_by_others(txn, &owner, paths)? {
            return Ok(false);
        }
    }
    reserved.add(paths);
    Ok(true)
}

/// Collects the paths that claimed tasks touch. A shell agent does one thing at a time, so its own tasks don't count,
/// whereas a process may work on all of its tasks at once.
fn paths_claimed_by_others(txn: &mut Transaction<'_>, actor: &SessionActor) -> TransactionResult<PathSet> {
    let mut others = PathSet::default();
    for key in txn.list_keys(&["touch"], limits::CLAIMS_COMPARED)? {
        let task = txn.get::<TaskRecord>(&key)?.unwrap_or_default();
        let is_own = task.session.as_ref() == Some(&actor.id) && actor.session.kind == SessionKind::Shell;
        if !is_own && let Some(paths) = &task.touches {
            others.add(paths);
        }
    }
    Ok(others)
}

/// A set of paths that can be checked for overlap without comparing every pair.
#[derive(Default)]
struct PathSet {
    /// The paths that were added, such as `src/a.rs`.
    named: BTreeSet<LockPath>,
    /// Those paths and the subtrees that contain them, such as `src/`.
    covering: BTreeSet<LockPath>,
}

impl PathSet {
    fn add(&mut self, paths: &[LockPath]) {
        self.covering.extend(paths.iter().flat_map(LockPath::covering));
        self.named.extend(paths.iter().cloned());
    }

    /// Returns whether a path overlaps any of these, as defined by [`LockPath::overlaps`].
    fn overlaps(&self, path: &LockPath) -> bool {
        self.covering.contains(path) || path.covering().iter().any(|covering| self.named.contains(covering))
    }
}

/// Returns the sorted capabilities of a claim for these tags.
pub(super) fn capabilities_for(actor: &SessionActor, tags: &[String]) -> Vec<String> {
    let mut capabilities = actor.capabilities();
    if names_a_cleanup(tags) && !has_capability(&capabilities, CLEANUP_CAPABILITY) {
        capabilities.push(CLEANUP_CAPABILITY.to_owned());
        capabilities.sort();
    }
    capabilities
}

pub(super) fn has_capability(sorted: &[String], word: &str) -> bool {
    sorted.binary_search_by(|other| other.as_str().cmp(word)).is_ok()
}

/// Returns, in order, the keys of the first `limit` ready tasks that a claim may take.
///
/// The `ready` index groups each tag's tasks by the *combination* of capabilities that they require, which is a sorted
/// list such as `gpu linux`. The search reads the best tasks of each combination that the agent satisfies, and seeks
/// past the other combinations.
///
/// This takes one seek per tag if no pending task requires anything. Otherwise it takes one more for each combination
/// of these capabilities that some task requires, or that's a prefix of a required one. Other capabilities cost
/// nothing. When more than one task is wanted, the rest of each combination is read in one scan, and each entry counts
/// as a seek.
fn find_best_tasks(txn: &mut Transaction<'_>, wanted: Wanted<'_>, limit: usize) -> TransactionResult<Vec<String>> {
    let Wanted { tags, capabilities } = wanted;
    // The index lists every ready task under the empty tag. There, a definition's task requires what nobody has.
    let any_tag = [String::new()];
    let tags = if tags.is_empty() { &any_tag } else { tags };

    // Sorted by order and key, so a task with several of the tags only appears once.
    let mut found = BTreeSet::new();
    let mut seeks_left = limits::SEEKS_PER_STEP;

    for tag in tags {
        let mut range = Range::under(&["ready", tag]);
        while let Some(entry) = txn.scan(&range, 1)?.pop() {
            let [_, _, required, _, _] = entry.parts()[..] else {
                break;
            };
            let words = split_words(required);
            let first_missing = words.iter().position(|word| !has_capability(capabilities, word));

            let seek_to = if let Some(position) = first_missing {
                let Some(next) = next_combination(words, position, capabilities) else {
                    break;
                };
                next
            } else {
                let rest = scan_rest_of_combination(txn, tag, required, &entry, limit)?;
                seeks_left = seeks_left.checked_sub(rest.len()).ok_or(Policy::TooComplex)?;
                found.extend(std::iter::once(&entry).chain(&rest).filter_map(sort_key));

                // No other combination can match if the agent has no capabilities, or if no task requires any.
                if capabilities.is_empty() || txn.state.counts.demanding == 0 {
                    break;
                }
                // U+0001 sorts after the tasks that require just this, and before those that require more.
                format!("{required}\u{1}")
            };

            range.from = Entry::of(&["ready", tag, &seek_to]).0;
            seeks_left = seeks_left.checked_sub(1).ok_or(Policy::TooComplex)?;
        }
    }

    Ok(found.into_iter().take(limit).map(|(_, key)| key).collect())
}

/// Reads the entries that follow `first` and require the same capabilities, until there are `limit` including `first`.
fn scan_rest_of_combination(
    txn: &mut Transaction<'_>,
    tag: &str,
    required: &str,
    first: &Entry,
    limit: usize,
) -> TransactionResult<Vec<Entry>> {
    if limit <= 1 {
        return Ok(Vec::new());
    }
    txn.scan(&Range::under(&["ready", tag, required]).after(first), limit - 1)
}

/// Returns a `ready` entry's place in the claim order, and its task's key.
fn sort_key(entry: &Entry) -> Option<(String, String)> {
    let [_, _, _, order, key] = entry.parts()[..] else {
        return None;
    };
    Some((order.to_owned(), key.to_owned()))
}

/// Skips the combinations that need the missing capability at `position`, and returns where the next possible match
/// starts, if anywhere. For an agent that has `a` and `c`, `a b` leads to `a c`.
fn next_combination<'a>(mut words: Vec<&'a str>, position: usize, capabilities: &'a [String]) -> Option<String> {
    words.truncate(position + 1);
    while let Some(word) = words.pop() {
        if let Some(next) = capabilities.iter().find(|capability| capability.as_str() > word) {
            words.push(next);
            // This is the separator that `join_words` uses in the index.
            return Some(words.join("\u{1f}"));
        }
    }
    None
}
