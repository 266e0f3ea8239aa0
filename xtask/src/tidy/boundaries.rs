//! Rules about strings and `cfg` conditions that belong in one place. Clippy checks the same for functions.

use anyhow::Result;

use super::tree::{Tree, uses};

/// The only file that may contain Redis key names.
const KEYS: &str = "crates/agentcoord-redis/src/keys.rs";

/// The only code that may spell out the texts that stand for a task's facts.
const FACTS: [&str; 3] = [
    "crates/agentcoord-core/src/formats/second/",
    "crates/agentcoord-core/src/task/facts/",
    "crates/agentcoord-core/src/task/wait.rs",
];

/// The code that may be platform-specific. The testkit runs servers that aren't available on Windows, and the sockets
/// for Redis differ between systems.
const SYSTEMS: [&str; 4] = [
    "crates/agentcoord-system/",
    "crates/agentcoord-testkit/",
    "crates/agentcoord-redis/src/config.rs",
    "crates/agentcoord-redis/src/socket.rs",
];

/// Finds Redis key names outside the file that defines them.
pub(super) fn key_strings(tree: &Tree) -> Result<Vec<String>> {
    let sources = tree
        .files()
        .filter(|f| f.path.starts_with("crates/") && !f.is_test() && f.path != KEYS);
    let sources = sources.filter(|f| f.is_rust() || f.path.ends_with(".lua"));
    Ok(sources.flat_map(|f| uses(f, &["\"ac:", "'ac:", "ac:{"])).collect())
}

/// Finds code that reads or writes a task's facts by itself, instead of using `task.facts()` and its module.
pub(super) fn task_facts(tree: &Tree) -> Result<Vec<String>> {
    let texts = [
        "\"item:",
        "\"onto:",
        "\"plan:",
        "\"waits-for:",
        "\"Dropped: ",
        " (step: ",
        "\" was dropped",
        "\" is in the merge queue",
        "may requeue it]",
    ];
    let sources = tree.rust().filter(|f| {
        f.path.starts_with("crates/") && !f.is_test() && !FACTS.iter().any(|path| f.path.starts_with(path))
    });
    Ok(sources.flat_map(|f| uses(f, &texts)).collect())
}

/// Finds platform-specific calls and conditions outside the code that may have them.
pub(super) fn systems(tree: &Tree) -> Result<Vec<String>> {
    let words = [
        "std::os::unix",
        "std::os::windows",
        "rustix",
        "cfg(unix)",
        "cfg(windows)",
        "cfg(target_os",
    ];
    let products = tree
        .rust()
        .filter(|f| f.path.starts_with("crates/") && f.path.contains("/src/") && !f.is_test());
    Ok(products
        .filter(|f| !SYSTEMS.iter().any(|s| f.path.starts_with(s)))
        .flat_map(|f| uses(f, &words))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::super::{finds, holds};
    use super::*;

    #[test]
    fn key_strings_live_in_one_file() {
        holds(key_strings);
        let text = "let key = format!(\"ac:{{{ns}}}:meta\");\n";
        assert_eq!(
            finds(
                key_strings,
                &[(KEYS, text), ("crates/agentcoord-redis/tests/it/main.rs", text)]
            ),
            0
        );
        assert!(finds(key_strings, &[("crates/agentcoord-redis/src/engine.rs", text)]) > 0);
        assert!(
            finds(
                key_strings,
                &[("crates/agentcoord-core/lua/lock/acquire.lua", "local k = 'ac:x'")]
            ) > 0
        );
    }

    #[test]
    fn one_module_knows_how_a_tasks_facts_are_stored() {
        holds(task_facts);
        let text = "task.title.starts_with(\"Dropped: \")\n";
        assert_eq!(finds(task_facts, &[("crates/agentcoord-plan/src/graph.rs", text)]), 1);
        assert_eq!(finds(task_facts, &[(&format!("{}dropped.rs", FACTS[1]), text)]), 0);
    }

    #[test]
    fn one_crate_knows_the_operating_systems() {
        holds(systems);
        let text = "use std::os::unix::fs::MetadataExt;\n";
        assert_eq!(finds(systems, &[("crates/agentcoord-fs/src/open.rs", text)]), 1);
        assert_eq!(
            finds(systems, &[("crates/agentcoord-system/src/unix/files.rs", text)]),
            0
        );
    }
}
