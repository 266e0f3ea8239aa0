//! Decides which run a command belongs to, and what its branch is called.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::core::op::sha256;
use agentcoord::core::task::Task;

use crate::plan::to_repo_path;
use crate::record::RunRecord;

const MAX_NAME_BYTES: usize = 50;

/// Returns the name of a plan's run. `PLAN.md` is `plan`, and `specs/a/tasks.md` is `specs-a-tasks`. Outside the
/// repository, only the file's name counts.
///
/// A different plan with the same path is another run if it's on another `branch`, which then ends its name. A plan
/// that has been moved from a path under `root` continues its run.
pub(crate) fn name_plan(
    records: &[RunRecord],
    root: &Path,
    path: &str,
    digest: &str,
    branch: &str,
    onto: Option<&str>,
) -> String {
    let file = match to_repo_path(path) {
        Some(_) => path,
        None => path.rsplit(std::path::is_separator).next().unwrap_or(path),
    };
    let stem = file.strip_suffix(".md").unwrap_or(file);

    if let Some(record) = find_continued(records, path, digest, branch, onto) {
        return record.name.clone();
    }
    if let Some(record) = find_moved(records, root, digest, branch) {
        return record.name.clone();
    }

    // A run without a plan can be taken over.
    let is_taken = |name: &str| {
        records
            .iter()
            .any(|record| record.name == name && record.plan.is_some())
    };
    let mut name = to_name(stem);
    let mut number = 1;
    while is_taken(&name) {
        number += 1;
        name = match number {
            2 => to_name(&format!("{stem}-{branch}")),
            _ => to_name(&format!("{stem}-{branch}-{number}")),
        };
    }
    name
}

/// Finds the run of the same path that has the most in common with this one, unless none has anything else in common.
fn find_continued<'a>(
    records: &'a [RunRecord],
    path: &str,
    digest: &str,
    branch: &str,
    onto: Option<&str>,
) -> Option<&'a RunRecord> {
    // These are in order of importance.
    let compare = |record: &RunRecord| {
        let has_same_target = Some(record.target.as_str()) == onto;
        let is_on_branch = record.target == branch || record.base.as_deref() == Some(branch);
        let has_same_text = record.digest == digest;
        [has_same_target, is_on_branch, has_same_text]
    };

    let candidates = records.iter().filter(|record| record.plan.as_deref() == Some(path));
    // Arrays compare element by element, and `true` beats `false`. In a tie, the last record wins.
    let best = candidates.max_by_key(|record| compare(record))?;
    compare(best).contains(&true).then_some(best)
}

/// Finds a run from the same branch whose plan had this text, and is no longer where it was.
fn find_moved<'a>(records: &'a [RunRecord], root: &Path, digest: &str, branch: &str) -> Option<&'a RunRecord> {
    records.iter().find(|record| {
        let is_gone = record.plan.as_ref().is_some_and(|old| !root.join(old).exists());
        is_gone && record.digest == digest && record.base.as_deref() == Some(branch)
    })
}

/// Returns the name and the target of a run without a plan.
pub(crate) fn name_queue(onto: Option<&str>, queued: &[Task]) -> (String, String) {
    // The queue may have nothing but the tasks of a plan that another run has imported.
    let targets: BTreeSet<Option<&str>> = queued.iter().map(|task| task.facts().target()).collect();
    let shared = match Vec::from_iter(targets)[..] {
        [only] => only,
        _ => None,
    };
    let target = onto.or(shared).unwrap_or("team/queue");
    (to_name(target.trim_start_matches("team/")), target.to_owned())
}

/// Turns text into lowercase words with dashes between them: `specs/001 Login` becomes `specs-001-login`.
///
/// If the name would be empty or too long, or would lose non-ASCII characters, it's made of the end of those words and
/// a hash of the text, so that different texts still get different names.
fn to_name(text: &str) -> String {
    let text = text.to_lowercase();
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    let name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");

    if text.is_ascii() && (1..=MAX_NAME_BYTES).contains(&name.len()) {
        return name;
    }
    let end = &name[name.len().saturating_sub(MAX_NAME_BYTES)..];
    format!("{end}-{}", &sha256(text.as_bytes())[..6])
        .trim_start_matches('-')
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_and_safe_and_differ_where_paths_do() {
        assert_eq!(to_name("specs/001 Login/$(tasks)"), "specs-001-login-tasks");
        assert_ne!(to_name("план"), to_name("計画"));
        assert!(to_name(&"a/".repeat(99)).len() < 60);
    }
}
