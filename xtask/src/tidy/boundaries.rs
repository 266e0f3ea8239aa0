//! Rules about what a crate must not do. Most of the architecture's invariants take this form.

use anyhow::Result;

use super::tree::{File, Tree, uses};

/// The crates that may inspect their process's environment. All others take such values as arguments.
const PROGRAMS: [&str; 4] = [
    "crates/agentcoord-cli/",
    "crates/agentcoord-mcp/",
    "crates/agentcoord-system/",
    "crates/agentcoord-testkit/",
];

/// The one library module that reads the environment, when a program asks it to.
const ENVIRONMENT: &str = "crates/agentcoord/src/environment.rs";

/// The only file that may contain Redis key names.
const KEYS: &str = "crates/agentcoord-redis/src/keys.rs";

/// The modules that write to the terminal, and the build scripts, which write to cargo.
const PRINTERS: [&str; 5] = [
    "crates/agentcoord-cli/build.rs",
    "crates/agentcoord-testkit/build.rs",
    "crates/agentcoord-cli/src/output.rs",
    "crates/agentcoord-cli/src/output/",
    "xtask/src/report.rs",
];

/// The only module in the SQLite backend that may open files in state directories.
const OPENER: &str = "crates/agentcoord-fs/src/open.rs";

/// The code that may be platform-specific. The testkit runs servers that aren't available on Windows, and the `fred`
/// crate only supports socket paths on Unix.
const SYSTEMS: [&str; 3] = [
    "crates/agentcoord-system/",
    "crates/agentcoord-testkit/",
    "crates/agentcoord-redis/src/config.rs",
];

/// Finds Redis key names outside the file that defines them.
pub(super) fn key_strings(tree: &Tree) -> Result<Vec<String>> {
    let sources = tree
        .files()
        .filter(|f| f.path.starts_with("crates/") && !f.is_test() && f.path != KEYS);
    let sources = sources.filter(|f| f.is_rust() || f.path.ends_with(".lua"));
    Ok(sources.flat_map(|f| uses(f, &["\"ac:", "'ac:", "ac:{"])).collect())
}

/// Finds libraries that read the environment, the home directory or a terminal.
pub(super) fn environment(tree: &Tree) -> Result<Vec<String>> {
    let words = [
        "use std::env",
        "env::args",
        "env::temp_dir",
        "env::var",
        "env::current_dir",
        "env::current_exe",
        "home_dir",
        "is_terminal",
        "IsTerminal",
        "io::stdin",
    ];
    Ok(libraries(tree)
        .filter(|f| f.path != ENVIRONMENT)
        .flat_map(|f| uses(f, &words))
        .collect())
}

/// Finds uses of files, sockets, processes, threads and clocks in core.
pub(super) fn pure_core(tree: &Tree) -> Result<Vec<String>> {
    let words = [
        "std::fs",
        "std::net",
        "std::process",
        "std::thread",
        "SystemTime",
        "Instant::now",
        "tokio",
    ];
    Ok(libraries(tree)
        .filter(|f| f.path.starts_with("crates/agentcoord-core/"))
        .flat_map(|f| {
            // `NewTask::delay` runs in the caller's program, before there's a request for the rules to see.
            let may_read_clock = f.path == "crates/agentcoord-core/src/task/setters.rs";
            let banned = words.iter().filter(|word| !(may_read_clock && **word == "SystemTime"));
            uses(f, &banned.copied().collect::<Vec<_>>())
        })
        .collect())
}

/// Finds other modules that open files in a state directory, which would follow symlinks.
pub(super) fn opening(tree: &Tree) -> Result<Vec<String>> {
    let words = [
        "File::open",
        "File::create",
        "OpenOptions",
        "fs::read(",
        "fs::read_to_string",
        "fs::write",
        "fs::copy",
    ];
    let engine = libraries(tree).filter(|f| f.path.starts_with("crates/agentcoord-fs/") && f.path != OPENER);
    Ok(engine.flat_map(|f| uses(f, &words)).collect())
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

/// Finds output outside the modules that may print.
pub(super) fn printing(tree: &Tree) -> Result<Vec<String>> {
    let words = [
        "println!",
        "eprintln!",
        "print!(",
        "eprint!(",
        "io::stdout()",
        "io::stderr()",
    ];
    let silent = tree
        .rust()
        .filter(|f| !f.is_test() && !PRINTERS.iter().any(|p| f.path.starts_with(p)));
    // This file contains the words, but does not print.
    let silent = silent.filter(|f| f.path != "xtask/src/tidy/boundaries.rs");
    Ok(silent.flat_map(|f| uses(f, &words)).collect())
}

fn libraries(tree: &Tree) -> impl Iterator<Item = &File> {
    tree.rust().filter(|f| {
        !f.is_test()
            && f.path.starts_with("crates/")
            && f.path.contains("/src/")
            && !PROGRAMS.iter().any(|p| f.path.starts_with(p))
    })
}

#[cfg(test)]
mod tests {
    use super::super::{finds, holds};
    use super::*;

    const LOCK: &str = "crates/agentcoord-core/src/lock.rs";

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
    fn libraries_do_not_read_the_environment() {
        holds(environment);
        let text = "let home = std::env::home_dir();\n";
        assert!(finds(environment, &[("crates/agentcoord/src/client.rs", text)]) > 0);
        assert_eq!(finds(environment, &[("crates/agentcoord-cli/src/context.rs", text)]), 0);
        assert_eq!(
            finds(
                environment,
                &[(LOCK, "// std::env\n#[cfg(test)]\nmod tests { use std::env; }\n")]
            ),
            0
        );
    }

    #[test]
    fn core_never_does_io_or_reads_the_clock() {
        holds(pure_core);
        assert_eq!(
            finds(pure_core, &[(LOCK, "let now = std::time::SystemTime::now();\n")]),
            1
        );
        assert_eq!(
            finds(
                pure_core,
                &[("crates/agentcoord-fs/src/ipc/clock.rs", "SystemTime::now()")]
            ),
            0
        );
    }

    #[test]
    fn state_files_are_opened_in_one_place() {
        holds(opening);
        let text = "let file = File::open(path)?;\n";
        assert_eq!(finds(opening, &[("crates/agentcoord-fs/src/change_feed.rs", text)]), 1);
        let own_type = "let mode = ModeFile::open(path)?;\n";
        assert_eq!(
            finds(opening, &[("crates/agentcoord-fs/src/change_feed.rs", own_type)]),
            0
        );
        assert_eq!(
            finds(opening, &[(OPENER, text), ("crates/agentcoord-cli/src/input.rs", text)]),
            0
        );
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

    #[test]
    fn each_program_prints_from_only_one_module() {
        holds(printing);
        assert_eq!(finds(printing, &[(LOCK, "println!(\"here\");\n")]), 1);
        assert_eq!(
            finds(
                printing,
                &[("crates/agentcoord-cli/src/output/table.rs", "println!(\"here\");\n")]
            ),
            0
        );
    }
}
