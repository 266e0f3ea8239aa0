//! Checks that no public item of the crate disappears. A renamed item keeps its old name, with `#[deprecated]`.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_testkit::released;

/// The kinds of items that have their own page.
const ITEM_KINDS: [&str; 8] = ["struct", "enum", "trait", "type", "fn", "constant", "macro", "static"];

/// The prefixes of the anchors for an item's members.
const MEMBER_PREFIXES: [&str; 7] = [
    "method.",
    "tymethod.",
    "structfield.",
    "variant.",
    "associatedconstant.",
    "associatedtype.",
    "impl-",
];

/// A page of the generated documentation.
struct Page {
    path: PathBuf,
    html: String,
}

impl Page {
    fn read(path: PathBuf) -> Self {
        let html = fs::read_to_string(&path).unwrap();
        Self { path, html }
    }

    /// An item that's exported from a private module has a second page there, which redirects to the first.
    fn is_redirect(&self) -> bool {
        self.html.contains("<title>Redirection</title>")
    }

    /// Splits the page into the item's own part and its trait implementations. Auto traits and blanket implementations
    /// are left out.
    fn sections(&self) -> (&str, &str) {
        let html = self.html.split("id=\"synthetic-implementations\"").next().unwrap();
        html.split_once("id=\"trait-implementations\"").unwrap_or((html, ""))
    }

    /// Returns the pages of the items that this one refers to, outside its trait implementations.
    fn linked_items(&self) -> impl Iterator<Item = PathBuf> {
        let (own, _) = self.sections();
        attribute_values(own, "href")
            .into_iter()
            .filter_map(|link| self.resolve_link(link))
    }

    /// Returns the page that a link leads to, if it describes an item in this documentation.
    fn resolve_link(&self, link: &str) -> Option<PathBuf> {
        let file = link.split('#').next()?;
        let target = self.path.parent()?.join(file).canonicalize().ok()?;
        parse_file_name(&target).is_some().then_some(target)
    }

    /// If this page describes a deprecated type alias, returns the page of the type that it stands for.
    fn renamed_type(&self) -> Option<Self> {
        let (kind, _) = parse_file_name(&self.path)?;
        let (_, rest) = self.html.split_once("class=\"rust item-decl\"")?;
        let (declaration, rest) = rest.split_once("</pre>")?;

        // The alias's own deprecation notice comes before the first heading. Later ones belong to its members.
        let summary = rest.split("<h2").next()?;
        if kind != "type" || !summary.contains("class=\"stab deprecated\"") {
            return None;
        }

        let link = *attribute_values(declaration, "href").first()?;
        self.resolve_link(link).map(Self::read)
    }

    /// Lists the item, its members and its traits in the format of `compat/lists/rust.txt`, under the given name.
    fn list_api(&self, name: &str) -> Vec<String> {
        let (kind, _) = parse_file_name(&self.path).unwrap();
        let (own, traits) = self.sections();
        let mut lines = vec![format!("{kind} {name}")];

        for id in attribute_values(own, "id") {
            if MEMBER_PREFIXES.iter().any(|prefix| id.starts_with(prefix))
                && let Some((_, member)) = id.split_once('.')
            {
                lines.push(format!("{name} {member}"));
            }
        }

        for id in attribute_values(traits, "id") {
            let Some(implementation) = id.strip_prefix("impl-") else {
                continue;
            };

            // The compiler adds "structural" traits.
            let trait_name = implementation.split("-for-").next().unwrap();
            if !trait_name.starts_with("Structural") {
                lines.push(format!("{name} implements {trait_name}"));
            }
        }
        lines
    }
}

/// Returns the directory with the generated documentation.
fn find_doc_dir() -> PathBuf {
    // This binary is in target/debug/deps.
    let dir = std::env::current_exe().unwrap().ancestors().nth(3).unwrap().join("doc");
    dir.canonicalize()
        .expect("the documentation hasn't been generated; run `cargo xtask ci api`")
}

/// Returns every value of an HTML attribute.
fn attribute_values<'a>(html: &'a str, name: &str) -> Vec<&'a str> {
    html.split(&format!(" {name}=\""))
        .skip(1)
        .filter_map(|rest| rest.split('"').next())
        .collect()
}

/// Returns the kind and the name of the item that a page describes.
fn parse_file_name(page: &Path) -> Option<(&str, &str)> {
    let (kind, name) = page.file_name()?.to_str()?.strip_suffix(".html")?.split_once('.')?;
    ITEM_KINDS.contains(&kind).then_some((kind, name))
}

/// Returns the full name of the item that a page describes, such as `agentcoord::audit::Entry`.
fn qualified_name(page: &Path, doc_dir: &Path) -> String {
    let (_, name) = parse_file_name(page).unwrap();
    let module = page.parent().unwrap().strip_prefix(doc_dir).unwrap();
    format!("{}::{name}", module.display().to_string().replace('/', "::"))
}

/// The public items are the crate's own, and the types that they take or return, which other crates may define.
#[test]
fn public_items_stay() {
    let doc_dir = find_doc_dir();
    let index = Page::read(doc_dir.join("agentcoord/all.html"));

    let mut pending: Vec<PathBuf> = index.linked_items().collect();
    let mut visited = BTreeSet::new();
    let mut api = BTreeSet::new();

    while let Some(path) = pending.pop() {
        if !visited.insert(path.clone()) {
            continue;
        }

        let page = Page::read(path);
        pending.extend(page.linked_items());
        if page.is_redirect() {
            continue;
        }

        // An old name offers everything that the renamed type does, but rustdoc doesn't list its traits or methods.
        let name = qualified_name(&page.path, &doc_dir);
        api.extend(page.renamed_type().unwrap_or(page).list_api(&name));
    }

    released::check("rust", api);
}
