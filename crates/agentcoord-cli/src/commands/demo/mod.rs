//! `demo`: a team of scripted agents shares files and tasks, survives a crash, and asks for an approval.
//!
//! Every line of the story reports something that the demo has just observed. At the end, it reads the files to check
//! that no edit was lost. Then `team` turns a [`plan`] into a finished branch.
//!
//! With `--serve`, it plays a different story, which is in [`live`].

pub(crate) mod agent;
mod edit;
mod live;
mod plan;
mod project;
mod sandbox;
mod team;
mod view;

use std::path::PathBuf;

use agentcoord::BackendChoice;
use agentcoord::settings::keys::REDIS_URL;
use agentcoord_system::files::real;
use agentcoord_system::quote::shell_quote;

use self::edit::STATE;
use self::plan::PlanRun;
use self::sandbox::Sandbox;
use self::team::{Team, failed};
use self::view::{Agent, Check, Scene, View};
use crate::context::Context;
use crate::error::CliError;
use crate::number;
use crate::output::{Answer, IntoAnswer};
use crate::process::search::is_installed;

/// Which demo to run, and its size.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The demo needs no server and no setup. It runs in a new temporary directory, which it keeps for you to \
     explore. With --serve, it needs git, and deletes its directory when you press Ctrl-C."
)]
pub(crate) struct Args {
    /// Use the dashboard to watch the agents prepare a release, then approve the deployment yourself
    #[arg(long, conflicts_with_all = ["agents", "tasks", "chaos", "kill_one", "repo"])]
    serve: bool,
    #[command(flatten)]
    live: live::Options,
    /// Number of agents, each in its own process
    #[arg(long, value_name = "N", default_value = "8", value_parser = number::between::<u16>(2, 64))]
    agents: u16,
    /// Number of tasks, each of which edits a file
    #[arg(long, value_name = "N", default_value = "200", value_parser = number::between::<u16>(1, 10_000))]
    tasks: u16,
    /// Has no effect, like the next two; scripts written for the first release may pass them
    #[arg(long, hide = true)]
    chaos: bool,
    /// Has no effect
    #[arg(long, hide = true)]
    kill_one: bool,
    /// Has no effect
    #[arg(long, value_name = "DIR", hide = true)]
    repo: Option<PathBuf>,
}

/// Runs the demo.
///
/// # Errors
/// If the demo can't be set up, or a step doesn't happen. A failed check is part of the output, not an error.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    if args.serve {
        Ok(live::run(context, args.live).await?.into_answer())
    } else {
        Ok(race_for_files(context, args).await?.into_answer())
    }
}

async fn race_for_files(context: &Context, args: Args) -> Result<View, CliError> {
    if args.chaos || args.kill_one || args.repo.is_some() {
        context.note(
            "--chaos, --kill-one and --repo have no effect: the demo always kills one agent, and works on its own \
             files without Redis",
        );
    }

    let scratch = tempfile::Builder::new()
        .prefix("agentcoord-demo-")
        .tempdir()
        .map_err(failed)?;
    let directory = real(scratch.path()).map_err(failed)?;
    let tasks = usize::from(args.tasks);

    let mut team = Team::assemble(&directory, args.agents, tasks).await?;
    let recovered_after_ms = team.collide_and_crash().await?;
    let (edits, seconds) = team.work(context).await?;
    team.report_and_ask().await?;
    let is_audit_valid = team.verify_audit_log().await?;

    let (counts, _) = team.planner.store().await?.now().await?;
    team.planner.close().await?;
    team.story.extend(hand_over_a_plan(context).await?);
    // Up to this point, an error deletes the directory.
    drop(scratch.keep());

    let checks = vec![
        Check {
            what: "every edit is in its file, exactly once",
            ok: edits.iter().map(|(number, _)| *number).eq(1..=tasks),
        },
        Check {
            what: "every task is completed, and no lock is left",
            ok: usize::try_from(counts.completed) == Ok(tasks) && counts.locks == 0,
        },
        Check {
            what: "the audit log verifies",
            ok: is_audit_valid,
        },
    ];
    let count_edits = |name: &String| Agent {
        edits: edits.iter().filter(|(_, by)| by == name).count(),
        name: name.clone(),
    };

    let prefix = command_prefix(context)?;
    let quoted_directory = shell_quote(&directory.display().to_string());
    let mut explore = vec![format!("cd {quoted_directory}")];
    explore.extend(["audit", "board", "tasks --status completed", "log"].map(|command| format!("{prefix} {command}")));

    Ok(View {
        agents: team.names.iter().map(count_edits).collect(),
        tasks,
        files: team.files().len(),
        seconds,
        recovered_after_ms,
        story: team.story,
        checks,
        explore,
        dashboard: cfg!(feature = "serve").then(|| format!("{prefix} -C {quoted_directory} serve")),
        directory,
    })
}

/// Runs `team` in a repository of its own, which is deleted afterward.
async fn hand_over_a_plan(context: &Context) -> Result<Vec<Scene>, CliError> {
    if let Some(program) = project::PROGRAMS.into_iter().find(|program| !is_installed(program)) {
        let text = format!("skipped, because `agentcoord team` needs {program}, which isn't on your PATH");
        return Ok(vec![Scene { step: "team", text }]);
    }

    let sandbox = Sandbox::create(context.environment())?;
    let plan = PlanRun {
        sandbox: &sandbox,
        target: "team/plan",
        is_fast: true,
    };
    let mut story = Vec::new();

    let play = async {
        project::create(&sandbox, true).await?;
        plan.play(|step, text| story.push(Scene { step, text })).await?;
        let summarize = sandbox.shell(&sandbox.repository(), "git diff --shortstat main team/plan");
        sandbox.run(summarize, 0).await
    };
    let changes = play.await;
    sandbox.remove().await?;

    let text = format!("team/plan is ready for review: {}", changes?.trim());
    story.push(Scene { step: "branch", text });
    Ok(story)
}

/// Returns the start of a command that works on the demo's workspace, when it's run in the demo's directory.
fn command_prefix(context: &Context) -> Result<String, CliError> {
    let settings = context.settings();

    // After `cargo demo`, it usually isn't installed yet.
    let program = if is_installed("agentcoord") {
        "agentcoord".to_owned()
    } else {
        shell_quote(&std::env::current_exe().map_err(failed)?.display().to_string())
    };
    let would_use_redis = settings.value(REDIS_URL).is_some() || settings.backend != BackendChoice::Auto;
    let backend = if would_use_redis { " --backend sqlite" } else { "" };

    Ok(format!("{program} --state-dir {STATE}{backend}"))
}
