//! Runs the project's check on the tree that a commit would have.
//!
//! In a shared checkout, other agents' unfinished work makes tests fail. So the check runs in a scratch worktree that
//! has only HEAD and one agent's files.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use agentcoord::cache_file;
use agentcoord::settings::keys::LAND_TIMEOUT;
use agentcoord_build_queue::{BuildQueue, Slot};
use agentcoord_git::{Checkout, Interrupt, TreeId};
use agentcoord_land::{CheckOutput, CheckRunner, Contents, Failure, PreparedWorktree, Purpose, Recipe, Step, Verdict};

use super::branch::commit_branch;
use crate::commands::checks::{last_lines, require_recipe, scratch_settings, shell};
use crate::commands::locks::run::{self, Held};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;
use crate::process::Signals;

/// The agents of one checkout check one at a time, because tests that run together disturb each other.
const LOCK: &str = "@check";
const MAX_PASSES: usize = 100;

pub(crate) enum Checked {
    Passed(TreeId),
    /// The check's exit code. Its output has been shown.
    Failed(Exit),
}

/// Checks a tree, unless it has already passed. `find_tree` is asked again after the wait, since files can change.
///
/// # Errors
/// As [`require_recipe`], and if the scratch worktree can't be prepared.
pub(crate) async fn check_tree(
    context: &Context,
    checkout: &Checkout,
    find_tree: impl Fn() -> agentcoord_git::Result<TreeId>,
) -> Result<Checked, CliError> {
    let recipe = require_recipe(context.settings(), checkout, None)?;
    commit_branch(checkout)?;
    let tree = find_tree()?;
    if has_passed(checkout, &tree, &recipe) {
        return Ok(Checked::Passed(tree));
    }

    // The slot comes before the lock, because an agent that's already in a slot may be waiting for the lock.
    let mut signals = Signals::of_ending()?;
    let queue = BuildQueue::new(context.settings());
    let machine = queue.open_build_slots(queue.enclosing_tokens()).await;
    let intent = format!(
        "the check of {}",
        context.invocation().agent_name().unwrap_or("a commit")
    );
    let slot = match &machine {
        None => Slot::default(),
        Some(machine) => tokio::select! {
            slot = machine.acquire(&intent, Vec::new) => slot,
            never = announce_wait(context) => match never {},
            exit = signals.next() => return Err(CliError::new(exit, "INTERRUPTED", "interrupted")),
        },
    };

    let request = run::Args::of(LOCK, "check").because("runs the check".to_owned());
    let checked = run::holding(context, request, async |held| {
        let tree = find_tree()?;
        if has_passed(checkout, &tree, &recipe) {
            return Ok(Checked::Passed(tree));
        }
        run_check(context, held, checkout, tree, &recipe, &slot).await
    });
    let checked = checked.await;

    slot.release().await;
    if let Some(machine) = machine {
        machine.close().await;
    }
    checked
}

async fn announce_wait(context: &Context) -> Infallible {
    tokio::time::sleep(Duration::from_secs(1)).await;
    context.note("waiting for a build slot; `agentcoord status` shows what's running");
    std::future::pending().await
}

async fn run_check(
    context: &Context,
    held: &mut Held<'_>,
    checkout: &Checkout,
    tree: TreeId,
    recipe: &Recipe,
    slot: &Slot,
) -> Result<Checked, CliError> {
    let settings = context.settings();
    let time_limit = settings.duration(LAND_TIMEOUT);
    // HEAD is detached there, so that a check that runs `git commit` or `git reset` can't move the branch.
    let head = checkout.git.resolve(&commit_branch(checkout)?)?;
    let contents = Contents {
        head: head.as_str(),
        tree: &tree,
        setup: recipe.setup.as_deref(),
    };
    let interrupt = Interrupt::after(time_limit);
    let mut worktree = PreparedWorktree::new(
        checkout,
        &Purpose::Try,
        contents,
        &scratch_settings(settings),
        &interrupt,
    )?;

    let log = checkout.private_dir("")?.join("check.log");
    let is_shown = output::is_watched();
    let output = if is_shown {
        CheckOutput::Terminal
    } else {
        CheckOutput::Log(&log)
    };
    let variables = held.variables().into_iter().chain([slot.variable()]).collect();
    let runner = CheckRunner {
        shell: &shell(),
        time_limit,
        output,
        variables,
    };

    let mut interruption = Exit::Failed;
    let verdict = runner
        .run(&mut worktree, recipe, async { interruption = held.interrupted().await })
        .await?;
    let Verdict::Failed(step, failure) = verdict else {
        if verdict == Verdict::Stopped {
            // The worktree isn't released, because the check's processes may still be writing there.
            return Ok(Checked::Failed(interruption));
        }
        for note in worktree.notes() {
            context.note(&note);
        }
        worktree.release();
        record_pass(checkout, &tree, recipe);
        return Ok(Checked::Passed(tree));
    };

    if !is_shown {
        output::complain(&format!(
            "{}\nall output: {}\n",
            last_lines(&log).join("\n"),
            log.display()
        ));
    }
    if step == Step::Setup {
        context.note(&format!(
            "the setup command failed ({failure}), so the check didn't run"
        ));
    }
    for note in worktree.notes().iter().chain(&worktree.describe_skipped()) {
        context.note(note);
    }

    let byte = |number: i32| u8::try_from(number).unwrap_or(1);
    Ok(Checked::Failed(match failure {
        Failure::ExitCode(code) => {
            worktree.release();
            Exit::Code(byte(code))
        }
        Failure::Signal(signal) => Exit::Signal(byte(signal)),
        Failure::TimedOut(_) => {
            context.note(&format!("the check {failure}, which is the setting `{LAND_TIMEOUT}`"));
            Exit::CheckFailed
        }
    }))
}

/// The passes of `try` are only a cache, and `land` never reads them.
fn has_passed(checkout: &Checkout, tree: &TreeId, recipe: &Recipe) -> bool {
    cache_file::read::<Vec<String>>(&passes_file(checkout)).contains(&pass_key(tree, recipe))
}

fn record_pass(checkout: &Checkout, tree: &TreeId, recipe: &Recipe) {
    cache_file::update(&passes_file(checkout), |passes: &mut Vec<String>| {
        passes.push(pass_key(tree, recipe));
        passes.drain(..passes.len().saturating_sub(MAX_PASSES));
    });
}

fn passes_file(checkout: &Checkout) -> PathBuf {
    checkout.common_dir.join("agentcoord/passed")
}

fn pass_key(tree: &TreeId, Recipe { check, setup }: &Recipe) -> String {
    match setup {
        Some(setup) => format!("{tree} {check}\0{setup}"),
        None => format!("{tree} {check}"),
    }
}
