//! `locks run @machine/NAME`: runs a command when it is its turn.

use std::time::Duration;

use agentcoord::core::ids::Token;
use agentcoord::process::of;
use agentcoord::settings::Settings;
use agentcoord_caller::shell_principal;
use agentcoord_land::SLOT_TOKENS;
use tokio::process::Command;

use super::enclosing::{enclosing_slot, enclosing_tokens};
use super::keeper::{Answer, Keeper};
use super::lending::borrow;
use super::machine::number;
use super::standing::{self, listed};
use super::watched::Watched;
use crate::context::{Context, SLOTS};
use crate::error::CliError;
use crate::exit::Exit;
use crate::process::{self, Signals};

/// Variable with the number of the slot, for ports and databases.
const SLOT: &str = "AGENTCOORD_SLOT";
/// A wait without a limit, in practice.
const FOREVER: Duration = Duration::from_secs(365 * 24 * 3_600);

/// Runs the command. Below a command that has a slot, it uses the same one. Where no turn can be taken, it runs at once.
///
/// # Errors
/// `LOCK_HELD` with this exit code when no slot was free in time; the command is not started then.
pub(crate) async fn run(
    context: &Context,
    name: &str,
    words: &[String],
    intent: Option<String>,
    wait: Option<Duration>,
    conflict_exit_code: u8,
) -> Result<Exit, CliError> {
    let settings = context.settings();
    let mut signals = Signals::of_forwarding()?;
    let mut command = process::command(words);
    command.current_dir(&settings.cwd);
    let known = if number(settings, name) == 0 {
        Some(0)
    } else {
        enclosing_slot(settings, name).await
    };
    if let Some(slot) = known {
        if slot > 0 {
            command.env(SLOT, slot.to_string());
        }
        return Ok(process::supervise(command, &mut signals, std::future::pending()).await);
    }
    let who = settings
        .agent()
        .map_or_else(|| shell_principal(context.environment()), str::to_owned);
    let who = who.split_once(':').map_or(who.as_str(), |(_, name)| name);
    let intent = format!("{who} runs {}", intent.unwrap_or_else(|| words.join(" ")));
    let intent: String = intent.chars().take(200).collect();
    let keeper = Keeper::start(settings, name, &intent, wait.unwrap_or(FOREVER))?;
    let told = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        for standing in standing::of(settings)
            .await
            .into_iter()
            .filter(|standing| standing.name == name)
        {
            let ahead = standing.waiting.saturating_sub(1);
            context.note(&format!(
                "waiting for {SLOTS}{name}: {}; {ahead} ahead of you",
                listed(&standing.running)
            ));
        }
        std::future::pending::<std::convert::Infallible>().await
    };
    let answered = tokio::select! {
        answered = keeper.answered() => answered,
        (slot, token) = borrow(context, name) => {
            set_slot_variables(&mut command, settings, slot, Some(token));
            return Ok(process::supervise(command, &mut signals, std::future::pending()).await);
        }
        never = told => match never {},
        // The keeper gives up when this process ends.
        exit = signals.next() => return Err(CliError::new(exit, "INTERRUPTED", "interrupted")),
    };
    let (keeper, answer) = match answered {
        Ok(answered) => answered,
        // Such as in the sandbox of a coding agent, which may write only to the repository.
        Err(error) => {
            context.note(&format!("the command runs at once, without a turn: {}", error.message));
            return Ok(process::supervise(command, &mut signals, std::future::pending()).await);
        }
    };
    let (slot, token) = match answer {
        Answer::Slot { slot, token, .. } => (slot, token),
        Answer::Busy { running, .. } => {
            let message = format!("no slot of {SLOTS}{name} was free in time: {}", listed(&running));
            return Err(CliError::new(Exit::Code(conflict_exit_code), "LOCK_HELD", message).retryable());
        }
    };
    set_slot_variables(&mut command, settings, slot, token);
    let began = |pid| {
        // Without the keeper, the command has no slot, and runs all the same.
        if let Some(process) = of(pid) {
            drop(keeper.watch(&Watched::Process(process)));
        }
    };
    Ok(process::supervise_telling(command, &mut signals, std::future::pending(), began).await)
}

fn set_slot_variables(command: &mut Command, settings: &Settings, slot: usize, token: Option<Token>) {
    let tokens: Vec<String> = enclosing_tokens(settings)
        .iter()
        .chain(&token)
        .map(ToString::to_string)
        .collect();
    command.env(SLOT, slot.to_string()).env(SLOT_TOKENS, tokens.join(","));
}
