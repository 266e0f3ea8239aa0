//! The rule against import cycles between a crate's top-level modules.
//!
//! Everything inside a directory counts as part of that directory's module, and may use the rest of it freely. The
//! crate's root counts as a module too. It may re-export the others, but if it uses one, that one can't use it in return.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use super::imports::{self, Module};
use super::tree::Tree;

/// Finds cycles among the top-level modules of every crate.
pub(super) fn circles(tree: &Tree) -> Result<Vec<String>> {
    let name_top_level = |module: &Module| module.first().map_or("crate", String::as_str).to_owned();

    let mut problems = Vec::new();
    for (name, edges) in imports::by_crate(tree)? {
        let edges = edges
            .iter()
            .map(|(module, target)| (name_top_level(module), name_top_level(target)));
        for circle in circles_among(&edges.collect()) {
            problems.push(format!("{name}: {} import each other", circle.join(", ")));
        }
    }
    Ok(problems)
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
    fn top_level_modules_have_no_import_cycles() {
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
    fn modules_in_one_folder_may_import_each_other() {
        let files = [
            ("crates/x/src/lib.rs", "mod a;\n"),
            ("crates/x/src/a/mod.rs", "mod b;\nmod c;\nuse b::B;\npub struct A;\n"),
            ("crates/x/src/a/b.rs", "use super::c::C;\npub struct B;\n"),
            ("crates/x/src/a/c.rs", "use super::{A, b::B};\npub struct C;\n"),
        ];

        assert_eq!(finds(circles, &files), 0);
    }
}
