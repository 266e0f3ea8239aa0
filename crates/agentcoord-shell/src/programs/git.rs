//! What git commands change, beside the history: files, the branch of a checkout, other checkouts, and the stash.

use std::path::{Path, PathBuf};

use agentcoord_git::Git;

use super::call::{Argument, Call, Writes, input};
use super::words::Command;
use crate::commands::hook::patch;

/// Options of git itself that have a value of their own.
const WITH_VALUE: [&str; 5] = ["-c", "--git-dir", "--work-tree", "--namespace", "--exec-path"];

/// Names of all files.
const ALL: [&str; 5] = [".", "./", ":/", ":/.", "*"];

/// Verbs that go on with what is under way.
const COMMITS: [&str; 7] = ["am", "cherry-pick", "commit", "merge", "pull", "rebase", "revert"];

/// Verbs that change files which their arguments name.
const NAMES_FILES: [&str; 6] = ["checkout", "mv", "restore", "rm", "stash", "update-index"];

/// Adds what a call of git changes.
pub(super) fn read(call: &Call<'_>, command: &Command, found: &mut Writes) {
    let Some((dir, verb, arguments)) = verb(call) else {
        return;
    };
    let mut around = call.around.clone();
    around.cwd = Some(dir.clone());
    let call = Call {
        arguments,
        around: &around,
    };
    let operands = call.operands();
    let mut words: Vec<String> = operands.iter().flat_map(|operand| &operand.texts).cloned().collect();
    if NAMES_FILES.contains(&verb.as_str()) {
        // Git has patterns of its own, which the shell passes on.
        let is_pattern =
            |word: &str| word.starts_with(':') || word.contains(['*', '?', '[']) && !dir.join(word).exists();
        let is_name = |word: &str| ALL.contains(&word) || !is_pattern(word);
        words = words
            .into_iter()
            .flat_map(|word| {
                if is_name(&word) {
                    vec![word]
                } else {
                    tracked(&dir, &word)
                }
            })
            .collect();
    }
    let first = words.first().map(String::as_str);
    let path = |name: &String| dir.join(name);
    let is_file = |name: &String| path(name).exists() || !tracked(&dir, name).is_empty();
    let is_everything = words.iter().any(|file| ALL.contains(&file.as_str()));
    if COMMITS.contains(&verb.as_str()) {
        found.commits.push((dir.clone(), format!("git {verb}")));
    }
    // One command can change both the history and the files, so the two are asked apart.
    let mut rewrite = |command: &str, stays: &str| found.rewrites.push((dir.clone(), command.into(), stays.into()));
    match verb.as_str() {
        "reset" if words.first().is_some_and(|first| !is_file(first)) => rewrite("git reset", &words[0]),
        "commit" if call.has("--amend") => rewrite("git commit --amend", "HEAD^"),
        // Such a rebase can leave commits out.
        "rebase" if call.has_one(&["--onto", "-i", "--interactive"]) => {
            rewrite("git rebase", first.unwrap_or("@{upstream}"));
        }
        _ => {}
    }
    let mut sweep = |command: String| found.sweeps.push((dir.clone(), command));
    match verb.as_str() {
        "checkout" | "switch" if call.has("--detach") => sweep(format!("git {verb} --detach")),
        "checkout" => {
            let makes_branch = call
                .arguments
                .iter()
                .any(|one| ["-b", "-B", "--orphan"].contains(&one.word.as_str()));
            // `git checkout BRANCH FILE`, or `git checkout FILE`.
            let before = match call.arguments.iter().position(|argument| argument.word == "--") {
                Some(end) => call.arguments[..end]
                    .iter()
                    .filter(|argument| !argument.is_option())
                    .count(),
                None if words.first().is_some_and(is_file) => 0,
                None => 1,
            };
            let files = words.get(before..).unwrap_or_default();
            if makes_branch || is_everything || files.is_empty() && !words.is_empty() {
                sweep("git checkout".to_owned());
            } else {
                found.files.extend(files.iter().map(path));
            }
        }
        "symbolic-ref" if words.len() > 1 => sweep("git symbolic-ref".to_owned()),
        "update-ref" => sweep("git update-ref".to_owned()),
        "switch" if !words.is_empty() => sweep("git switch".to_owned()),
        "restore" if !call.has("--staged") || call.has("--worktree") => {
            if is_everything {
                sweep("git restore".to_owned());
            } else {
                found.files.extend(words.iter().map(path));
            }
        }
        "reset" if call.has_one(&["--hard", "--merge", "--keep"]) => sweep("git reset".to_owned()),
        // Without git's hook, the commit can take unfinished work of others along.
        "commit" if call.has_one(&["-n", "--no-verify"]) => sweep("git commit --no-verify".to_owned()),
        "pull" | "rebase" | "merge" if stashes(&call, &verb, &dir) => sweep(format!("git {verb} --autostash")),
        "update-index" if call.has("--stdin") => sweep("git update-index".to_owned()),
        "update-index" | "rm" => found.files.extend(words.iter().map(path)),
        "clean" if !call.has_one(&["-n", "--dry-run"]) => sweep("git clean".to_owned()),
        "bisect" if !matches!(first, Some("log" | "view" | "visualize" | "terms")) => sweep("git bisect".to_owned()),
        "stash" => {
            let command = format!("git stash {}", first.unwrap_or("push"));
            let number = words.iter().skip(1).find_map(|word| entry(word)).unwrap_or(0);
            if matches!(first, Some("pop" | "apply" | "branch" | "drop" | "clear")) {
                let number = Some(number).filter(|_| first != Some("clear"));
                found.unstashes.push((dir.clone(), command.clone(), number));
            }
            let named: Vec<PathBuf> = words.iter().skip(1).filter(|word| is_file(word)).map(path).collect();
            match first {
                Some("push") if !named.is_empty() => found.files.extend(named),
                Some("pop" | "apply") => found.files.extend(stashed(&dir, number)),
                Some("list" | "show" | "drop" | "clear" | "create" | "store") => {}
                _ => sweep(command),
            }
        }
        "mv" => {
            // Both the old names and the new ones change.
            found.files.extend(words.iter().rev().skip(1).map(path));
            found.files.extend(call.copies(&operands));
        }
        // The checkout itself is the file.
        "worktree" if matches!(first, Some("remove" | "move")) => found.files.extend(words.get(1).map(path)),
        "apply" if !call.has_one(&["--check", "--stat", "--numstat", "--summary", "--cached"]) => {
            let patches = words
                .iter()
                .filter_map(|file| agentcoord::read_named("patch", &path(file)).ok());
            let patches = patches.map(|patch| String::from_utf8_lossy(&patch).into_owned());
            let files = patches
                .chain([input(command, &around)])
                .flat_map(|patch| patch::files(&patch));
            found.files.extend(files.map(|file| dir.join(file)));
        }
        _ => {}
    }
}

/// Returns the directory in which git works, its verb, and the arguments of the verb.
fn verb(call: &Call<'_>) -> Option<(PathBuf, String, Vec<Argument>)> {
    let mut dir = call.around.path(".");
    let mut arguments = call.arguments.iter();
    loop {
        let argument = arguments.next()?;
        match argument.word.as_str() {
            "-C" => {
                let to = arguments.next()?.texts.first();
                dir = to.and_then(|to| dir.map_or_else(|| call.around.path(to), |dir| Some(dir.join(to))));
            }
            option if WITH_VALUE.contains(&option) => drop(arguments.next()),
            _ if argument.is_option() => {}
            verb => return Some((dir?, verb.to_owned(), arguments.cloned().collect())),
        }
    }
}

/// Returns the files of a repository that a pathspec matches, whether they are there or not.
fn tracked(dir: &Path, spec: &str) -> Vec<String> {
    let files = Git::at(dir)
        .command(["ls-files", "-z", "--", spec])
        .list_paths()
        .unwrap_or_default();
    files.iter().map(ToString::to_string).collect()
}

fn stashed(dir: &Path, number: usize) -> Vec<PathBuf> {
    let git = Git::at(dir);
    let entry = format!("stash@{{{number}}}");
    let words = ["stash", "show", "--include-untracked", "--name-only", "-z", &entry];
    let root = git
        .command(["rev-parse", "--show-toplevel"])
        .text()
        .map(PathBuf::from)
        .unwrap_or_else(|_| dir.to_owned());
    let files = git.command(words).list_paths().unwrap_or_default();
    files.iter().map(|file| file.under(&root)).collect()
}

/// Returns whether a command hides all changes while it runs, by its option or the user's settings.
fn stashes(call: &Call<'_>, verb: &str, dir: &Path) -> bool {
    let is_rebase = verb == "rebase" || call.has_one(&["-r", "--rebase"]);
    let setting = if is_rebase {
        "rebase.autoStash"
    } else {
        "merge.autoStash"
    };
    let is_set = || Git::at(dir).is_enabled(setting).unwrap_or(false);
    !call.has("--no-autostash") && (call.has("--autostash") || is_set())
}

/// Returns the number of an entry of the stash: `2` or `stash@{2}`.
fn entry(word: &str) -> Option<usize> {
    word.strip_prefix("stash@{")
        .and_then(|word| word.strip_suffix('}'))
        .unwrap_or(word)
        .parse()
        .ok()
}
