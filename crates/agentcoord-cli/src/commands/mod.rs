//! The commands. Each is one module with its arguments (`Args`), its answer (`View`) and `run`, which never prints.
//!
//! A new command is a module and one line in the table below; a noun with verbs is a folder with a table of its own.

#[cfg(not(all(feature = "mcp", feature = "notify", feature = "serve", feature = "top")))]
mod absent;
pub(crate) mod agents;
mod any;
mod approvals;
mod approve;
mod audit;
mod board;
mod checks;
mod commit;
mod completions;
mod config;
mod demo;
mod doctor;
mod export;
pub(crate) mod help;
pub(crate) mod hook;
mod hung;
mod inbox;
pub(crate) mod init;
mod land;
mod land_worker;
pub(crate) mod locks;
mod log;
#[cfg(feature = "mcp")]
mod mcp;
mod me;
mod named;
#[cfg(feature = "notify")]
#[path = "../ui/notifications/mod.rs"]
mod notify;
#[path = "../ui/panes/actions.rs"]
mod panes;
mod reject;
mod run;
#[cfg(feature = "serve")]
#[path = "../ui/dashboard/mod.rs"]
mod serve;
mod status;
mod store;
pub(crate) mod tasks;
#[cfg(feature = "top")]
#[path = "../ui/top/mod.rs"]
mod top;
mod trust;
mod r#try;
mod turn_keeper;
mod version;
#[path = "watch.rs"]
mod watch;

use futures_util::future::LocalBoxFuture;

use crate::error::CliError;
use crate::output::Answer;

/// A running command. Each one is boxed separately, so it's compiled once and only takes the memory it needs.
pub(crate) type Running<'a> = LocalBoxFuture<'a, Result<Box<dyn Answer>, CliError>>;

/// Declares a set of commands: one line each, `Name(module)`. `Name(module, value)` passes a value to the `run` of the
/// module.
macro_rules! commands {
    ($(#[$outer:meta])* $vis:vis enum $set:ident {
        $($(#[$meta:meta])* $name:ident($module:ident $(, $given:expr)?),)+
    }) => {
        $(#[$outer])*
        #[derive(Debug, clap::Subcommand)]
        $vis enum $set {
            $($(#[$meta])* $name($crate::commands::named::Named<$module::Args>),)+
        }

        impl $set {
            /// Runs the command.
            ///
            /// # Errors
            /// Those of the command.
            $vis fn run(self, context: &$crate::context::Context) -> $crate::commands::Running<'_> {
                match self {
                    $(Self::$name(args) => Box::pin(async move {
                        let answer = $module::run(context, args.0 $(, $given)?).await?;
                        Ok($crate::output::IntoAnswer::into_answer(answer))
                    }),)+
                }
            }
        }
    };
}
use commands;

/// Declares a noun: its verbs as for [`commands`]. Without a verb, it runs the module that is named first, else `list`.
macro_rules! noun {
    ($(#[$outer:meta])* enum $set:ident { $($verbs:tt)+ }) => {
        $crate::commands::noun! { list; $(#[$outer])* enum $set { $($verbs)+ } }
    };
    ($default:ident; $(#[$outer:meta])* enum $set:ident { $($verbs:tt)+ }) => {
        $crate::commands::commands! {
            $(#[$outer])*
            enum $set { $($verbs)+ }
        }

        /// A verb, or the arguments of the default.
        #[derive(Debug, clap::Args)]
        #[command(args_conflicts_with_subcommands = true)]
        pub(crate) struct Args {
            #[command(flatten)]
            default: $default::Args,
            #[command(subcommand)]
            verb: Option<$set>,
        }

        /// Runs the verb.
        ///
        /// # Errors
        /// Those of the verb.
        pub(crate) async fn run(
            context: &$crate::context::Context,
            args: Args,
        ) -> Result<Box<dyn $crate::output::Answer>, $crate::error::CliError> {
            match args.verb {
                Some(verb) => verb.run(context).await,
                None => Ok($crate::output::IntoAnswer::into_answer($default::run(context, args.default).await?)),
            }
        }
    };
}
#[cfg(not(feature = "mcp"))]
// A command that this build leaves out stays in the list, and its answer says how to get it.
use absent as mcp;
#[cfg(not(feature = "notify"))]
use absent as notify;
#[cfg(not(feature = "serve"))]
use absent as serve;
#[cfg(not(feature = "top"))]
use absent as top;
use demo::agent as demo_agent;
use noun;

commands! {
    /// What to do.
    pub(crate) enum Command {
        /// Set up this repository for your coding agents
        Init(init),
        /// Show what needs you and what each agent is doing
        #[command(aliases = ["ls"])]
        Status(status),
        /// List what needs you: approvals, questions and failures
        Inbox(inbox),
        /// Watch and act on the workspace in a terminal UI
        Top(top),
        /// Serve the web dashboard
        #[command(aliases = ["ui", "web", "dashboard"])]
        Serve(serve),
        /// Send your inbox to your phone, desktop or a webhook
        Notify(notify),
        /// Show the current agent's name, locks, tasks and messages
        #[command(aliases = ["whoami"])]
        Me(me),
        /// List and manage file locks
        #[command(alias = "lock")]
        Locks(locks),
        /// Commit only your own files in a shared checkout
        Commit(commit),
        /// Merge your branch into main through the merge queue
        Land(land),
        /// The process that lands a branch
        #[command(hide = true)]
        LandWorker(land_worker),
        /// The process that holds a slot of the machine
        #[command(hide = true)]
        TurnKeeper(turn_keeper),
        /// Run the project's check on only your own changes
        Try(r#try),
        /// List, add, claim and complete tasks
        #[command(alias = "task")]
        Tasks(tasks),
        /// Read and post messages
        Board(board),
        /// List and request approvals
        #[command(alias = "approval")]
        Approvals(approvals),
        /// Approve an agent's request (people only)
        Approve(approve),
        /// Reject an agent's request (people only)
        #[command(aliases = ["deny"])]
        Reject(reject),
        /// Read, write and verify the audit log
        Audit(audit),
        /// List agents that are unresponsive or stuck
        Hung(hung),
        /// List and manage agents
        #[command(alias = "agent")]
        Agents(agents),
        /// Run a command as an agent, and clean up when it exits
        Run(run),
        /// Show recent activity, or who changed a file
        #[command(alias = "history")]
        Log(log),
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
        /// One agent of the demo
        #[command(hide = true)]
        DemoAgent(demo_agent),
        /// Show the settings and where each one comes from
        Config(config),
        /// Approve this repository's settings file (people only)
        Trust(trust),
        /// Print a shell completion script
        Completions(completions),
        /// Show help for a command, the guide for agents, or the settings
        Help(help),
        /// Print the version
        Version(version),
    }
}

impl Command {
    /// Returns true for commands that work without a workspace.
    pub(crate) fn standalone(&self) -> bool {
        matches!(
            self,
            Self::Completions(_) | Self::Help(_) | Self::Hook(_) | Self::Mcp(_) | Self::Version(_)
        )
    }
}
