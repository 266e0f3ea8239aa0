//! Has the project's reviewer look at a submission before it's checked.
//!
//! A review takes neither the queue's lock nor a build slot, so any number of them run at once.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use agentcoord::CoordinationClient;
use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::ids::IdPrefix;
use agentcoord::settings::keys::LAND_REVIEW_TIMEOUT;
use agentcoord_caller::session_variables;
use agentcoord_check::find_shell;
use agentcoord_git::{CommitId, Git};
use agentcoord_system::signals::Signal;
use agentcoord_system::supervisor::Supervisor;
use agentcoord_util::digest::short_digest;
use tokio::process::Command;

use crate::batch::Environment;
use crate::context::TeamRunner;
use crate::error::{LandError, Result};
use crate::submission::{Event, FailedCheck, LandingFailure, ReviewFailure, Submission};

/// With this exit code, from `sysexits.h`, a reviewer says that it can't decide at the moment.
const TRY_AGAIN: i32 = 75;
/// The shell uses the exit codes from here on for commands that it can't start, and for signals.
const FIRST_SHELL_CODE: i32 = 126;
const STOP_GRACE: Duration = Duration::from_secs(3);
/// The OS limits a variable to 128 KiB.
const MAX_TASK_CHARS: usize = 20_000;

/// How a reviewer's command has ended.
enum Ending {
    Approved,
    /// `why` is for people, such as `exit code 1`.
    NotApproved {
        failure: ReviewFailure,
        why: String,
    },
}

impl Ending {
    fn without_verdict(why: String) -> Self {
        let failure = ReviewFailure::NoVerdict;
        Self::NotApproved { failure, why }
    }

    fn from_status(status: ExitStatus) -> Self {
        match status.code() {
            Some(0) => Self::Approved,
            Some(code) if code < FIRST_SHELL_CODE && code != TRY_AGAIN => Self::NotApproved {
                failure: ReviewFailure::Rejected,
                why: format!("exit code {code}"),
            },
            _ => Self::without_verdict(status.to_string()),
        }
    }
}

/// Returns the event that ends the submission, or `None` once it's approved.
pub(super) async fn review(environment: Environment<'_>, own: &Submission) -> Result<Option<Event>> {
    let git = &environment.context.checkout.git;
    let queue = environment.context.queue;
    let command = own.review.clone().unwrap_or_default();
    let onto = own.target.state(git)?.base;
    let start = own.start.as_ref().unwrap_or(&onto);

    let diff = read_diff(git, start, &own.tip)?;
    let key = identify_change(own, &command, &diff);

    let is_already_approved = queue.read()?.has_passed(&key);
    if !is_already_approved {
        queue.update_one(&own.id, |stored| {
            stored.obstacle = Some("it's being reviewed".to_owned());
        })?;
        let log = queue.dir_of(&own.id).join("review.log");
        let started = Instant::now();

        let mut reviewer = build_command(environment, own, &command, start).await?;
        redirect_streams(&mut reviewer, &diff, &log).map_err(LandError::io("create", &log))?;
        if let Ending::NotApproved { failure, why } = obtain_verdict(environment, reviewer).await? {
            let failed = FailedCheck {
                seconds: started.elapsed().as_secs(),
                review: Some(failure),
                is_target_broken: false,
                involves_setup: false,
                commit: None,
                notes: Vec::new(),
                command,
                why,
                log,
                onto,
                key,
            };
            return Ok(Some(Event::Fail(LandingFailure::CheckFailed(failed))));
        }
        queue.update(|contents| contents.record_pass(key))?;
    }

    queue.update_one(&own.id, |stored| {
        stored.review = None;
        stored.obstacle = None;
        stored.is_approved = true;
    })?;
    Ok(None)
}

fn read_diff(git: &Git, start: &CommitId, tip: &CommitId) -> Result<Vec<u8>> {
    let options = [
        "--no-color",
        "--no-ext-diff",
        "--no-textconv",
        "--full-index",
        "--unified=5",
    ];
    Ok(git.command(["diff"]).args(options).args([start, tip]).arg("--").run()?)
}

/// Runs the reviewer, and then closes its approval requests, even if the run was interrupted.
async fn obtain_verdict(environment: Environment<'_>, reviewer: Command) -> Result<Ending> {
    let ending = run_reviewer(environment, reviewer).await;
    let unanswered = close_requests(environment.client).await?;

    Ok(match (ending?, unanswered) {
        // A reviewer that has asked a person in vain hasn't rejected the branch, whatever its exit code says.
        (Ending::NotApproved { .. }, Some(why)) => Ending::without_verdict(why.to_owned()),
        (ending, _) => ending,
    })
}

/// Takes the reviewer's open approval requests out of the inbox, since nobody is waiting for them any more. If its last
/// request got no answer, this returns why.
async fn close_requests(client: &CoordinationClient) -> Result<Option<&'static str>> {
    let mut requests = client.store().await?.approvals().list(None).await?;
    requests.retain(|request| request.session.as_ref() == Some(client.session_id()));

    for request in requests.iter().filter(|one| one.status == ApprovalStatus::Pending) {
        match client.approval(&request.key).cancel().await {
            // It has been decided or has expired in this moment.
            Ok(()) | Err(agentcoord::Error::WrongState { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(requests.last().and_then(|request| match request.status {
        ApprovalStatus::Approved | ApprovalStatus::Rejected => None,
        ApprovalStatus::Cancelled => Some("the request was cancelled"),
        ApprovalStatus::Pending | ApprovalStatus::Expired => Some("nobody answered the request in time"),
    }))
}

/// Identifies what a reviewer is asked to approve. That survives a clean rebase that leaves the surrounding lines
/// alone, but not the resolution of a conflict.
fn identify_change(own: &Submission, command: &str, diff: &[u8]) -> String {
    let lines: Vec<&[u8]> = diff.split(|byte| *byte == b'\n').collect();
    // Line numbers (`@@`) and hashes (`index`) change in a rebase, so they're left out. A diff with a binary file is
    // kept whole, because only the hashes tell one version of that file from another.
    let has_binary_file = lines.iter().any(|line| line.starts_with(b"Binary files "));
    let is_content = |line: &&[u8]| has_binary_file || !(line.starts_with(b"@@") || line.starts_with(b"index "));

    let subject = format!("{command} {:?} {}", own.options.task, own.conflicts);
    short_digest(
        [subject.as_bytes()]
            .into_iter()
            .chain(lines.into_iter().filter(is_content)),
    )
}

/// The reviewer runs in the main checkout, where the branch can't have changed it.
async fn build_command(
    environment: Environment<'_>,
    own: &Submission,
    script: &str,
    start: &CommitId,
) -> Result<Command> {
    let Environment { context, client, .. } = environment;
    let mut task = String::new();
    if let Some(key) = &own.options.task {
        let store = context.invocation.store().await?;
        let detail = store.tasks().show(&IdPrefix::parse("task", key)?).await?;
        let text = format!(
            "{}\n\n{}",
            detail.task.title,
            detail.description.as_deref().unwrap_or_default()
        );
        task.extend(
            text.trim()
                .chars()
                .filter(|letter| *letter != '\0')
                .take(MAX_TASK_CHARS),
        );
    }

    let mut command = context
        .checkout
        .git
        .program(find_shell(context.settings().environment()));
    command
        .args(["-c", script])
        .envs(context.team.into_iter().flat_map(TeamRunner::variables))
        .envs(session_variables(context.settings(), client))
        .env("AGENTCOORD_REVIEW_TASK", task)
        .env("AGENTCOORD_REVIEW_BRANCH", &own.branch)
        .env("AGENTCOORD_REVIEW_RANGE", format!("{start}..{}", own.tip));
    Ok(command.into())
}

/// Gives the reviewer the diff as its input, from a file next to the log, and sends all of its output to the log.
fn redirect_streams(reviewer: &mut Command, diff: &[u8], log: &Path) -> io::Result<()> {
    let path = log.with_extension("diff");
    let mut input = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(path)?;
    input.write_all(diff)?;
    input.rewind()?;

    let output = File::create(log)?;
    reviewer.stdin(input).stdout(output.try_clone()?).stderr(output);
    Ok(())
}

/// Runs the reviewer until it exits, runs out of time, or the submission is withdrawn.
async fn run_reviewer(environment: Environment<'_>, reviewer: Command) -> Result<Ending> {
    let mut supervised = match Supervisor::for_commands(1).spawn(reviewer) {
        Ok(supervised) => supervised,
        Err(error) => return Ok(Ending::without_verdict(error.to_string())),
    };

    let limit = environment.context.settings().duration(LAND_REVIEW_TIMEOUT);
    let ended = tokio::select! {
        ended = tokio::time::timeout(limit, supervised.child.wait()) => Some(ended),
        () = environment.wait_for_withdrawal() => None,
    };
    // The verdict is in by now, however its remaining processes exit.
    drop(supervised.stop(Signal::TERM, tokio::time::sleep(STOP_GRACE)).await);

    let Some(ended) = ended else {
        return Err(LandError::Cancelled);
    };
    Ok(match ended {
        Ok(Ok(status)) => Ending::from_status(status),
        Ok(Err(error)) => Ending::without_verdict(error.to_string()),
        Err(_timed_out) => Ending::without_verdict(format!("did not finish within {limit:?}")),
    })
}
