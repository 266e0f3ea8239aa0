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
mod notify;
mod panes;
mod reject;
mod run;
#[cfg(feature = "serve")]
mod serve;
mod status;
mod store;
pub(crate) mod tasks;
#[cfg(feature = "top")]
mod top;
mod trust;
mod r#try;
mod turn_keeper;
pub(crate) mod turns;
mod version;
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
use noun;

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

commands! {
    /// What to do.
    pub(crate) enum Command {
        /// Set up the hooks of coding agents in this repository
        Init(init),
        /// Overview of agents, locks, tasks and pending approvals
        #[command(aliases = ["ls"])]
        Status(status),
        /// What waits for you: approvals, agents that hang, failed tasks
        Inbox(inbox),
        /// The status, live in the terminal, with keys to approve, reject and more
        Top(top),
        /// The status as a web page
        #[command(aliases = ["ui", "web", "dashboard"])]
        Serve(serve),
        /// Send what waits for you to your phone, with buttons to approve, or to a webhook
        Notify(notify),
        /// Your agent's name, locks, tasks, waits and unread messages
        #[command(aliases = ["whoami"])]
        Me(me),
        /// File locks; without a verb, lists them
        #[command(alias = "lock")]
        Locks(locks),
        /// Commit your files only, while other agents edit theirs
        Commit(commit),
        /// Bring your finished branch onto main, after its check has passed there
        Land(land),
        /// The process that lands a branch
        #[command(hide = true)]
        LandWorker(land_worker),
        /// The process that holds a slot of the machine
        #[command(hide = true)]
        TurnKeeper(turn_keeper),
        /// Run the project's check on your changes alone
        Try(r#try),
        /// Task queue; without a verb, lists tasks
        #[command(alias = "task")]
        Tasks(tasks),
        /// Message board; without a verb, lists its threads
        Board(board),
        /// Approvals by people; without a verb, lists the pending ones
        #[command(alias = "approval")]
        Approvals(approvals),
        /// Approve an agent's request; for people only
        Approve(approve),
        /// Reject an agent's request; for people only
        #[command(aliases = ["deny"])]
        Reject(reject),
        /// Audit log; without a verb, lists its newest entries
        Audit(audit),
        /// List agents that are silent or stuck, with evidence
        Hung(hung),
        /// Agents; without a verb, lists those with a live session
        #[command(alias = "agent")]
        Agents(agents),
        /// Run a command as an agent whose session ends with the command
        Run(run),
        /// What agents and people did; with files, their changes by agent and commit
        #[command(alias = "history")]
        Log(log),
        /// Show events as they happen
        Watch(watch),
        /// Storage: without a verb, shows the engine in use
        Store(store),
        /// Answer an event of a coding agent; its hooks call this
        Hook(hook),
        /// Offer the commands as tools to a coding agent (MCP)
        Mcp(mcp),
        /// Check the hooks of coding agents and the store
        Doctor(doctor),
        /// Write STATUS.md and BOARD.md
        Export(export),
        /// Run several agents that edit the same files, and check that no edit is lost
        Demo(demo),
        /// One agent of the demo
        #[command(hide = true)]
        DemoAgent(demo_agent),
        /// Settings; without a verb, lists them with their sources
        Config(config),
        /// Approve this repository's configuration file; for people only
        Trust(trust),
        /// Print the completion script of a shell
        Completions(completions),
        /// Show help; `help agents` prints a short text for an agent's instruction file
        Help(help),
        /// Print the version
        Version(version),
    }
}

impl Command {
    /// Returns true for commands that work without a workspace.
    pub(crate) fn standalone(&self) -> bool {
        matches!(self, Self::Completions(_) | Self::Help(_) | Self::Hook(_) | Self::Mcp(_) | Self::Version(_))
    }
}
