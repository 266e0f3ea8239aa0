//! `land`: brings finished branches onto main, one after another. Main never points to a state that has not passed the check.
//!
//! A process of its own lands the branch ([`worker`]). This command starts it, follows it, and says what has become of it. No file
//! of a checkout changes while the branch waits and is checked.

mod conflict;
mod follow;
mod pull_request;
pub(crate) mod queue;
mod ready;
mod state;
mod target;
mod turn;
mod view;
pub(crate) mod worker;

use std::time::Duration;

use agentcoord::notes;

use self::follow::{follow, start};
use self::ready::Ready;
use self::state::{State, outcome_of};
use self::target::Target;
pub(crate) use self::view::View;
use self::view::{Place, Told};
use self::worker::Outcome;
use super::commit::check;
use super::tasks::{next, show};
use crate::caller::identity::{Unknown, caller};
use crate::clock::duration;
use crate::context::Context;
use crate::error::CliError;
use crate::process::checkout::Checkout;

/// Time until the answer in a coding agent's shell, unless the caller says otherwise. Such shells end long commands.
const SHELL: Duration = Duration::from_secs(50);

/// What to land, and how long to wait for it.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Run it in the worktree of the branch, and again after a conflict or a failed check. The check is the setting \
                  `check`. It runs on exactly the state that the main branch gets. Exit codes: 0 landed, 5 refused, 6 still under \
                  way, 8 the check failed, 12 conflict."
)]
pub(crate) struct Args {
    /// As one commit
    #[arg(long)]
    squash: bool,
    /// Through a pull request, with the program `gh`, where the server refuses a push to the main branch
    #[arg(long)]
    pr: bool,
    /// Answer after this time; the landing goes on [default: 50s in an agent's shell, else no limit]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
    /// Also complete this task [default: the only one that you have claimed]
    #[arg(long, value_name = "ID")]
    task: Option<String>,
    /// Then claim the next task, and show it
    #[arg(long)]
    next: bool,
    /// End the landing of this worktree's branch
    #[arg(long, conflicts_with_all = ["squash", "pr", "wait", "task", "next"])]
    cancel: bool,
}

/// Lands the branch of this worktree.
///
/// # Errors
/// `REFUSED` when there is no finished branch here; `NOT_FOUND` without a check.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let checkout = Checkout::around(&context.settings().cwd)?;
    let target = Target::find(context, &checkout, args.pr)?;
    if args.cancel {
        return follow::cancel(context, &checkout, &target).await;
    }
    let mut words: Vec<&str> = args.task.iter().flat_map(|task| ["--task", task]).collect();
    words.extend(args.pr.then_some("--pr"));
    // A landing that runs, or has ended unread, is followed instead. So an agent can repeat the same command.
    if !notes::is_open(&outcome_of(&checkout)) && !follow::is_unread(&checkout) {
        // Without a check, the answer must come before the process starts.
        check::configured(context, &checkout)?;
        let entry = match ready::prepare(&checkout, &target, args.squash)? {
            Ready::Entry(entry) => entry,
            Ready::Told(branch, told) => return Ok(View::of(&branch, &target, told)),
        };
        start(context, &checkout, entry, &words).await?;
    }
    let wait = args.wait.or_else(|| context.settings().is_agent().then_some(SHELL));
    let branch = State::change(&checkout, |state| state.here(&checkout).map(|entry| entry.branch.clone()));
    let branch = branch.or_else(|| checkout.git.line(&["symbolic-ref", "--short", "HEAD"]).ok()).unwrap_or_default();
    let told = match follow(context, &checkout, &target, &branch, wait).await? {
        None => Told::UnderWay(queue::place(context, &checkout, &target, &branch).await?),
        Some(Outcome::Landed { commit, commits, seconds, task, kept, notes }) => {
            for note in &notes {
                context.note(note);
            }
            let done = match task {
                Some(key) => Some(show::brief(context, &key).await?),
                None => None,
            };
            let next = if args.next {
                let caller = caller(context, Unknown::Register).await?;
                Some(next::after(context, &caller).await?)
            } else {
                None
            };
            Told::Landed { commit, commits, seconds, kept, done, next }
        }
        Some(Outcome::Nothing) => Told::Nothing,
        Some(Outcome::Conflict) => match ready::prepare(&checkout, &target, args.squash)? {
            Ready::Told(_, told) => told,
            // The target has moved again, and the conflict is gone.
            Ready::Entry(entry) => {
                start(context, &checkout, entry, &words).await?;
                Told::UnderWay(Place::default())
            }
        },
        Some(Outcome::Failed { why, log, onto }) => Told::failed(why, log, &onto),
        Some(Outcome::Cancelled) => Told::Cancelled,
        Some(Outcome::Error { exit, message }) => {
            return Err(CliError::new(crate::exit::Exit::Code(exit), "LANDING", message));
        }
    };
    Ok(View::of(&branch, &target, told))
}
