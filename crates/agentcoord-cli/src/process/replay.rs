//! The commits of a branch on top of another commit. No file of a checkout is touched.
//!
//! The new commits depend only on the old ones and on the new base. So two processes that replay the same commits get the same ids.

use std::collections::{BTreeMap, BTreeSet};

use super::git::{Git, names};
use super::lines;
use crate::error::CliError;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Series<'a> {
    pub(crate) tip: &'a str,
    /// Commits that do not belong to the series, with all their ancestors.
    pub(crate) without: &'a [&'a str],
    /// The name of the branch, for the message of a merge.
    pub(crate) branch: &'a str,
    /// Whether one commit takes the place of all.
    pub(crate) is_squashed: bool,
}

#[derive(Debug)]
pub(crate) struct Replayed {
    /// The last new commit. It is the base if that has all changes already.
    pub(crate) commit: String,
    /// The files in which lines of both sides were kept.
    pub(crate) kept: BTreeSet<String>,
}

/// Returns none when both sides have changed the same lines.
///
/// # Errors
/// `GIT` with git's message, as for two histories without a common commit.
pub(crate) fn replay(git: &Git, series: Series<'_>, base: &str) -> Result<Option<Replayed>, CliError> {
    let range = |words: &[&str]| git.on_range(words, series.tip, series.without);
    // Each line has a commit and its parents.
    let commits = range(&["rev-list", "--reverse", "--topo-order", "--parents"])?;
    let is_merged = commits.lines().any(|line| line.split(' ').count() > 2);
    let commits: Vec<&str> = commits.lines().filter_map(|line| line.split(' ').next()).collect();
    let mut kept = BTreeSet::new();
    if commits.is_empty() {
        return Ok(Some(Replayed { commit: base.to_owned(), kept }));
    }
    // The branch is on top of the base already, so its commits keep their ids and signatures.
    if !series.is_squashed && contains(git, series.tip, base) {
        return Ok(Some(Replayed { commit: series.tip.to_owned(), kept }));
    }
    if series.is_squashed || is_merged {
        // The whole branch at once: conflicts that were resolved in its merges are not asked again.
        let Some(tree) = merge(git, None, base, series.tip, &mut kept)? else { return Ok(None) };
        if tree == tree_of(git, base)? {
            return Ok(Some(Replayed { commit: base.to_owned(), kept }));
        }
        let (parents, message) = if series.is_squashed {
            (vec![base], range(&["log", "--reverse", "--no-merges", "--format=%B"])?)
        } else {
            (vec![base, series.tip], format!("Merge branch '{}'", series.branch))
        };
        let commit = again(git, series.tip, &tree, &parents, Some(&message))?;
        return Ok(Some(Replayed { commit, kept }));
    }
    let mut onto = base.to_owned();
    for commit in commits {
        let parent = format!("{commit}^");
        let Some(tree) = merge(git, Some(&parent), &onto, commit, &mut kept)? else { return Ok(None) };
        // A commit that the base has already is left out. One that was empty from the beginning stays.
        let is_new = tree != tree_of(git, &onto)? || tree_of(git, commit)? == tree_of(git, &parent)?;
        if is_new {
            onto = again(git, commit, &tree, &[&onto], None)?;
        }
    }
    Ok(Some(Replayed { commit: onto, kept }))
}

/// Returns whether a commit has `other` in its history.
pub(crate) fn contains(git: &Git, commit: &str, other: &str) -> bool {
    git.run_as_user(&["merge-base", "--is-ancestor", other, commit]).is_ok()
}

/// # Errors
/// `GIT` with git's message.
pub(crate) fn tree_of(git: &Git, commit: &str) -> Result<String, CliError> {
    git.line(&["rev-parse", &format!("{commit}^{{tree}}")])
}

/// Signs the commits after a base, if the user signs commits. Returns the new id of each, by the old one. A replay cannot do that,
/// because most of its commits are never used, and each signature may ask for a passphrase.
///
/// # Errors
/// `GIT` with git's message, as without the key.
pub(crate) fn sign(git: &Git, base: &str, last: &str) -> Result<BTreeMap<String, String>, CliError> {
    let mut signed = BTreeMap::new();
    if !git.line(&["config", "--type=bool", "commit.gpgSign"]).is_ok_and(|is_on| is_on == "true") {
        return Ok(signed);
    }
    for commit in git.line(&["rev-list", "--reverse", "--topo-order", &format!("{base}..{last}")])?.lines() {
        let about = git.line(&["log", "-1", "--date=raw", ABOUT, commit])?;
        let parts: Vec<&str> = about.splitn(8, '\0').collect();
        let [persons @ .., parents, message] = parts.as_slice() else { continue };
        let parents: Vec<&str> = parents.split(' ').collect();
        let has_signature =
            git.run_as_user(&["cat-file", "commit", commit])?.windows(8).any(|text| text == b"\ngpgsig ");
        // The commit is that of the branch, with the signature of its author.
        if has_signature && !parents.iter().any(|parent| signed.contains_key(*parent)) {
            continue;
        }
        let as_before = PERSONS.iter().zip(persons).fold(git.clone(), |git, (name, value)| git.with(name, value));
        let tree = format!("{commit}^{{tree}}");
        let mut words = vec!["commit-tree", "-S", &tree, "-m", message];
        words.extend(parents.iter().flat_map(|parent| ["-p", signed.get(*parent).map_or(*parent, String::as_str)]));
        let new = as_before.line(&words)?;
        signed.insert(commit.to_owned(), new);
    }
    Ok(signed)
}

/// The persons and dates of a commit, its parents and its message.
const ABOUT: &str = "--format=%an%x00%ae%x00%ad%x00%cn%x00%ce%x00%cd%x00%P%x00%B";
/// Git's variables for the persons and dates, in the same order.
const PERSONS: [&str; 6] = [
    "GIT_AUTHOR_NAME",
    "GIT_AUTHOR_EMAIL",
    "GIT_AUTHOR_DATE",
    "GIT_COMMITTER_NAME",
    "GIT_COMMITTER_EMAIL",
    "GIT_COMMITTER_DATE",
];

/// Merges a commit into another one, as seen from `base`, or else from their last common commit. Returns the tree; none for
/// a conflict. Where both sides have only added lines, all of them stay, and `kept` gets the file.
fn merge(
    git: &Git,
    base: Option<&str>,
    ours: &str,
    theirs: &str,
    kept: &mut BTreeSet<String>,
) -> Result<Option<String>, CliError> {
    let onto = match base {
        // Git 2.39 looks for the base itself: it is the parent of this commit, which has the files of `ours`.
        Some(base) => {
            let (tree, parent) = (tree_of(git, ours)?, git.line(&["rev-parse", base])?);
            let person = "agentcoord <agentcoord> 0 +0000";
            let text = format!("tree {tree}\nparent {parent}\nauthor {person}\ncommitter {person}\n\nreplay\n");
            git.store("commit", text.as_bytes())?
        }
        None => ours.to_owned(),
    };
    let mut found =
        names(&git.answer(&["merge-tree", "--write-tree", "--no-messages", "-z", &onto, theirs])?).into_iter();
    let tree = found.next().unwrap_or_default();
    let mut files: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for entry in found {
        if let Some((about, path)) = entry.split_once('\t') {
            files.entry(path.to_owned()).or_default().push(about.to_owned());
        }
    }
    if files.is_empty() {
        return Ok(Some(tree));
    }
    let mut merged = Vec::new();
    for (path, sides) in &files {
        let sides: Vec<Vec<&str>> = sides.iter().map(|about| about.split(' ').collect()).collect();
        let text = match sides.as_slice() {
            [base, main, branch] if sides.iter().all(|side| side.len() == 3 && side[0].starts_with("100")) => {
                lines::merge(git, ours, path, [base[1], main[1], branch[1]])?
            }
            // One side has deleted the file, or it is a link.
            _ => None,
        };
        let Some(text) = text else { return Ok(None) };
        merged.push(format!("{},{},{path}", sides[1][0], git.store("blob", text.as_bytes())?));
    }
    kept.extend(files.into_keys());
    let dir = tempfile::tempdir().map_err(|cause| CliError::internal("a temporary index cannot be written", cause))?;
    let index = git.with_index(&dir.path().join("index"));
    // The tree of `merge-tree` has the markers of the conflicts, and only these files are replaced.
    index.run_as_user(&["read-tree", &tree])?;
    for file in merged {
        index.run_as_user(&["update-index", "--add", "--cacheinfo", &file])?;
    }
    index.line(&["write-tree"]).map(Some)
}

/// Writes a commit again, with other parents and another tree. Its author, dates and encoding stay, and its message unless
/// there is a new one. A signature covers the parents, so it cannot stay.
fn again(git: &Git, commit: &str, tree: &str, parents: &[&str], message: Option<&str>) -> Result<String, CliError> {
    let old = git.run_as_user(&["cat-file", "commit", commit])?;
    let end = old.windows(2).position(|two| two == b"\n\n").unwrap_or(old.len());
    let (headers, body) = old.split_at(end);
    let mut new = format!("tree {tree}\n").into_bytes();
    for parent in parents {
        new.extend(format!("parent {}\n", git.line(&["rev-parse", parent])?).bytes());
    }
    let mut is_kept = true;
    for line in headers.split(|byte| *byte == b'\n') {
        // A line that begins with a blank continues the header before it.
        if !line.starts_with(b" ") {
            let name = line.split(|byte| *byte == b' ').next().unwrap_or_default();
            is_kept = [b"author".as_slice(), b"committer", b"encoding"].contains(&name);
        }
        if is_kept {
            new.extend(line);
            new.push(b'\n');
        }
    }
    match message {
        Some(message) => new.extend(format!("\n{}\n", message.trim_end()).bytes()),
        None => new.extend(&body[1.min(body.len())..]),
    }
    git.store("commit", &new)
}

/// Returns the text of a file in conflict with the lines of both sides, if they have only added some.
///
/// # Errors
/// `GIT` with git's message.
pub(crate) fn both(git: &Git, path: &str) -> Result<Option<String>, CliError> {
    let entries = names(&git.on_files(&["ls-files", "--unmerged", "-z"], &[path.to_owned()])?);
    let ids: Vec<&str> = entries.iter().filter_map(|entry| entry.split([' ', '\t']).nth(1)).collect();
    let [base, main, branch] = ids.as_slice() else { return Ok(None) };
    lines::merge(git, "HEAD", path, [base, main, branch])
}
