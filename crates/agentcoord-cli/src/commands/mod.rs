//! The commands. Each is a module with its arguments (`Args`), its result (`View`), and `run`, which never prints.
//!
//! To add a command, add a module here and a line in [`crate::command_table`]. A noun with verbs, such as `tasks`, is a
//! directory with its own table.

#[cfg(not(all(feature = "mcp", feature = "notify", feature = "serve", feature = "top")))]
pub(crate) mod absent;
pub(crate) mod agents;
pub(crate) mod approvals;
pub(crate) mod audit;
pub(crate) mod board;
pub(crate) mod commit;
pub(crate) mod completions;
pub(crate) mod config;
pub(crate) mod demo;
pub(crate) mod doctor;
pub(crate) mod export;
pub(crate) mod help;
pub(crate) mod hook;
pub(crate) mod hung;
pub(crate) mod inbox;
pub(crate) mod init;
pub(crate) mod land;
pub(crate) mod land_worker;
pub(crate) mod lock_keeper;
pub(crate) mod locks;
pub(crate) mod log;
#[cfg(feature = "mcp")]
pub(crate) mod mcp;
pub(crate) mod me;
pub(crate) mod named;
#[cfg(feature = "notify")]
pub(crate) mod notify;
pub(crate) mod queue;
pub(crate) mod report;
pub(crate) mod restore;
pub(crate) mod run;
#[cfg(feature = "serve")]
pub(crate) mod serve;
pub(crate) mod slot_keeper;
pub(crate) mod status;
pub(crate) mod store;
pub(crate) mod switch;
pub(crate) mod tasks;
pub(crate) mod team;
pub(crate) mod tell;
pub(crate) mod trust;
pub(crate) mod r#try;
pub(crate) mod version;
pub(crate) mod watch;
pub(crate) mod worker;

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Answer;
use futures_util::future::LocalBoxFuture;

/// A running command. Each one is boxed separately, so it's compiled once and only takes the memory it needs.
pub(crate) type Running<'a> = LocalBoxFuture<'a, Result<Box<dyn Answer>, CliError>>;

/// Parses a command line, without the program name, and starts the command.
pub(crate) type Dispatch = for<'a> fn(&'a Context, &[String]) -> Result<Running<'a>, CliError>;

/// Declares a set of commands, with one `Name(module)` line for each. `Name(module, value)` also passes `value` to the
/// module's `run`.
macro_rules! commands {
    ($(#[$outer:meta])* $vis:vis enum $set:ident {
        $($(#[$meta:meta])* $name:ident($module:ident $(, $given:expr)?),)+
    }) => {
        $(#[$outer])*
        #[derive(Debug, clap::Subcommand)]
        #[allow(clippy::large_enum_variant, reason = "a process parses one command")]
        $vis enum $set {
            $($(#[$meta])* $name($crate::commands::named::Named<$module::Args>),)+
        }

        impl $set {
            /// Runs the command.
            ///
            /// # Errors
            /// Any error from the command.
            $vis fn run(self, context: &agentcoord_views::context::Context) -> $crate::commands::Running<'_> {
                match self {
                    $(Self::$name(args) => Box::pin(async move {
                        let answer = $module::run(context, args.0 $(, $given)?).await?;
                        Ok(agentcoord_views::output::IntoAnswer::into_answer(answer))
                    }),)+
                }
            }
        }
    };
}
pub(crate) use commands;

/// Declares a noun, with its verbs listed as in [`commands`]. If no verb is given, the noun runs `list`, or the module
/// that's named before the enum.
macro_rules! noun {
    ($(#[$outer:meta])* enum $set:ident { $($verbs:tt)+ }) => {
        $crate::commands::noun! { list; $(#[$outer])* enum $set { $($verbs)+ } }
    };
    ($default:ident; $(#[$outer:meta])* enum $set:ident { $($verbs:tt)+ }) => {
        $crate::commands::commands! {
            $(#[$outer])*
            enum $set { $($verbs)+ }
        }

        /// A verb, or the arguments for the default verb.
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
        /// Any error from the verb.
        pub(crate) async fn run(
            context: &agentcoord_views::context::Context,
            args: Args,
        ) -> Result<Box<dyn agentcoord_views::output::Answer>, agentcoord_views::error::CliError> {
            match args.verb {
                Some(verb) => verb.run(context).await,
                None => Ok(agentcoord_views::output::IntoAnswer::into_answer($default::run(context, args.default).await?)),
            }
        }
    };
}
use noun;
