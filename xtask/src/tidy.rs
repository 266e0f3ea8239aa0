//! `tidy`: checks the house rules that the compiler can't.
//!
//! A rule is a function that takes the file tree and returns the problems in it. Each rule is tested against the
//! repository, and against a fake tree that violates it.

mod boundaries;
mod circles;
mod dependencies;
mod files;
mod imports;
mod links;
mod release;
mod sources;
mod thin_cli;
pub(crate) mod tree;

use anyhow::{Result, bail};
use tree::Tree;

/// A rule's name, and the function that checks it.
type Rule = (&'static str, fn(&Tree) -> Result<Vec<String>>);

const RULES: [Rule; 21] = [
    ("dependency edges", dependencies::edges),
    ("no import cycles", circles::circles),
    ("independent commands", thin_cli::independent_commands),
    ("no git plumbing in the CLI", thin_cli::no_git_plumbing),
    ("typed errors", thin_cli::no_error_codes_as_protocol),
    ("module documentation", sources::documented),
    ("file length", sources::short),
    ("no ignored tests", sources::no_ignored_tests),
    ("test names", sources::names_of_tests),
    ("no leftovers", sources::no_leftovers),
    ("key strings", boundaries::key_strings),
    ("task facts", boundaries::task_facts),
    ("systems", boundaries::systems),
    ("root files", files::root),
    ("changelog", files::changelog),
    ("no machine-specific paths or hosts", files::no_foreign_places),
    ("release hashes", files::no_release_hashes),
    ("links", links::resolve),
    ("crate packages", release::complete_crates),
    ("crate keywords", release::searchable_crates),
    ("release jobs", release::scripted_jobs),
];

pub(crate) fn run() -> Result<()> {
    let tree = Tree::read()?;
    let mut problems = Vec::new();
    for (name, rule) in RULES {
        problems.extend(rule(&tree)?.into_iter().map(|problem| format!("{name}: {problem}")));
    }
    if !problems.is_empty() {
        bail!("{} house rule violation(s):\n{}", problems.len(), problems.join("\n"));
    }
    Ok(())
}

/// Fails with the problems that a rule finds in the repository.
#[cfg(test)]
fn holds(rule: fn(&Tree) -> Result<Vec<String>>) {
    let problems = rule(&Tree::read().expect("the repository")).expect("the rule runs");
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Returns the number of problems that a rule finds in a made-up tree.
#[cfg(test)]
fn finds(rule: fn(&Tree) -> Result<Vec<String>>, files: &[(&str, &str)]) -> usize {
    rule(&Tree::of(files)).expect("the rule runs").len()
}
