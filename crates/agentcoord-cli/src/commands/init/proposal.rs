//! Lets a person edit and try the commands that `init` proposes, before anything is written.

use std::process::{Command, Stdio};

use agentcoord::settings::Settings;
use agentcoord::settings::keys::{CHECK, SETUP};
use agentcoord_check::{Detected, Setup};
use agentcoord_hooks::install::find_configured;
use agentcoord_util::escape::escape_line;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use anyhow::Context as _;

use crate::terminal::{self, input};

/// The answer that stands for no command at all.
const NONE: &str = "-";

/// Repeats the commands right above the question, because the list of files can be long.
pub(super) fn describe_proposal(settings: &Settings, proposal: &Detected) -> String {
    let Some(check) = &proposal.check else {
        return "\nNo test command was found, and `team`, `land` and `try` need one.\n".to_owned();
    };
    let proposed = proposal.setup.as_ref().map(|setup| setup.command.as_str());
    let setup = find_configured(settings, SETUP).or(proposed).unwrap_or("none");
    format!("\nsetup: {}\ncheck: {}\n", escape_line(setup), escape_line(check))
}

/// Lists the answers to the question whether to make the changes.
pub(super) fn describe_choices(proposal: &Detected) -> &'static str {
    match proposal.check {
        Some(_) => "\n  y: yes\n  t: try the check first\n  e: edit the check and the setup\n  n: no\n[y/t/e/N]",
        None => "\n  y: yes, without a check\n  e: enter the command that runs your tests\n  n: no\n[y/e/N]",
    }
}

/// Asks for each command that isn't in the settings yet.
pub(super) fn edit(context: &Context, proposal: &mut Detected) -> Result<(), CliError> {
    terminal::say(&format!("Press Enter to keep a command, or type {NONE} for none.\n"));

    proposal.check = ask_for_command(context, "Run the tests with", proposal.check.as_deref())?;
    if proposal.check.is_none() || find_configured(context.settings(), SETUP).is_some() {
        return Ok(());
    }

    let proposed = proposal.setup.as_ref().map(|setup| setup.command.as_str());
    let chosen = ask_for_command(context, "Install the dependencies with", proposed)?;
    if chosen.as_deref() != proposed {
        // Nobody knows which files another command reads.
        proposal.setup = chosen.map(|command| Setup {
            command,
            inputs: Vec::new(),
        });
    }
    Ok(())
}

fn ask_for_command(context: &Context, purpose: &str, current: Option<&str>) -> Result<Option<String>, CliError> {
    let question = format!("{purpose} [{}]:", escape_line(current.unwrap_or(NONE)));

    Ok(match input::ask_for_text(context, &question)?.as_deref() {
        None | Some("") => current.map(str::to_owned),
        Some(NONE) => None,
        Some(typed) => Some(typed.to_owned()),
    })
}

/// Runs the commands on the last commit, and shows the result.
///
/// That takes another process, because a check catches Ctrl-C permanently, and the next question couldn't be interrupted.
pub(super) fn try_out(context: &Context, proposal: &Detected) -> Result<(), CliError> {
    let settings = context.settings();
    let program = std::env::current_exe().context("could not find the agentcoord executable")?;
    let mut command = Command::new(program);
    command
        .args(["try", "--head", "--output", "table"])
        .current_dir(&settings.cwd)
        // As in a landing, a test runner mustn't start to watch files. Our own stdout is for the result of `init`.
        .stdin(Stdio::null())
        .stdout(terminal::share_stderr());

    command.envs(CHECK.variable().zip(proposal.check.as_ref()));
    if find_configured(settings, SETUP).is_none() {
        command.envs(
            SETUP
                .variable()
                .zip(proposal.setup.as_ref().map(|setup| &setup.command)),
        );
    }

    // It reports the result itself, and the person decides what follows.
    command.status().context("could not run `agentcoord try --head`")?;
    terminal::write_stderr("\n");
    Ok(())
}
