//! No public item of the crate disappears. A better name keeps the old one, with `#[deprecated]`.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_testkit::released;

/// Kinds of items that have a page of their own.
const KINDS: [&str; 8] = ["struct", "enum", "trait", "type", "fn", "constant", "macro", "static"];
/// Parts of an item: the beginnings of their anchors.
const PARTS: [&str; 7] = [
    "method.",
    "tymethod.",
    "structfield.",
    "variant.",
    "associatedconstant.",
    "associatedtype.",
    "impl-",
];

/// Returns the directory with the generated documentation.
fn documentation() -> PathBuf {
    // This binary is in target/debug/deps.
    let folder = std::env::current_exe().unwrap().ancestors().nth(3).unwrap().join("doc");
    folder
        .canonicalize()
        .expect("the documentation hasn't been generated; run `cargo xtask ci api`")
}

/// Returns the values of an attribute in a page.
fn attributes<'a>(page: &'a str, name: &str) -> Vec<&'a str> {
    page.split(&format!(" {name}=\""))
        .skip(1)
        .filter_map(|rest| rest.split('"').next())
        .collect()
}

/// Returns the kind and the name of the item that a page describes.
fn item(page: &Path) -> Option<(&str, &str)> {
    let (kind, name) = page.file_name()?.to_str()?.strip_suffix(".html")?.split_once('.')?;
    KINDS.contains(&kind).then_some((kind, name))
}

/// Returns the page that a link leads to, if it is in the documentation.
fn target(page: &Path, link: &str) -> Option<PathBuf> {
    page.parent()?
        .join(link.split('#').next()?)
        .canonicalize()
        .ok()
        .filter(|target| item(target).is_some())
}

/// The public items are those of the crate, and the types that they take or return, which other crates may define.
#[test]
fn public_items_stay() {
    let folder = documentation();
    let index = folder.join("agentcoord/all.html");
    let mut open = Vec::from_iter(
        attributes(&fs::read_to_string(&index).unwrap(), "href")
            .into_iter()
            .filter_map(|link| target(&index, link)),
    );
    let (mut seen, mut all) = (BTreeSet::new(), BTreeSet::new());
    while let Some(path) = open.pop() {
        if !seen.insert(path.clone()) {
            continue;
        }
        let page = fs::read_to_string(&path).unwrap();
        // An item that is exported from a private module has a second page there.
        if page.contains("<title>Redirection</title>") {
            open.extend(
                attributes(&page, "href")
                    .into_iter()
                    .filter_map(|link| target(&path, link)),
            );
            continue;
        }
        let (kind, name) = item(&path).unwrap();
        let module = path
            .parent()
            .unwrap()
            .strip_prefix(&folder)
            .unwrap()
            .display()
            .to_string()
            .replace('/', "::");
        all.insert(format!("{kind} {module}::{name}"));
        // What follows holds for every type.
        let page = page
            .split("id=\"synthetic-implementations\"")
            .next()
            .unwrap_or_default();
        let (own, traits) = page.split_once("id=\"trait-implementations\"").unwrap_or((page, ""));
        for part in attributes(own, "id")
            .into_iter()
            .filter(|id| PARTS.iter().any(|kind| id.starts_with(kind)))
        {
            if let Some((_, part)) = part.split_once('.') {
                all.insert(format!("{module}::{name} {part}"));
            }
        }
        for implementation in attributes(traits, "id")
            .into_iter()
            .filter_map(|id| id.strip_prefix("impl-"))
        {
            // The compiler adds "structural" traits.
            let of = implementation
                .split("-for-")
                .next()
                .filter(|name| !name.starts_with("Structural"));
            all.extend(of.map(|of| format!("{module}::{name} implements {of}")));
        }
        open.extend(
            attributes(own, "href")
                .into_iter()
                .filter_map(|link| target(&path, link)),
        );
    }
    released::check("rust", all);
}
