//! `notify`: sends a notification to a phone, a webhook or the desktop whenever something needs a person. On a phone,
//! approvals come with buttons for voting.

mod approvals;
mod channels;
mod message;
mod outage;
mod watcher;

use std::iter;
use std::path::{Path, PathBuf};

use agentcoord::settings::Settings;
use agentcoord_caller::require_person;
use futures_util::future::select_all;

use self::approvals::ApprovalButtons;
use self::channels::{Channel, Topics, parse_url};
use self::message::Disclosure;
use self::watcher::RepositoryWatcher;
use super::feed::MIN_REFRESH_INTERVAL;
use super::runner::CommandRunner;
use crate::commands::Dispatch;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::flags::Global;
use crate::output::print;
use crate::process::Signals;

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
pub(crate) async fn run(context: &Context, args: Args, dispatch: Dispatch) -> Result<Exit, CliError> {
    require_person(context.settings(), "notify")?;
    let mut signals = Signals::catch_termination()?;

    let other_contexts = args
        .repositories
        .iter()
        .map(|dir| context_for_repository(context, dir))
        .collect::<Result<Vec<_>, _>>()?;
    let contexts: Vec<&Context> = iter::once(context).chain(&other_contexts).collect();

    let mut channel = if args.desktop {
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
    let mut watchers = Vec::new();
    for context in &contexts {
        let buttons = ApprovalButtons::new(args.only.clone());
        watchers.push(RepositoryWatcher::open(CommandRunner::new(context, dispatch), buttons, disclosure).await?);
    }

    let mut housekeeping = select_all(contexts.iter().map(|context| Box::pin(context.run_upkeep())));
    loop {
        announce_new_needs(&mut watchers, &channel).await?;

        tokio::select! {
            result = wait_for_any_change(&mut watchers) => result?,
            code = channel.next_button_press() => {
                // Only the repository that sent the button recognizes its code.
                for watcher in &mut watchers {
                    watcher.handle_button_press(&code, &channel).await;
                }
            }
            (never, ..) = &mut housekeeping => match never {},
            exit = signals.next() => return Ok(exit),
        }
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
    Ok(Context::new(settings, options, context.command_line))
}

async fn announce_new_needs(watchers: &mut [RepositoryWatcher<'_>], channel: &Channel) -> Result<(), CliError> {
    for watcher in watchers {
        watcher.check(channel).await?;
    }
    Ok(())
}

/// Waits until something changes in any repository, or until it's time to check again anyway.
async fn wait_for_any_change(watchers: &mut [RepositoryWatcher<'_>]) -> Result<(), CliError> {
    tokio::time::sleep(MIN_REFRESH_INTERVAL).await;

    let intervals = watchers.iter().map(RepositoryWatcher::poll_interval);
    let interval = intervals.min().unwrap_or_default();

    let changes = watchers.iter_mut().map(|watcher| Box::pin(watcher.wait_for_change()));
    match tokio::time::timeout(interval, select_all(changes)).await {
        Ok((result, ..)) => result,
        Err(_elapsed) => Ok(()),
    }
}
