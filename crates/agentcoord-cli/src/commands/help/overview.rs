//! The top-level help: the everyday commands with examples, or all commands and global options.

use std::fmt::Write;

use clap::{Arg, Command};

type Group = (&'static str, &'static [&'static str]);

/// What a person needs in the first week.
const EVERYDAY: [Group; 3] = [
    (
        "Work with coding agents",
        &["demo", "init", "team", "tell", "report", "land", "restore"],
    ),
    ("Run a service", &["worker", "tasks", "store", "notify"]),
    (
        "Supervise them",
        &[
            "status", "serve", "board", "approve", "reject", "locks", "hung", "audit", "doctor",
        ],
    ),
];

/// Every visible command is in exactly one group.
const ALL: [Group; 6] = [
    ("Get started", &["demo", "init", "doctor"]),
    (
        "Supervise agents",
        &[
            "status", "inbox", "approve", "reject", "hung", "top", "serve", "notify", "log", "report", "watch",
        ],
    ),
    (
        "Coordinate work",
        &[
            "team",
            "tell",
            "locks",
            "tasks",
            "worker",
            "board",
            "approvals",
            "audit",
            "agents",
            "me",
            "run",
        ],
    ),
    (
        "Test, commit and merge",
        &["try", "commit", "switch", "land", "queue", "restore"],
    ),
    ("Manage the workspace", &["config", "trust", "store", "export"]),
    ("Other commands", &["mcp", "hook", "completions", "help", "version"]),
];

const GETTING_STARTED: &str = "\
New here? Run `agentcoord demo`, then `agentcoord init` in your repository.
To write a service in Python, see docs/getting-started/python-tutorial.md.";

const EXIT_CODES: &str = "\
Exit codes:
  0 success, 1 failure, 2 usage, 3 not found, 4 locked by another agent,
  5 refused, 6 still waiting, 7 backend unavailable, 8 check failed,
  9 lock or claim lost, 10 outcome unknown, 11 expired or cancelled, 12 conflict";

const EXAMPLES: &str = "\
Examples:
  agentcoord team PLAN.md               have agents work through a plan
  agentcoord tasks                      list its tasks, with their IDs
  agentcoord tasks show ID --follow     watch the agent on a task
  agentcoord tell ID Use UTC            redirect it, answer it, or ask for more
  agentcoord tasks cancel ID --revert   drop a task's result
  agentcoord land team/plan             take the finished run to main
  agentcoord tasks add Hi --tag mail    queue a task for a service's workers
  agentcoord tasks retry --like ID      retry the tasks that failed the same way";

const MORE_HELP: &str = "\
Run `agentcoord help COMMAND` for details, or `agentcoord help --all` for the
other commands, the global options and the exit codes.";

const TEMPLATE: &str = "{about}\n\n{usage-heading} {usage}{after-help}";

/// Replaces clap's flat list of commands with the everyday ones.
pub(super) fn set_overview(root: Command) -> Command {
    let commands = list_commands(&root, &EVERYDAY);
    root.help_template(TEMPLATE)
        .after_help(format!("{GETTING_STARTED}\n\n{commands}{EXAMPLES}\n\n{MORE_HELP}"))
}

/// Renders `help --all`.
pub(crate) fn render_everything(root: Command) -> String {
    let commands = list_commands(&root, &ALL);
    let options = list_global_options(&root);

    let text = format!("{commands}Global options:\n{options}\n{EXIT_CODES}");
    root.help_template(TEMPLATE).after_help(text).render_help().to_string()
}

fn list_commands(root: &Command, groups: &[Group]) -> String {
    let width = groups
        .iter()
        .flat_map(|(_, names)| *names)
        .map(|name| name.len())
        .max()
        .unwrap_or_default();

    let mut text = String::new();
    for (title, names) in groups {
        // Writing to a string can't fail.
        let _infallible = writeln!(text, "{title}:");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _infallible = writeln!(text, "  {:width$}  {about}", command.get_name());
        }
        text.push('\n');
    }
    text
}

/// Uses clap's compact layout, because the long one would push the commands off the screen.
fn list_global_options(root: &Command) -> String {
    let options = root.get_arguments().filter(|arg| arg.is_global_set()).cloned();
    let options = options.map(|arg: Arg| {
        if arg.get_action().takes_values() {
            arg.hide_possible_values(true)
        } else {
            arg
        }
    });

    let mut list = Command::new("agentcoord")
        .version(env!("CARGO_PKG_VERSION"))
        .args(options);
    list = list.max_term_width(100).help_template("{options}");
    list.render_help().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everyday_commands_are_among_all_commands() {
        for name in EVERYDAY.iter().flat_map(|(_, names)| *names) {
            assert!(ALL.iter().any(|(_, names)| names.contains(name)), "{name}");
        }
    }
}
