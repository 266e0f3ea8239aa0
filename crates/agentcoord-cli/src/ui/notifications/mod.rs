//! `notify`: sends what waits for a person to a phone, with buttons that vote, to a webhook, or to the desktop.

#[path = "channels/url.rs"]
mod address;
#[path = "approvals.rs"]
mod approvals;
#[path = "channels/http.rs"]
mod channel;
#[path = "channels/desktop.rs"]
mod desktop;
#[path = "message.rs"]
mod message;
#[path = "channels/resolver.rs"]
mod names;
#[path = "channels/ntfy.rs"]
mod phone;
#[path = "channels/topics.rs"]
mod topics;
#[path = "channels/webhook.rs"]
mod webhook;

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agentcoord::attention::{self, Need, NeedKind, Reason};
use agentcoord::settings::Settings;
use agentcoord::settings::keys::STUCK_AFTER;
use agentcoord_caller::require_person;
use futures_util::future::select_all;

use self::approvals::Buttons;
use self::channel::Channel;
use self::message::{Message, repository};
use self::topics::Topics;
use super::panes::{Feed, PAUSE};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::flags::Global;
use crate::output::needs::{self, NeedView};
use crate::output::print;
use crate::process::Signals;

/// The longest time between two looks. An agent that hangs causes no event.
const LOOK: Duration = Duration::from_secs(60);

/// Where to send messages, and what the buttons may approve.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Messages travel through a server of ntfy, whose app needs no account. They contain the action and its \
     description, and with --details its payload and diff, and the commands and prompts of coding agents. Each button works once, and only for the action that the \
     message shows in full."
)]
pub(crate) struct Args {
    /// Other repositories whose messages to send too
    #[arg(value_name = "DIR")]
    repositories: Vec<PathBuf>,
    /// The ntfy server that carries the messages. AGENTCOORD_NTFY_TOKEN has the access token, if it needs one
    #[arg(long, value_name = "URL", default_value = "https://ntfy.sh", value_parser = address::parse)]
    server: String,
    /// Send messages without buttons to this webhook instead, such as one of Slack or Discord
    #[arg(long, value_name = "URL", value_parser = address::parse, conflicts_with_all = ["server", "only", "new_topics"])]
    webhook: Option<String>,
    /// Also send payloads, diffs, commands and prompts. Without them, an approval that has any can't be approved on the phone
    #[arg(long)]
    details: bool,
    /// Offer approval only for this type of action; repeat for several [default: all types]
    #[arg(long, value_name = "TYPE")]
    only: Vec<String>,
    /// Show messages on the desktop of this machine instead
    #[arg(long, conflicts_with_all = ["server", "webhook", "only", "new_topics"])]
    desktop: bool,
    /// Replace the secret topics. Phones must scan the new code
    #[arg(long)]
    new_topics: bool,
}

/// Sends messages until a signal arrives.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; those of the engine, except while it is unavailable.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    require_person(context.settings(), "notify")?;
    let mut signals = Signals::of_ending()?;
    let others = args
        .repositories
        .iter()
        .map(|dir| context_of(context, dir))
        .collect::<Result<Vec<_>, _>>()?;
    let mut channel = match &args.webhook {
        _ if args.desktop => Channel::desktop()?,
        Some(url) => Channel::webhook(url)?,
        None => {
            let topics = Topics::of_user(args.new_topics)?;
            let exit = print(&topics.invitation(&args.server)?);
            if exit != Exit::Done {
                return Ok(exit);
            }
            Channel::phone(&args.server, &topics)?
        }
    };
    let mut all = Vec::new();
    for context in std::iter::once(context).chain(&others) {
        context.long_lived_connection().await?;
        let buttons = Buttons::new(args.only.clone(), args.details);
        let feed = Feed::open(context).await?;
        all.push(Repository {
            context,
            feed,
            buttons,
            details: args.details,
            told: HashSet::new(),
        });
    }
    let attending = std::iter::once(context)
        .chain(&others)
        .map(|context| Box::pin(context.run_housekeeping()));
    let mut attending = select_all(attending);
    loop {
        for repository in &mut all {
            match repository.send(&channel).await {
                Ok(()) => {}
                // The agents cannot ask for anything either.
                Err(error) if error.exit == Exit::Unavailable => {}
                Err(error) => return Err(error),
            }
        }
        let change = async {
            tokio::time::sleep(PAUSE).await;
            let changes = select_all(all.iter_mut().map(|repository| Box::pin(repository.feed.changed())));
            tokio::time::timeout(LOOK, changes)
                .await
                .map_or(Ok(()), |(changed, ..)| changed)
        };
        tokio::select! {
            changed = change => changed?,
            code = channel.tapped() => {
                // Only the repository that has sent the button knows its code.
                for repository in &mut all {
                    if let Some(notice) = repository.buttons.press(repository.context, &code).await {
                        channel.send(notice);
                    }
                }
            }
            (never, ..) = &mut attending => match never {},
            exit = signals.next() => return Ok(exit),
        }
    }
}

fn context_of(context: &Context, dir: &Path) -> Result<Context, CliError> {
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

struct Repository<'a> {
    context: &'a Context,
    feed: Feed<'a>,
    buttons: Buttons,
    details: bool,
    told: HashSet<(String, NeedKind)>,
}

impl Repository<'_> {
    /// Sends a message about each new thing that waits for a person.
    async fn send(&mut self, channel: &Channel) -> Result<(), CliError> {
        let context = self.context;
        let store = context.store().await?;
        let needs = attention::list_needs(&store, context.settings().duration(STUCK_AFTER)).await?;
        self.buttons.keep(&needs);
        // What needs the person again later is a new message.
        self.told
            .retain(|(id, kind)| needs.iter().any(|need| need.id == *id && need.kind() == *kind));
        for need in needs {
            let known = (need.id.clone(), need.kind());
            if self.told.contains(&known) {
                continue;
            }
            channel.send(match need.kind() {
                NeedKind::Approval => match self.buttons.message(context, &need).await {
                    // It was deleted since.
                    Err(error) if error.exit == Exit::NotFound => continue,
                    message => message?,
                },
                _ => self.describe(&need),
            });
            self.told.insert(known);
        }
        Ok(())
    }

    fn describe(&self, need: &Need) -> Message {
        let kind = need.kind();
        let subject = match &need.reason {
            Reason::FailedTask(task) | Reason::BlockingTask(task) => &task.title,
            _ => need.agent.as_ref().unwrap_or(&need.id),
        };
        let title = format!("{subject}: {}{}", needs::label(kind), repository(self.context));

        let view = NeedView::from(need);
        let mut text = match redacted_description(kind) {
            Some(redacted) if !self.details => redacted.to_owned(),
            _ => view.description,
        };
        if let Some(location) = view.location {
            text += &format!("\n{location}");
        }

        let instead = format!("see it all: agentcoord {} {}", needs::show_command(kind), need.id);
        Message::notice(&title, &text, instead)
    }
}

/// A stand-in for descriptions that may quote a prompt or a command, since those can contain secrets.
fn redacted_description(kind: NeedKind) -> Option<&'static str> {
    match kind {
        NeedKind::Prompt => Some("is waiting for your answer in its terminal"),
        NeedKind::TurnOver => Some("has finished its turn and still has work"),
        NeedKind::Silent => Some("has stopped sending heartbeats"),
        NeedKind::Stuck => Some("is making no progress"),
        NeedKind::Approval | NeedKind::Question | NeedKind::FailedTask | NeedKind::BlockingTask => None,
    }
}
