//! `doctor`: finds out why agents do not coordinate. Hooks never fail, so nothing else shows that one does not work.

use std::process::Stdio;
use std::time::{Duration, Instant};

use agentcoord::Workspace;
use agentcoord::environment::Environment;
use agentcoord_hooks::install::{self, Consumer, Gap, Protection};
use agentcoord_hooks::integrations::{HookCall, Integration, find_agentcoord_script};
use agentcoord_system::programs::USES_POWERSHELL;
use agentcoord_system::quote::shell_quote;
use serde::Serialize;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::hook::calls::{CHECKED, Calls, UNKNOWN};
use super::store;
use crate::clock::{Stamp, ago};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Page, Render, Tone};

/// How long a problem of a hook is shown.
const RECENT: Duration = Duration::from_secs(24 * 60 * 60);

/// What to do about it.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Write what is missing in the configuration of coding agents
    #[arg(long)]
    fix: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    Good,
    Warning,
    Problem,
}

#[derive(Debug, Serialize)]
struct Check {
    about: &'static str,
    verdict: Verdict,
    message: String,
    next: Option<String>,
}

impl Check {
    fn good(about: &'static str, message: impl Into<String>) -> Self {
        Self {
            about,
            verdict: Verdict::Good,
            message: message.into(),
            next: None,
        }
    }

    fn warning(about: &'static str, message: impl Into<String>, next: Option<String>) -> Self {
        Self {
            about,
            verdict: Verdict::Warning,
            message: message.into(),
            next,
        }
    }

    fn problem(about: &'static str, message: impl Into<String>, next: Option<String>) -> Self {
        Self {
            about,
            verdict: Verdict::Problem,
            message: message.into(),
            next,
        }
    }

    fn of(gap: Gap) -> Self {
        Self::problem(gap.part.name(), gap.reason, gap.fix.map(str::to_owned))
    }

    fn failed(about: &'static str, error: CliError) -> Self {
        Self::problem(
            about,
            error.message,
            error.next.into_iter().next().map(|next| next.command),
        )
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    checks: Vec<Check>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let width = self
            .checks
            .iter()
            .map(|check| check.about.len())
            .max()
            .unwrap_or_default();
        for Check {
            about,
            verdict,
            message,
            next,
        } in &self.checks
        {
            let (word, tone) = match verdict {
                Verdict::Good => ("ok", Tone::Plain),
                Verdict::Warning => ("warning", Tone::Warn),
                Verdict::Problem => ("problem", Tone::Bad),
            };
            page.toned(tone, format!("{word:7}  {about:width$}  {message}"));
            if let Some(next) = next {
                page.toned(Tone::Faint, format!("{:7}  {:width$}  -> {next}", "", ""));
            }
        }
    }

    fn exit(&self) -> Exit {
        let has_problem = self.checks.iter().any(|check| check.verdict == Verdict::Problem);
        if has_problem { Exit::CheckFailed } else { Exit::Done }
    }
}

/// Checks the installed command, the hooks of each program that is in use here, and the store.
///
/// # Errors
/// When this is no workspace.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let settings = context.settings();
    let workspace = Workspace::discover(&settings.cwd, Some(&settings.state_dir))?;
    let mut checks = vec![installed(settings.environment()).await];
    checks.extend(
        settings
            .unknown_keys()
            .iter()
            .map(|key| Check::warning("settings", key.to_string(), None)),
    );
    checks.extend(engine(context).await);
    let programs = install::detect_coding_agents(&workspace.root, settings.environment());
    if programs.is_empty() {
        let next = Some("agentcoord init --host NAME".into());
        checks.push(Check::warning("hooks", "no coding agent was found here", next));
    } else {
        // Without `--fix`, this is a dry run, which only tells what is missing.
        let plan = install::plan_install(&workspace, &programs, &[]);
        let report = if args.fix { plan.apply(settings) } else { plan.preview() };
        for program in programs {
            match check_configuration(&report, program) {
                Some(problem) => checks.push(problem),
                None => checks.extend(hooks(context, program).await),
            }
        }
    }
    // The command was checked above.
    checks.extend(
        install::find_gaps(settings)
            .into_iter()
            .filter(|gap| gap.part != Protection::Command)
            .map(Check::of),
    );
    checks.extend(missed("hooks", Calls::of(&settings.state_dir, UNKNOWN)));
    Ok(View { checks })
}

/// Reports a problem if a coding agent's configuration files are incomplete.
fn check_configuration(report: &install::Report, integration: &'static Integration) -> Option<Check> {
    let consumer = Consumer::CodingAgent(integration);

    let skipped = report.describe_skipped_for(consumer);
    if !skipped.is_empty() {
        return Some(Check::problem(integration.title, skipped.join("; "), None));
    }

    let pending = report.pending_files(consumer);
    if !pending.is_empty() {
        let message = format!("outdated or not set up in {}", pending.join(", "));
        let next = format!("agentcoord init --host {}", integration.name);
        return Some(Check::problem(integration.title, message, Some(next)));
    }
    None
}

/// Checks that hooks find this version of the command.
async fn installed(environment: &Environment) -> Check {
    let (about, own) = ("command", env!("CARGO_PKG_VERSION"));
    // The check runs what hooks run. The PATH of this process proves nothing about what they find.
    let call = "agentcoord -o id version";
    let mut version = if USES_POWERSHELL {
        bare(call)
    } else {
        shell(&format!("{} && {call}", find_agentcoord_script()))
    };
    match version.stdin(Stdio::null()).output().await {
        Ok(output) if install::hooks_can_find_agentcoord(environment) => {
            match String::from_utf8_lossy(&output.stdout).trim() {
                found if found == own => {
                    let next = hidden()
                        .await
                        .map(|path| format!("for programs of the desktop: ln -s {path} ~/.local/bin/"));
                    Check {
                        next,
                        ..Check::good(about, format!("agentcoord {own}"))
                    }
                }
                found => Check::problem(
                    about,
                    format!("your PATH has agentcoord {found}, and this is {own}"),
                    None,
                ),
            }
        }
        _ => Check::of(Gap::missing_command()),
    }
}

/// Returns the path of the command, if programs that start from the desktop do not find it.
async fn hidden() -> Option<String> {
    let find = format!("{} && command -v agentcoord", find_agentcoord_script());
    // Programs that start from the desktop have this short path, and not that of the user's shell.
    if USES_POWERSHELL
        || shell(&find)
            .env("PATH", "/usr/bin:/bin")
            .output()
            .await
            .ok()?
            .status
            .success()
    {
        return None;
    }
    let path = shell(&find).output().await.ok()?.stdout;
    Some(shell_quote(String::from_utf8(path).ok()?.trim()))
}

fn shell(command: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]);
    shell
}

/// Returns a call as PowerShell makes it: the program is on the `PATH`, or is not found.
fn bare(call: &str) -> Command {
    crate::process::command(&call.split(' ').map(str::to_owned).collect::<Vec<_>>())
}

async fn engine(context: &Context) -> Vec<Check> {
    let view = match store::show::run(context, store::show::Args).await {
        Ok(view) => view,
        Err(error) => return vec![Check::failed("store", error)],
    };
    let serving = match view.summary() {
        (engine, None) => Check::good("store", engine),
        (engine, Some(why)) => Check::warning("store", format!("{engine}: {why}"), Some("agentcoord store".into())),
    };
    let risks = view
        .risks
        .iter()
        .map(|risk| Check::warning("store", &risk.what, Some(format!("set `{}` there", risk.fix))));
    std::iter::once(serving).chain(risks).collect()
}

/// Calls the hook of a program with an event that changes nothing.
async fn hooks(context: &Context, program: &'static Integration) -> Vec<Check> {
    let about = program.title;
    let state_dir = &context.settings().state_dir;
    // A hook exits with 0 whatever happens, so its exit code proves nothing. It leaves its time and its problem here.
    Calls::change(state_dir, CHECKED, |calls| *calls = Calls::default());
    let began = Instant::now();
    let answered = sample(context, program).await;
    let took = began.elapsed().as_millis();
    let (checked, calls) = (Calls::of(state_dir, CHECKED), Calls::of(state_dir, program.name));
    let check = if answered.is_some_and(|answer| answer.is_empty()) && checked.last > 0 && checked.problem.is_none() {
        let last = if calls.last == 0 {
            "not called yet".to_owned()
        } else {
            format!("last call {}", ago(Stamp(calls.last)))
        };
        let message = format!("the hooks work ({took} ms); {last}");
        match program.advice.filter(|_| calls.last == 0) {
            Some(advice) => Check::warning(about, message, Some(advice.to_owned())),
            None => Check::good(about, message),
        }
    } else {
        let what = checked.problem.map_or_else(
            || format!("`{}` gives no answer", program.bare_command(HookCall::Standard)),
            |found| found.what,
        );
        Check::problem(about, format!("the hooks do not work: {what}"), None)
    };
    std::iter::once(check).chain(missed(about, calls)).collect()
}

/// Returns a warning when a hook could not do its work lately.
fn missed(about: &'static str, calls: Calls) -> Option<Check> {
    let is_recent = |at: u64| u128::from(Stamp::now().0.saturating_sub(at)) < RECENT.as_millis();
    let problem = calls.problem.filter(|problem| is_recent(problem.at))?;
    let message = format!(
        "a hook could not do its work {}: {}",
        ago(Stamp(problem.at)),
        problem.what
    );
    Some(Check::warning(about, message, None))
}

/// Calls the hook of a program as the program does, and returns what it prints; none when it fails.
async fn sample(context: &Context, program: &Integration) -> Option<Vec<u8>> {
    let event = program.sample_event(&context.settings().cwd.to_string_lossy());
    let mut hook = if program.needs_sh() {
        shell(&program.sh_command(HookCall::SelfTest))
    } else {
        bare(&program.bare_command(HookCall::SelfTest))
    };
    hook.current_dir(&context.settings().cwd);
    let mut child = hook
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .ok()?;
    // Dropping it ends the event.
    child.stdin.take()?.write_all(event.to_string().as_bytes()).await.ok()?;
    let output = child.wait_with_output().await.ok()?;
    output.status.success().then_some(output.stdout)
}
