//! Which ready tasks a claim takes.
//!
//! The best task is the oldest one with the highest priority. If others are working on the files that it touches, its
//! agent would soon have to wait for them, so the claim prefers one of the next few tasks whose files are free. If
//! there isn't one, it takes the best task anyway.
//!
//! A claim only counts a skip against the first task that it skips, which costs one extra record. No task starves,
//! because each one eventually comes first, and is taken after [`limits::PASSES`] skips.

use std::collections::BTreeSet;

use crate::agent::SessionKind;
use crate::error::{Policy, Refusal};
use crate::limits;
use crate::lock::LockPath;
use crate::machine::lock;
use crate::machine::step::{Acting, Ruled, Step, Stop};
use crate::record::TaskRecord;
use crate::table::{Entry, Range, unwords};
use crate::task::TaskStatus;

/// Chooses up to `most` ready tasks for a claim. Each has at least one of the tags and requires only these
/// capabilities.
pub(super) fn choose(
    step: &mut Step<'_>,
    acting: &Acting,
    tags: &[String],
    capabilities: &[String],
    most: usize,
) -> Ruled<Vec<(String, TaskRecord)>> {
    let mut keys = best(step, tags, capabilities, most)?;
    let (mut free, mut passed) = (Vec::new(), Vec::new());
    let mut taken = None;
    let mut priority = None;
    let mut at = 0;
    while at < keys.len().min(limits::TASKS_COMPARED) && free.len() < most {
        let Some(task) = step.get::<TaskRecord>(&keys[at])? else {
            break;
        };
        // Free files don't justify starting less urgent work.
        if *priority.get_or_insert(task.priority) != task.priority {
            break;
        }
        if take_files(step, acting, &task, &mut taken)? {
            free.push(at);
        } else {
            if passed.is_empty() {
                // Most claims take the first task, so only read more after skipping it. The longer list starts with the
                // same tasks, so existing positions stay valid.
                keys = match best(step, tags, capabilities, most.max(limits::TASKS_COMPARED)) {
                    Err(Stop::Refused(Refusal::Policy {
                        policy: Policy::TooComplex,
                        ..
                    })) => keys,
                    more => more?,
                };
            }
            passed.push(at);
        }
        at += 1;
    }
    // Only count a skip if the task is really left behind. With too few free tasks, the claim takes it after all.
    if let Some(first) = passed.first().filter(|_| free.len() == most) {
        pass_over(step, &keys[*first])?;
    }
    let mut tasks = Vec::new();
    for at in free.into_iter().chain(passed).chain(at..keys.len()).take(most) {
        tasks.extend(step.get::<TaskRecord>(&keys[at])?.map(|task| (keys[at].clone(), task)));
    }
    Ok(tasks)
}

/// Records that a claim skipped this task in favor of a newer one.
fn pass_over(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    let Some(mut task) = step.get::<TaskRecord>(key)? else {
        return Ok(());
    };
    task.passed_over = Some(task.passed_over.unwrap_or(0) + 1);
    step.put(key, &task)
}

/// Reserves a task's files for this claim, unless others have locked them or claimed tasks that touch them. Returns
/// whether it did. `taken` caches those tasks' paths, and is loaded on first use.
fn take_files(step: &mut Step<'_>, acting: &Acting, task: &TaskRecord, taken: &mut Option<Paths>) -> Ruled<bool> {
    let Some(paths) = &task.touches else { return Ok(true) };
    let taken = match taken {
        Some(taken) => taken,
        None => taken.insert(claimed_by_others(step, acting)?),
    };
    if task.passed_over.unwrap_or(0) < limits::PASSES {
        let owner = acting.session.owner(acting.id.as_str());
        if paths.iter().any(|path| taken.overlap(path)) || lock::is_held_by_others(step, &owner, paths)? {
            return Ok(false);
        }
    }
    taken.add(paths);
    Ok(true)
}

/// Collects the paths that claimed tasks touch. A shell agent does one thing at a time, so its own tasks don't count,
/// whereas a process may work on all of its tasks at once.
fn claimed_by_others(step: &mut Step<'_>, acting: &Acting) -> Ruled<Paths> {
    let mut others = Paths::default();
    let mut left = limits::CLAIMS_COMPARED;
    for status in [TaskStatus::Claimed, TaskStatus::InProgress] {
        let claimed = step.scan(&Range::under(&["status", status.word()]), left)?;
        left -= claimed.len();
        for entry in claimed {
            let task = step.get::<TaskRecord>(entry.key())?;
            let is_own = |task: &TaskRecord| {
                task.session.as_ref() == Some(&acting.id) && acting.session.kind == SessionKind::Shell
            };
            if let Some(paths) = task.filter(|task| !is_own(task)).and_then(|task| task.touches) {
                others.add(&paths);
            }
        }
    }
    Ok(others)
}

/// A set of paths that can be checked for overlap without comparing every pair.
#[derive(Default)]
struct Paths {
    named: BTreeSet<LockPath>,
    covering: BTreeSet<LockPath>,
}

impl Paths {
    fn add(&mut self, paths: &[LockPath]) {
        self.covering.extend(paths.iter().flat_map(LockPath::covering));
        self.named.extend(paths.iter().cloned());
    }

    /// Returns whether a path overlaps any of these, as defined by [`LockPath::overlaps`].
    fn overlap(&self, path: &LockPath) -> bool {
        self.covering.contains(path) || path.covering().iter().any(|covering| self.named.contains(covering))
    }
}

pub(super) fn contains(sorted: &[String], word: &str) -> bool {
    sorted.binary_search_by(|other| other.as_str().cmp(word)).is_ok()
}

/// Returns, in order, the keys of the first `most` ready tasks that have at least one of the tags and require only
/// these capabilities.
///
/// This takes one seek per tag if no pending task requires anything. Otherwise it takes one more for each combination
/// of these capabilities that some task requires, or that's a prefix of a required one. Other capabilities cost
/// nothing. When more than one task is wanted, the rest of each combination is read in one scan, and each entry counts
/// as a seek.
fn best(step: &mut Step<'_>, tags: &[String], capabilities: &[String], most: usize) -> Ruled<Vec<String>> {
    let any = [String::new()];
    // Sorted by order and key, so a task with several of the tags only appears once.
    let mut found = BTreeSet::new();
    let mut seeks = limits::SEEKS_PER_STEP;
    for tag in if tags.is_empty() { &any } else { tags } {
        let mut range = Range::under(&["ready", tag]);
        while let Some(entry) = step.scan(&range, 1)?.pop() {
            let [_, _, required, _, _] = entry.parts()[..] else {
                break;
            };
            let words = unwords(required);
            let beyond = match words.iter().position(|w| !contains(capabilities, w)) {
                None => {
                    let alike = Range::under(&["ready", tag, required]).after(&entry);
                    let rest = if most > 1 {
                        step.scan(&alike, most - 1)?
                    } else {
                        Vec::new()
                    };
                    seeks = seeks.checked_sub(rest.len()).ok_or(Policy::TooComplex)?;
                    found.extend(rest.iter().chain([&entry]).filter_map(place));
                    // No other combination can match, so don't search for one.
                    let all_fit = capabilities.is_empty() || step.state.counts.demanding == 0;
                    // U+0001 sorts after the tasks that require just this, and before those that require more.
                    (!all_fit).then(|| format!("{required}\u{1}"))
                }
                Some(at) => leap(words, at, capabilities),
            };
            let Some(beyond) = beyond else { break };
            range.from = Entry::of(&["ready", tag, &beyond]).0;
            seeks = seeks.checked_sub(1).ok_or(Policy::TooComplex)?;
        }
    }
    Ok(found.into_iter().take(most).map(|(_, key)| key).collect())
}

fn place(entry: &Entry) -> Option<(String, String)> {
    let [_, _, _, order, key] = entry.parts()[..] else {
        return None;
    };
    Some((order.to_owned(), key.to_owned()))
}

/// Skips the combinations that need the missing capability at `at`, and returns where the next possible match starts,
/// if anywhere. For an agent that has `a` and `c`, `a b` leads to `a c`.
fn leap<'a>(mut words: Vec<&'a str>, at: usize, capabilities: &'a [String]) -> Option<String> {
    words.truncate(at + 1);
    while let Some(word) = words.pop() {
        if let Some(next) = capabilities.iter().find(|c| c.as_str() > word) {
            words.push(next);
            return Some(words.join("\u{1f}"));
        }
    }
    None
}
