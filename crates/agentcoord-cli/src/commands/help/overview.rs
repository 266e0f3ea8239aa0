//! The top-level help: the commands grouped by purpose, where to start, and examples.

use std::fmt::Write;

use clap::{Arg, Command};

/// Every visible command is in exactly one group.
const GROUPS: [(&str, &[&str]); 6] = [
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
            "locks",
            "tasks",
            "board",
            "approvals",
            "audit",
            "agents",
            "me",
            "run",
        ],
    ),
    ("Test, commit and merge", &["try", "commit", "switch", "land", "queue"]),
    ("Manage the workspace", &["config", "trust", "store", "export"]),
    ("Other commands", &["mcp", "hook", "completions", "help", "version"]),
];

const GETTING_STARTED: &str = "New here? Run `agentcoord demo`, then `agentcoord init` in your repository.";

const EXIT_CODES: &str = "\
Exit codes:
  0 success, 1 failure, 2 usage, 3 not found, 4 locked by another agent,
  5 refused, 6 still waiting, 7 backend unavailable, 8 check failed,
  9 lock or claim lost, 10 outcome unknown, 11 expired or cancelled, 12 conflict";

const EXAMPLES: &str = r#"Examples:
  agentcoord init
  agentcoord tasks add "Add rate limiting" --priority 5
  agentcoord --as amber tasks claim
  agentcoord --as amber locks acquire src/api.py -m "rate limiting"
  agentcoord status
  agentcoord help agents >> AGENTS.md"#;

/// Replaces clap's flat list of commands. `-h` shows `pointer` in place of the global options.
pub(super) fn set_overview(root: Command, pointer: &str) -> Command {
    let commands = list_commands(&root);
    let options = list_global_options(&root);

    root.help_template("{about}\n\n{usage-heading} {usage}{after-help}")
        .after_help(format!("{GETTING_STARTED}\n\n{commands}{pointer}\n\n{EXAMPLES}"))
        .after_long_help(format!(
            "{GETTING_STARTED}\n\n{commands}Global options:\n{options}\n{EXIT_CODES}\n\n{EXAMPLES}"
        ))
}

fn list_commands(root: &Command) -> String {
    let width = GROUPS
        .iter()
        .flat_map(|(_, names)| *names)
        .map(|name| name.len())
        .max()
        .unwrap_or_default();

    let mut text = String::new();
    for (title, names) in GROUPS {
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
