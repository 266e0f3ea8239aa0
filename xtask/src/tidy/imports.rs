//! Works out which modules of a crate import which others.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use syn::visit::{self, Visit};
use syn::{ItemMod, ItemUse, UseTree, VisRestricted, Visibility};

use super::tree::{File, Tree};

/// The path of a module in its crate. It's empty for the crate root.
pub(super) type Module = Vec<String>;

/// Pairs of modules: the importer and the one that it imports.
pub(super) type Edges = BTreeSet<(Module, Module)>;

/// Lists the imports within each crate, by the crate's directory. A re-export leads to the module that defines the item.
pub(super) fn by_crate(tree: &Tree) -> Result<BTreeMap<&str, Edges>> {
    let mut crates: BTreeMap<&str, BTreeMap<Module, Imports>> = BTreeMap::new();
    let is_test = |file: &File| file.is_test() || file.path.ends_with("/tests.rs");
    for file in tree.rust().filter(|file| !is_test(file)) {
        let Some((name, module)) = locate_module(file) else {
            continue;
        };
        let parsed = syn::parse_file(&file.text).with_context(|| format!("could not parse {}", file.path))?;

        let mut imports = Imports::default();
        imports.visit_file(&parsed);
        crates.entry(name).or_default().insert(module, imports);
    }

    Ok(crates
        .into_iter()
        .map(|(name, modules)| (name, resolve_all(&modules)))
        .collect())
}

fn resolve_all(modules: &BTreeMap<Module, Imports>) -> Edges {
    let mut edges = Edges::new();
    for (module, imports) in modules {
        let targets = imports.named.iter().filter_map(|path| resolve(modules, module, path));
        edges.extend(targets.map(|target| (module.clone(), target)));
    }
    edges
}

/// Returns the crate and the module of a source file.
fn locate_module(file: &File) -> Option<(&str, Module)> {
    let (name, path) = file.path.strip_suffix(".rs")?.split_once("/src/")?;
    let mut module: Module = path.split('/').map(str::to_owned).collect();
    if matches!(module.last().map(String::as_str), Some("mod" | "lib" | "main")) {
        module.pop();
    }
    Some((name, module))
}

/// The paths that a module refers to, and the ones that it re-exports.
#[derive(Default)]
struct Imports {
    named: Vec<Vec<String>>,
    exported: BTreeMap<String, Vec<String>>,
}

impl<'ast> Visit<'ast> for Imports {
    fn visit_item_mod(&mut self, module: &'ast ItemMod) {
        // A module's tests may use anything.
        if !module.attrs.iter().any(|attribute| attribute.path().is_ident("cfg")) {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_item_use(&mut self, item: &'ast ItemUse) {
        if item.leading_colon.is_some() {
            return;
        }
        let mut paths = Vec::new();
        flatten(&item.tree, &mut Vec::new(), &mut paths);
        if !matches!(item.vis, Visibility::Inherited) {
            let name = |path: &Vec<String>| Some((path.last()?.clone(), path.clone()));
            self.exported.extend(paths.iter().filter_map(name));
            return;
        }
        self.named.extend(paths);
    }

    // The module in `pub(super)` or `pub(in path)` is not imported.
    fn visit_vis_restricted(&mut self, _: &'ast VisRestricted) {}

    fn visit_path(&mut self, path: &'ast syn::Path) {
        // A single segment is a variable or an imported name, and a path that starts with `::` points outside the
        // crate.
        if path.segments.len() > 1 && path.leading_colon.is_none() {
            self.named
                .push(path.segments.iter().map(|segment| segment.ident.to_string()).collect());
        }
        visit::visit_path(self, path);
    }
}

fn flatten(tree: &UseTree, prefix: &mut Vec<String>, paths: &mut Vec<Vec<String>>) {
    match tree {
        UseTree::Path(path) => {
            prefix.push(path.ident.to_string());
            flatten(&path.tree, prefix, paths);
            prefix.pop();
        }
        UseTree::Group(group) => group.items.iter().for_each(|tree| flatten(tree, prefix, paths)),
        UseTree::Name(name) => paths.push([&prefix[..], &[name.ident.to_string()]].concat()),
        UseTree::Rename(name) => paths.push([&prefix[..], &[name.ident.to_string()]].concat()),
        UseTree::Glob(_) => paths.push(prefix.clone()),
    }
}

/// Resolves a path, as seen from a module, to the module that it refers to. Returns `None` for paths into other crates.
fn resolve(modules: &BTreeMap<Module, Imports>, from: &[String], path: &[String]) -> Option<Module> {
    let mut words = path.iter().peekable();
    let mut module = match words.peek()?.as_str() {
        "crate" => Module::new(),
        "self" | "super" => from.to_vec(),
        first if modules.contains_key(&[from, &[first.to_owned()]].concat()) => from.to_vec(),
        _ => return None,
    };
    while let Some(word) = words.next_if(|word| matches!(word.as_str(), "crate" | "self" | "super")) {
        if word == "super" {
            module.pop();
        }
    }
    while let Some(word) = words.peek() {
        let inner = [&module[..], &[(*word).clone()]].concat();
        if !modules.contains_key(&inner) {
            // Follow a re-export to its source.
            let exported = modules.get(&module).filter(|_| module != from)?.exported.get(*word);
            return exported
                .and_then(|path| resolve(modules, &module, path))
                .or(Some(module));
        }
        module = inner;
        words.next();
    }
    Some(module)
}
