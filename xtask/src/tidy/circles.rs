//! The rule about circles: modules of one folder do not import each other in a circle.
//!
//! What stands in a folder counts for the folder. A folder's own file is one of its modules: it may export the others
//! again, but if it uses one, that one may not use it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use syn::visit::{self, Visit};
use syn::{ItemMod, ItemUse, UseTree, VisRestricted, Visibility};

use super::tree::{File, Tree};

/// The path of a module in its crate: empty for the crate itself.
type Module = Vec<String>;

/// Finds circles among the modules of each folder, in every crate.
pub(super) fn circles(tree: &Tree) -> Result<Vec<String>> {
    let mut crates: BTreeMap<&str, BTreeMap<Module, Imports>> = BTreeMap::new();
    for file in tree.rust().filter(|file| !file.is_test()) {
        let Some((name, module)) = place(file) else { continue };
        let parsed = syn::parse_file(&file.text).with_context(|| format!("{} cannot be parsed", file.path))?;
        let mut imports = Imports::default();
        imports.visit_file(&parsed);
        crates.entry(name).or_default().insert(module, imports);
    }
    let circles = crates.iter().flat_map(|(name, modules)| {
        neighbours(modules).into_iter().flat_map(move |(folder, edges)| {
            let place = [&[(*name).to_owned()], &folder[..]].concat().join("/");
            circles_among(&edges)
                .into_iter()
                .map(move |circle| format!("{place}: {} import each other", circle.join(", ")))
        })
    });
    Ok(circles.collect())
}

/// Returns the crate and the module of a source file.
fn place(file: &File) -> Option<(&str, Module)> {
    let (name, path) = file.path.strip_suffix(".rs")?.split_once("/src/")?;
    let mut module: Module = path.split('/').map(str::to_owned).collect();
    if matches!(module.last().map(String::as_str), Some("mod" | "lib" | "main")) {
        module.pop();
    }
    Some((name, module))
}

/// The paths that a module names, and those that it exports again.
#[derive(Default)]
struct Imports {
    named: Vec<Vec<String>>,
    exported: BTreeMap<String, Vec<String>>,
}

impl<'ast> Visit<'ast> for Imports {
    fn visit_item_mod(&mut self, module: &'ast ItemMod) {
        // The tests of a module may use everything.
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
        // One word is a variable or an imported name, and a path that begins with `::` leads out of the crate.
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

/// Returns for each folder which of its modules import which others.
fn neighbours(modules: &BTreeMap<Module, Imports>) -> BTreeMap<Module, BTreeSet<(String, String)>> {
    let mut folders: BTreeMap<Module, BTreeSet<(String, String)>> = BTreeMap::new();
    for (module, imports) in modules {
        for path in &imports.named {
            let Some(target) = resolve(modules, module, path) else {
                continue;
            };
            let common = module.iter().zip(&target).take_while(|(a, b)| a == b).count();
            // The folder's own file is one of its modules.
            let name = |path: &Module| path.get(common).cloned().unwrap_or_else(|| "mod".to_owned());
            let (from, to) = (name(module), name(&target));
            if from != to {
                folders.entry(module[..common].to_vec()).or_default().insert((from, to));
            }
        }
    }
    folders
}

/// Returns the module that a path leads to from a module; none for paths into other crates.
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
            // A name that the module exports again leads to where it comes from.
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

/// Returns the groups of modules in which each can be reached from every other.
fn circles_among(edges: &BTreeSet<(String, String)>) -> Vec<Vec<String>> {
    let reach = |from: &str| {
        let mut reached = BTreeSet::new();
        let mut open = vec![from.to_owned()];
        while let Some(module) = open.pop() {
            for (_, to) in edges.iter().filter(|(from, _)| *from == module) {
                if reached.insert(to.clone()) {
                    open.push(to.clone());
                }
            }
        }
        reached
    };
    let reached: BTreeMap<&String, BTreeSet<String>> = edges.iter().map(|(from, _)| (from, reach(from))).collect();
    let circle = |module: &String| -> Vec<String> {
        let back = |other: &&String| reached.get(other).is_some_and(|from| from.contains(module));
        reached[module].iter().filter(back).cloned().collect()
    };
    let circles: BTreeSet<Vec<String>> = reached
        .keys()
        .map(|module| circle(module))
        .filter(|c| c.len() > 1)
        .collect();
    circles.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::super::{finds, holds};
    use super::*;

    #[test]
    fn modules_of_a_folder_do_not_import_each_other_in_a_circle() {
        holds(circles);
    }

    #[test]
    fn circles_are_found_through_folders_and_exports() {
        let lib = ("crates/x/src/lib.rs", "mod a;\nmod b;\nmod c;\n");
        let a = ("crates/x/src/a/mod.rs", "mod deep;\npub use deep::Thing;\n");
        let deep = ("crates/x/src/a/deep.rs", "use crate::b::f;\npub struct Thing;\n");
        let b = ("crates/x/src/b.rs", "pub fn f() { super::c::g(); }\n");
        assert_eq!(
            finds(circles, &[lib, a, deep, b, ("crates/x/src/c.rs", "pub fn g() {}\n")]),
            0
        );
        let back = ("crates/x/src/c.rs", "use crate::{a::Thing};\npub fn g() {}\n");
        assert_eq!(finds(circles, &[lib, a, deep, b, back]), 1);
        let of_tests = (
            "crates/x/src/c.rs",
            "pub fn g() {}\n#[cfg(test)]\nmod tests { use crate::a::Thing; }\n",
        );
        assert_eq!(finds(circles, &[lib, a, deep, b, of_tests]), 0);
    }
}
