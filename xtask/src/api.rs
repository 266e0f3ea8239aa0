//! Builds the API documentation as it will be published, and fails on any warning, or if the API has grown too large.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::{command, report};

/// How many types, functions, methods and constants the library's documentation may show.
const MAX_PUBLIC_ITEMS: usize = 499;

pub(crate) fn check() -> Result<()> {
    // With the examples selected, dependencies have the same features as for clippy, so its work is reused.
    let targets = [
        "--workspace",
        "--exclude",
        "agentcoord-python",
        "--lib",
        "--bin",
        "xtask",
        "--examples",
    ];
    let pages = command::target_dir()?.join("doc/agentcoord");
    if pages.exists() {
        // Rustdoc leaves the pages of removed items behind.
        fs::remove_dir_all(&pages)?;
    }
    let mut doc = command::cargo(&["doc", "--no-deps"]);
    command::run(doc.args(targets).env("RUSTDOCFLAGS", "-D warnings"))?;

    let items = count_items(&pages)?;
    report::note(&format!("the library has {items} public items"));
    ensure!(
        items <= MAX_PUBLIC_ITEMS,
        "the limit is {MAX_PUBLIC_ITEMS}; CONTRIBUTING.md says what to hide"
    );
    Ok(())
}

/// Counts the items on a page or in a directory of pages. A trait's methods only count on its own page.
fn count_items(path: &Path) -> Result<usize> {
    if path.is_dir() {
        return fs::read_dir(path)?.map(|entry| count_items(&entry?.path())).sum();
    }

    // Other files are indexes, scripts, and redirects from private paths.
    let page = fs::read_to_string(path)?;
    if !page.contains("class=\"rust item-decl\"") {
        return Ok(0);
    }

    let ends = [
        "id=\"deref-methods",
        "id=\"trait-implementations",
        "id=\"synthetic-implementations",
        "id=\"foreign-impls",
        "id=\"implementors",
    ];
    let end = ends.iter().filter_map(|heading| page.find(heading)).min();
    let own = &page[..end.unwrap_or(page.len())];
    let members = ["id=\"method.", "id=\"tymethod.", "id=\"associatedconstant."];
    Ok(1 + members.iter().map(|member| own.matches(member).count()).sum::<usize>())
}
