//! `notify`: sends a notification to a phone, a webhook or the desktop whenever something needs a person.

use std::iter;
use std::path::{Path, PathBuf};

use agentcoord::settings::Settings;
use agentcoord_caller::require_person;
use agentcoord_notify::{Channel, Disclosure, Topics, parse_url, send_notifications};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use crate::flags::Global;
use crate::process::Signals;
use crate::terminal::logging::CONSOLE;
use crate::terminal::print;

/// Where to send messages, and what the buttons may approve.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Notifications go through an ntfy server, and the ntfy app doesn't need an account. A notification \
                  for an approval request shows the action and its description. With --details, notifications also \
                  include the payload and diff, tasks' errors, and the commands of coding agents. \
                  Each button works once. The Approve button only appears if the notification shows everything that you'd be \
                  approving. If the server is down, notifications are held until it's back."
)]
pub(crate) struct Args {
    /// Other repositories to send notifications for
    #[arg(value_name = "DIR")]
    repositories: Vec<PathBuf>,
    /// The ntfy server to use. If it needs an access token, set AGENTCOORD_NTFY_TOKEN
    #[arg(long, value_name = "URL", default_value = "https://ntfy.sh", value_parser = parse_url)]
    server: String,
    /// Post to this webhook instead of ntfy, for example on Slack or Discord. These messages have no Approve button
    #[arg(long, value_name = "URL", value_parser = parse_url, conflicts_with_all = ["server", "only", "new_topics"])]
    webhook: Option<String>,
    /// Include errors, payloads, diffs and commands. Without this flag, you can't use your phone to approve a
    /// request that contains any of them
    #[arg(long)]
    details: bool,
    /// Only show the Approve button for this type of action (can be repeated). `none` never shows it
    /// [default: all types]
    #[arg(long, value_name = "TYPE")]
    only: Vec<String>,
    /// Show desktop notifications on this machine instead
    #[arg(long, conflicts_with_all = ["server", "webhook", "only", "new_topics"])]
    desktop: bool,
    /// Generate new secret ntfy topics (the channels that your phone subscribes to). Each phone will have to subscribe
    /// again
    #[arg(long)]
    new_topics: bool,
}

/// Sends notifications until a signal arrives.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    require_person(context.settings(), "notify")?;
    let mut signals = Signals::catch_termination()?;

    let other_contexts = args
        .repositories
        .iter()
        .map(|dir| context_for_repository(context, dir))
        .collect::<Result<Vec<_>, _>>()?;
    let contexts: Vec<&Context> = iter::once(context).chain(&other_contexts).collect();

    let channel = if args.desktop {
        Channel::open_desktop()?
    } else if let Some(url) = &args.webhook {
        Channel::open_webhook(url)?
    } else {
        let topics = if args.new_topics {
            Topics::create()?
        } else {
            Topics::load_or_create()?
        };
        let exit = print(&topics.subscription_instructions(&args.server)?);
        if exit != Exit::Done {
            return Ok(exit);
        }
        Channel::open_ntfy(&args.server, &topics)?
    };

    let disclosure = if args.details {
        Disclosure::Full
    } else {
        Disclosure::Redacted
    };

    tokio::select! {
        result = send_notifications(&contexts, channel, &args.only, disclosure) => result.map(|never| match never {}),
        exit = signals.next() => Ok(exit),
    }
}

fn context_for_repository(context: &Context, dir: &Path) -> Result<Context, CliError> {
    // Other flags, such as `--namespace`, only apply to the workspace that the command was started in.
    let global = Global {
        directory: Some(context.settings().cwd.join(dir)),
        quiet: context.options().quiet,
        ..Global::default()
    };
    let settings = Settings::resolve(&global.overrides(), context.environment())?;

    let options = global.options(&settings);
    Ok(Context::new(settings, options, CONSOLE))
}
