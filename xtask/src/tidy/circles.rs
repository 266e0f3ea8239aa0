//! The rule against import cycles between modules in the same directory.
//!
//! Everything inside a directory counts as part of that directory's module. The directory's own file counts as one of
//! its modules. It may re-export the others, but if it uses one, that module can't use it in return.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use super::imports::{self, Edges, Module};
use super::tree::Tree;

/// Modules that are filed under their subject, but belong to a lower layer than the rest of their folder. Each counts
/// as a top-level module, so it can't import anything that builds on it, not even its own folder.
const FOUNDATIONS: [(&str, [&str; 2]); 6] = [
    // The backend verifies votes, and records its own decisions in the audit log.
    ("crates/agentcoord", ["approval", "approver"]),
    ("crates/agentcoord", ["audit", "entry"]),
    // A task holds its run, which holds its replay, which in turn holds the task's failures and errors.
    ("crates/agentcoord", ["workflow", "run"]),
    ("crates/agentcoord", ["workflow", "replay"]),
    ("crates/agentcoord", ["workflow", "error"]),
    ("crates/agentcoord", ["task", "failure"]),
];

/// Finds cycles among the modules in each directory of every crate.
pub(super) fn circles(tree: &Tree) -> Result<Vec<String>> {
    let mut problems = Vec::new();
    for (name, edges) in imports::by_crate(tree)? {
        let edges = edges
            .iter()
            .map(|(module, target)| (lift_foundation(name, module), lift_foundation(name, target)));

        for (folder, edges) in group_by_folder(&edges.collect()) {
            let place = [&[name.to_owned()], &folder[..]].concat().join("/");
            for circle in circles_among(&edges) {
                problems.push(format!("{place}: {} import each other", circle.join(", ")));
            }
        }
    }
    Ok(problems)
}

/// Moves a module to the top of its crate, if it's part of one of the [`FOUNDATIONS`].
fn lift_foundation(crate_name: &str, module: &Module) -> Module {
    match &module[..] {
        [folder, name, rest @ ..] if FOUNDATIONS.contains(&(crate_name, [folder, name])) => {
            [&[format!("{folder}/{name}")], rest].concat()
        }
        _ => module.clone(),
    }
}

/// Lists the imports between the modules in each directory.
fn group_by_folder(edges: &Edges) -> BTreeMap<Module, BTreeSet<(String, String)>> {
    let mut folders: BTreeMap<Module, BTreeSet<(String, String)>> = BTreeMap::new();
    for (module, target) in edges {
        let common = module.iter().zip(target).take_while(|(a, b)| a == b).count();

        // The directory's own file counts as one of its modules.
        let name = |path: &Module| path.get(common).cloned().unwrap_or_else(|| "mod".to_owned());
        if name(module) != name(target) {
            folders
                .entry(module[..common].to_vec())
                .or_default()
                .insert((name(module), name(target)));
        }
    }
    folders
}

/// Returns the strongly connected groups of modules, in which each can reach all the others.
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
    fn sibling_modules_have_no_import_cycles() {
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

    #[test]
    fn a_foundation_may_be_used_from_below_its_folder_but_may_not_look_up() {
        let find_with = |name: &str, text: &str| {
            let backend = format!("use crate::audit::{name}::Entry;\npub fn connect() {{}}\n");
            let files = [
                ("crates/agentcoord/src/lib.rs", "mod audit;\nmod backend;\n"),
                ("crates/agentcoord/src/audit/mod.rs", "use crate::backend::connect;\n"),
                (&format!("crates/agentcoord/src/audit/{name}.rs"), text),
                ("crates/agentcoord/src/backend.rs", &backend),
            ];
            finds(circles, &files)
        };

        assert_eq!(find_with("entry", "pub struct Entry;\n"), 0);
        assert_eq!(find_with("other", "pub struct Entry;\n"), 1);
        assert_eq!(find_with("entry", "use super::seal;\npub struct Entry;\n"), 1);
    }
}
