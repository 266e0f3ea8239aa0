//! The root of the command line, and its top-level commands.
//!
//! `team` and `tell` run other commands. They're given [`dispatch`] for that, so they don't have to import this table.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::titles::add_titles;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::commands::approvals::{self, approve, reject};
use crate::commands::demo::{self, agent as demo_agent};
use crate::commands::{
    Running, agents, audit, board, commands, commit, completions, config, doctor, export, help, hook, hung, inbox,
    init, land, land_worker, lock_keeper, locks, log, me, queue, report, restore, run, slot_keeper, status, store,
    switch, tasks, team, tell, trust, r#try, version, watch, worker,
};
use crate::flags::{Global, to_usage_error};

// A command that this build leaves out stays in the table, and explains how to get it.
#[cfg(not(feature = "mcp"))]
use crate::commands::absent as mcp;
#[cfg(not(feature = "notify"))]
use crate::commands::absent as notify;
#[cfg(not(feature = "top"))]
use crate::commands::absent as top;
#[cfg(not(feature = "serve"))]
use crate::commands::absent::with_landing as serve;
#[cfg(feature = "mcp")]
use crate::commands::mcp;
#[cfg(feature = "notify")]
use crate::commands::notify;
#[cfg(feature = "serve")]
use crate::commands::serve;
#[cfg(feature = "top")]
use crate::top;

/// Coordinate AI agents and people, in a code base or in a service.
#[derive(Debug, Parser)]
#[command(name = "agentcoord", version, arg_required_else_help = true, max_term_width = 100)]
#[command(disable_help_subcommand = true)]
pub(crate) struct Cli {
    /// The global options.
    #[command(flatten)]
    pub(crate) global: Global,
    /// The command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
}

commands! {
    /// The command to run.
    pub(crate) enum Command {
        /// Set up this repository for your coding agents
        Init(init),
        /// Have coding agents work through a plan until it has landed
        Team(team, dispatch),
        /// Redirect a team's task, or ask for a change to its result
        Tell(tell, dispatch),
        /// Show what needs your attention and what each agent is doing
        Status(status),
        /// List the approvals, questions and failures that need you
        Inbox(inbox),
        /// Monitor and manage the workspace in a terminal UI
        Top(top),
        /// Serve the web dashboard
        Serve(serve, land::start_landing_run),
        /// Send inbox notifications to your phone, your desktop or a webhook
        Notify(notify),
        /// Show the current agent's name, locks, tasks and messages
        Me(me),
        /// List and manage file locks
        #[command(alias = "lock")]
        Locks(locks),
        /// Commit only your own files in a shared checkout
        Commit(commit),
        /// Bring back uncommitted work that has been erased
        Restore(restore),
        /// Check your branch or a team's run, and merge it into main
        Land(land),
        /// Show the merge queue
        Queue(queue),
        /// Go to a task's branch, and set your uncommitted work aside
        Switch(switch),
        /// Land a branch in the background
        #[command(hide = true)]
        LandWorker(land_worker),
        /// Hold a build slot for another command
        #[command(hide = true)]
        #[command(name = "turn-keeper")]
        SlotKeeper(slot_keeper),
        /// Keep a command's lock after `locks run` has been killed
        #[command(hide = true)]
        LockKeeper(lock_keeper),
        /// Test your own changes in isolation
        Try(r#try),
        /// List, add, claim and complete tasks
        Tasks(tasks),
        /// Run the tasks that your Python modules define
        Worker(worker),
        /// Read and post messages
        Board(board),
        /// List and request approvals
        Approvals(approvals),
        /// Approve an agent's request (people only)
        Approve(approve),
        /// Reject an agent's request (people only)
        Reject(reject),
        /// Read, write and verify the audit log
        Audit(audit),
        /// List agents that are silent or stuck
        Hung(hung),
        /// List and manage agents
        Agents(agents),
        /// Run a command as an agent, and clean up when it exits
        Run(run),
        /// Show recent activity or a file's history
        Log(log),
        /// Show the report on a team's run, or sum up recent activity
        Report(report),
        /// Stream events as they happen
        Watch(watch),
        /// Inspect and manage the SQLite or Redis backend
        Store(store),
        /// Handle an event from a coding agent's hook
        Hook(hook),
        /// Run the MCP server
        Mcp(mcp),
        /// Check that the hooks and the backend work
        Doctor(doctor),
        /// Write STATUS.md and BOARD.md
        Export(export),
        /// Run a team of scripted agents in a scratch directory
        Demo(demo),
        /// Run one of the demo's agents
        #[command(hide = true)]
        DemoAgent(demo_agent),
        /// Show the settings and where each one comes from
        Config(config),
        /// Approve this repository's settings file (people only)
        Trust(trust),
        /// Print a shell completion script
        Completions(completions, Cli::command()),
        /// Show a command's help, the agent guide or the settings reference
        Help(help, Cli::command()),
        /// Print the version
        Version(version),
    }
}

impl Command {
    /// Returns true if an agent or a person reads the command's notes about the workspace.
    pub(crate) fn has_reader(&self) -> bool {
        !self.is_standalone() && !matches!(self, Self::LandWorker(_) | Self::SlotKeeper(_) | Self::LockKeeper(_))
    }

    /// Runs the command. If it fails because of a task, the error gets that task's title.
    pub(crate) fn execute(self, context: &Context) -> Running<'_> {
        Box::pin(async move {
            match self.run(context).await {
                Ok(answer) => {
                    context.invocation().credit_task_with_writes().await;
                    Ok(answer)
                }
                Err(error) => Err(add_titles(context, error).await),
            }
        })
    }

    /// Returns true for the lock check that git runs before a commit.
    pub(crate) fn is_git_hook(&self) -> bool {
        matches!(self, Self::Commit(named) if named.0.check)
    }

    /// Returns true for commands that work without a workspace.
    pub(crate) fn is_standalone(&self) -> bool {
        matches!(
            self,
            Self::Completions(_) | Self::Help(_) | Self::Hook(_) | Self::Mcp(_) | Self::Version(_)
        )
    }
}

/// Parses a command line, without the program name, and starts the command.
fn dispatch<'a>(context: &'a Context, words: &[String]) -> Result<Running<'a>, CliError> {
    let root = clap::Command::new("agentcoord")
        .no_binary_name(true)
        .disable_help_subcommand(true);
    let command = Command::augment_subcommands(root)
        .try_get_matches_from(words)
        .and_then(|matches| Command::from_arg_matches(&matches))
        .map_err(|error| to_usage_error(&error))?;

    Ok(command.execute(context))
}
