//! Rules that keep logic out of the CLI, whose job is to parse arguments, call a library and render the result.

use anyhow::Result;

use super::imports::{self, Module};
use super::tree::{File, Tree, uses};

const CLI: &str = "crates/agentcoord-cli";
const FRONT_ENDS: [&str; 4] = ["cli", "dashboard", "notify", "views"];

/// Finds commands that use another command as a library. They may share their `view` and `listing` modules, and a
/// noun's verbs may share anything.
pub(super) fn independent_commands(tree: &Tree) -> Result<Vec<String>> {
    let edges = imports::by_crate(tree)?.remove(CLI).unwrap_or_default();

    let mut problems = Vec::new();
    for (from, to) in &edges {
        if let (Some(importer), Some(imported)) = (command_name(from), command_name(to))
            && importer != imported
            && !to.iter().any(|name| name == "view" || name == "listing")
        {
            problems.push(format!(
                "{} imports {}, which isn't a view",
                from.join("::"),
                to.join("::")
            ));
        }
    }
    Ok(problems)
}

fn command_name(module: &Module) -> Option<&str> {
    match module.as_slice() {
        [folder, name, ..] if folder == "commands" => Some(name),
        _ => None,
    }
}

/// Finds raw git commands, which belong behind a typed method in `agentcoord-git`.
pub(super) fn no_git_plumbing(tree: &Tree) -> Result<Vec<String>> {
    let words = ["Command::new(\"git\")", ".command([", "\"refs/"];
    Ok(cli_sources(tree).flat_map(|file| uses(file, &words)).collect())
}

/// Finds decisions that are based on an error's code, rather than on its type.
pub(super) fn no_error_codes_as_protocol(tree: &Tree) -> Result<Vec<String>> {
    let words = [
        ".code == \"",
        ".code != \"",
        "matches!(error.code",
        "match error.code",
        "match (error.code",
    ];
    Ok(cli_sources(tree).flat_map(|file| uses(file, &words)).collect())
}

fn cli_sources(tree: &Tree) -> impl Iterator<Item = &File> {
    let is_front_end = |path: &str| {
        FRONT_ENDS
            .iter()
            .any(|name| path.starts_with(&format!("crates/agentcoord-{name}/src/")))
    };
    tree.rust()
        .filter(move |file| !file.is_test() && is_front_end(&file.path))
}

#[cfg(test)]
mod tests {
    use super::super::{finds, holds};
    use super::*;

    const STATUS: &str = "crates/agentcoord-cli/src/commands/status.rs";

    #[test]
    fn commands_share_only_views() {
        holds(independent_commands);

        let count = |text| {
            let files = [
                ("crates/agentcoord-cli/src/commands/mod.rs", ""),
                (
                    "crates/agentcoord-cli/src/commands/tasks/mod.rs",
                    "pub use self::list::run;",
                ),
                ("crates/agentcoord-cli/src/commands/tasks/list.rs", ""),
                ("crates/agentcoord-cli/src/commands/tasks/view.rs", ""),
                (STATUS, text),
            ];
            finds(independent_commands, &files)
        };
        assert_eq!(count("use super::tasks::view::TaskView;"), 0);
        assert_eq!(count("use super::tasks::run;"), 1);
        assert_eq!(count("fn f() { crate::commands::tasks::list::run(); }"), 1);
    }

    #[test]
    fn cli_runs_no_raw_git_commands() {
        holds(no_git_plumbing);

        let text = "git.command([\"rev-parse\", \"HEAD\"]);\n";
        assert_eq!(finds(no_git_plumbing, &[(STATUS, text)]), 1);
        assert_eq!(
            finds(no_git_plumbing, &[("crates/agentcoord-git/src/refs.rs", text)]),
            0
        );
    }

    #[test]
    fn cli_matches_errors_by_type() {
        holds(no_error_codes_as_protocol);

        assert_eq!(
            finds(
                no_error_codes_as_protocol,
                &[(STATUS, "if error.code == \"NO_AGENT\" {}\n")]
            ),
            1
        );
    }
}
