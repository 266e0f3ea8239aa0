//! `team`: the command-line interface to `agentcoord-team`. It reads the plan, asks for consent, and shows the run.

mod args;
mod consent;
mod events;
mod first_check;
mod plan;
mod proposal;
mod view;

use std::pin::pin;
use std::time::Duration;

use agentcoord_land::{LandContext, LandError};
use agentcoord_plan::Preview;
use agentcoord_system::signals::Signal;
use agentcoord_team::{Listener, Options, Outlook, RunState, StartedRun, Team, TeamError};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::landings::Repository;
use agentcoord_views::operations::runs::{REPORT_FILE, refresh_report, save_report};
use agentcoord_views::output::{Format, Render};
use anyhow::Context as _;
use tokio::sync::{mpsc, oneshot};

use self::args::{SplitChoice, list_arguments_to_continue};
use self::consent::{Consent, print};
use self::events::Printer;
use self::plan::{import_tasks, preview_import, read_plan, read_plan_excerpt, read_work};
use self::proposal::{Proposal, describe_earlier_work, describe_split};
use self::view::{Ended, View};
use crate::commands::Dispatch;
use crate::operations::checks::missing_check_error;
use crate::process::Signals;
use crate::terminal;
use crate::terminal::create_page;

pub(crate) use self::args::Args;

/// How often the live rows look for their agents' latest actions.
const ACTION_INTERVAL: Duration = Duration::from_millis(250);

/// Runs the plan.
///
/// # Errors
/// If anything is wrong that can be found out before an agent starts on a task.
pub(crate) async fn run(context: &Context, args: Args, dispatch: Dispatch) -> Result<View, CliError> {
    let repository = Repository::open(context)?;
    let land = repository.land_context(context);
    let options = build_options(context, &args, land)?;

    let work = read_work(context, &args, &options.agents).await?;
    let mut team = Team::new(land, options, work).map_err(|error| match error {
        TeamError::Land(LandError::NoCheck) => missing_check_error(land.checkout),
        error => error.into(),
    })?;
    let import = preview_import(context, &args, &team).await?;

    let mut printer = Printer::new(context);
    if args.dry_run {
        let outlook = look_ahead_for_dry_run(&args, land, &mut team, &mut printer).await?;
        return Ok(View::Preview(Box::new(Proposal::new(&team, land, outlook, import))));
    }

    let consent = Consent {
        context,
        land,
        is_accepted: args.yes,
    };
    let outlook = consent.look_ahead(&mut team).await?;
    let started = if outlook.is_over {
        reopen_ended_run(consent, &args, team, &mut printer).await?
    } else {
        start_run(consent, &args, team, outlook, import, &mut printer).await?
    };
    follow_and_serve(context, land, &args, started, dispatch).await
}

fn build_options(context: &Context, args: &Args, land: LandContext<'_>) -> Result<Options, CliError> {
    let plan = args.plan.as_deref();
    let is_interactive = terminal::stderr_is_terminal() && !context.options().no_input;

    Ok(Options {
        arguments: list_arguments_to_continue(),
        agents: args.list_agents(context, &land.checkout.git)?,
        plan: plan.map(|file| context.plan_path(file)),
        plan_text: plan.map(|file| read_plan_excerpt(context, file)).unwrap_or_default(),
        onto: args.onto.clone(),
        allows_commands: args.allow_commands,
        limits: args.limits(),
        waits_for_answers: args.serve || is_interactive,
        waits_for_feedback: stays_for_review(context, args),
        starts_over: args.fresh,
        retries: args.retry,
        repeats_missing: false,
    })
}

/// Works out what the run would do. An agent costs money, so it only splits the plan if `--split agent` asks for that.
async fn look_ahead_for_dry_run(
    args: &Args,
    land: LandContext<'_>,
    team: &mut Team,
    printer: &mut Printer<'_>,
) -> Result<Outlook, CliError> {
    if args.split == Some(SplitChoice::Agent) {
        if args.fresh {
            team.forget_split()?;
        }
        let _row = printer.announce("preparing the tasks");
        team.split(land, &mut |event| printer.print(&event)).await?;
    }
    Ok(team.look_ahead(land).await?)
}

/// Gets the person's consent, runs the first check, and prepares the tasks.
async fn start_run(
    consent: Consent<'_>,
    args: &Args,
    mut team: Team,
    outlook: Outlook,
    import: Option<Preview>,
    printer: &mut Printer<'_>,
) -> Result<StartedRun, CliError> {
    let Consent { context, land, .. } = consent;
    let proposal = Proposal::new(&team, land, outlook, import);
    consent.confirm_start(&mut team, &proposal).await?;

    let mut locked = team.lock_run()?;
    first_check::run_first_check(printer, &mut locked, land).await?;
    import_tasks(context, args, &mut locked.team).await?;

    // The person agreed before an agent had split the plan, so they also get to review the tasks.
    if !args.yes && proposal.outlook.is_provisional {
        let row = printer.announce("preparing the tasks");
        locked.team.split(land, &mut |event| printer.print(&event)).await?;
        drop(row);
        consent.confirm_split(&mut locked.team).await?;
    }

    let row = if locked.team.splits_with_agent() {
        printer.announce("preparing the tasks")
    } else {
        None
    };
    let (started, outlook) = locked.start(land, &mut |event| printer.print(&event)).await?;
    drop(row);

    // With --yes there was no review, so the person hasn't seen these lists yet.
    if args.yes && !context.options().quiet {
        if started.team().splits_with_agent() && !outlook.is_over {
            print(&describe_split(&outlook));
        }
        print(&describe_earlier_work(&outlook, false));
    }
    Ok(started)
}

/// Starts a run that has nothing left to do, so that it can be reported on. This needs neither consent nor a check.
async fn reopen_ended_run(
    consent: Consent<'_>,
    args: &Args,
    team: Team,
    printer: &mut Printer<'_>,
) -> Result<StartedRun, CliError> {
    let Consent { context, land, .. } = consent;
    let mut locked = team.lock_run()?;
    import_tasks(context, args, &mut locked.team).await?;
    let (started, outlook) = locked.start(land, &mut |event| printer.print(&event)).await?;

    // Nobody has consented to work that has only just turned up.
    if !outlook.is_over {
        return Err(TeamError::Overtaken.into());
    }
    if !context.options().quiet {
        print(&describe_earlier_work(&outlook, false));
    }
    Ok(started)
}

/// Follows the run to its end. With `--serve`, the dashboard runs alongside it, and if a person is watching, each
/// change that they request starts another round.
async fn follow_and_serve(
    context: &Context,
    land: LandContext<'_>,
    args: &Args,
    mut started: StartedRun,
    dispatch: Dispatch,
) -> Result<View, CliError> {
    let mut serve = pin!(async {
        if args.serve {
            dispatch(context, &["serve".to_owned()])?.await?;
        }
        Ok::<_, CliError>(())
    });
    loop {
        let mut ending = pin!(follow_to_end(context, args, started));
        // The server stops at the same signals as the run. Without --serve, it finishes at once, and we wait for the run.
        let (ended, listener) = tokio::select! {
            ended = &mut ending => ended?,
            stopped = &mut serve => {
                stopped?;
                return Ok(View::Ended(Box::new(ending.await?.0)));
            }
        };

        let keeps_serving = stays_for_review(context, args) && ended.signal.is_none();
        let view = View::Ended(Box::new(ended));
        if !keeps_serving {
            return Ok(view);
        }

        let mut page = create_page(context.options().colour);
        view.table(&mut page);
        page.line(match listener {
            Some(_) => "Review it in the dashboard. The team waits for your feedback.",
            None => "The dashboard has this report too.",
        });
        page.line("Press Ctrl-C to stop it.");
        terminal::print(&page.finish());

        started = tokio::select! {
            biased;
            stopped = &mut serve => return stopped.map(|()| View::Shown(view.exit())),
            next = wait_for_feedback(context, land, listener) => next,
        };
    }
}

/// Returns the next round. If there won't be one, this never resolves, and only the dashboard stays up.
async fn wait_for_feedback(context: &Context, land: LandContext<'_>, listener: Option<Listener>) -> StartedRun {
    if let Some(listener) = listener {
        let mut printer = Printer::new(context);
        match listener.wait(land, &mut |event| printer.print(&event)).await {
            Ok(started) => return started,
            Err(reason) => terminal::say(&format!("The team takes no more feedback, because {reason}.\n")),
        }
    }
    std::future::pending().await
}

fn stays_for_review(context: &Context, args: &Args) -> bool {
    let options = context.options();
    args.serve && terminal::stderr_is_terminal() && options.format == Format::Table && !options.no_input
}

/// Runs the team, and saves the report.
async fn follow_to_end(
    context: &Context,
    args: &Args,
    started: StartedRun,
) -> Result<(Ended, Option<Listener>), CliError> {
    let team = started.team();
    let logs = team.log_dir();
    let report = team.dir().join(REPORT_FILE);
    let is_split_by_agent = team.splits_with_agent();
    let digest = team.work.file().map(|file| file.digest.clone());
    let target = team.target.clone();

    let (state, listener, signal) = match follow(context, started).await {
        Ok(ended) => ended,
        Err(error) => {
            // A run that ends with an error still leaves a report, unless it never got going.
            refresh_report(context, &target).await;
            return Err(error);
        }
    };
    if !state.had_ended {
        save_report(context, &state);
    }

    let (has_boxes_to_tick, has_plan_changed) = match read_plan(context, args) {
        Ok(plan) => (
            is_split_by_agent && plan.items().iter().any(|item| plan.has_open_box(item)),
            digest.is_some_and(|digest| digest != plan.digest),
        ),
        // If the plan is gone, there's nothing to tick, and nothing has been added to it.
        Err(_) => (false, false),
    };
    let ended = Ended {
        has_boxes_to_tick,
        has_plan_changed,
        was_fresh: args.fresh,
        report: report.exists().then_some(report),
        state,
        logs,
        signal,
    };
    Ok((ended, listener))
}

/// Runs the team on threads of its own, and prints its events. Returns the signal that ended it, if one did.
async fn follow(
    context: &Context,
    started: StartedRun,
) -> Result<(RunState, Option<Listener>, Option<Exit>), CliError> {
    let mut signals = Signals::catch_termination()?;
    let mut printer = Printer::new(context);
    let (sender, mut events) = mpsc::unbounded_channel();
    let (interrupt, interrupted) = oneshot::channel::<()>();

    let running = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build();
        let runtime = runtime.context("could not start the async runtime")?;
        let interrupted = async { drop(interrupted.await) };
        Ok::<_, CliError>(agentcoord_team::run(started, runtime.handle(), sender, interrupted)?)
    });

    // The first signal drops this sender, which tells the run to stop.
    let mut interrupt = Some(interrupt);
    let mut signal = None;
    let mut clock = tokio::time::interval(ACTION_INTERVAL);
    loop {
        tokio::select! {
            _ = clock.tick() => printer.update_actions(),
            event = events.recv() => match event {
                Some(event) => printer.print(&event),
                None => break,
            },
            caught = signals.wait() => {
                let exit = Exit::from(caught);
                let is_stopping = interrupt.is_none();
                // A terminal that closes can send SIGHUP twice, once by itself and once through the shell.
                if is_stopping && caught == Signal::HUP {
                    continue;
                }
                // The agents die with this process, and the next run picks up their work.
                if is_stopping {
                    return Err(CliError::new(exit, "INTERRUPTED", "interrupted; run the same command to continue"));
                }

                drop(interrupt.take());
                terminal::say("stopping the agents and saving their work; press Ctrl-C again to exit at once\n");
                signal = Some(exit);
            }
        }
    }

    let (state, listener) = running
        .join()
        .map_err(|_| CliError::internal("the run has crashed", "run it again to continue"))??;
    Ok((state, listener, signal))
}
