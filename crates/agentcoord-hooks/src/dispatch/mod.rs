//! What a hook does at each moment of a conversation.

use std::collections::BTreeSet;

use agentcoord::activity::Activity;
use agentcoord::core::board::{ReadInbox, ThreadPriority};
use agentcoord::core::boxed;
use agentcoord::core::lock::LockPath;
use agentcoord::core::store::Backend;
use agentcoord::escape::excerpt;
use agentcoord_hooks::integrations::{EventKind, Reply};

use super::agents::{self, Agent};
use super::scene::{Case, Scene, is_elsewhere, telling};
use super::{brief, permission};
use crate::commands::tasks;
use crate::error::CliError;
use crate::output::Render;

/// Most messages that are shown at once.
const MESSAGES: usize = 10;

/// Acts on an event, and returns the answer.
///
/// # Errors
/// When the workspace cannot be used.
#[boxed(?Send)]
pub(super) async fn act(
    Case {
        context,
        event,
        area,
        memory,
    }: &Case,
) -> Result<Reply, CliError> {
    permission::withdraw(context, event, memory).await;
    if matches!(event.moment, EventKind::SessionEnd | EventKind::SubagentStop) {
        agents::end(context, event, memory).await?;
        if event.moment == EventKind::SessionEnd {
            // After the agents: the notes name the subagents that end here.
            memory.forget();
        }
        return Ok(Reply::Silence);
    }
    if event.moment == EventKind::SessionStart {
        Agent::rebind(context).await?;
        Agent::end_former(context).await?;
    }
    let scene = Scene {
        context,
        event,
        area,
        memory,
        agent: Agent::of(context, event, memory).await?,
    };
    match event.moment {
        EventKind::SessionStart => {
            if let Some(unseen) = context.connection().await?.unseen() {
                context.note(unseen);
            }
            let also_in = context
                .invocation()
                .conversation()
                .and_then(|conversation| conversation.also_in);
            let twice = also_in.map(|process| {
                format!(
                    "This conversation also runs in process {process}. You are two agents, and exclude each other. Tell the \
                     user.\n"
                )
            });
            Ok(Reply::AddContext(
                twice.unwrap_or_default() + &brief::of(context, &scene.agent).await?,
            ))
        }
        EventKind::SubagentStart => Ok(Reply::AddContext(format!(
            "You are {0} in AgentCoord. Your files are locked for you, also against other subagents. Add `--as {0}` to \
             `agentcoord` commands.",
            scene.agent.name
        ))),
        EventKind::UserPromptSubmit => scene.prompt().await,
        EventKind::PreToolUse => scene.before().await,
        EventKind::PermissionRequest
            if context.settings().permission_prompt_wait().is_none() || event.request.is_none() =>
        {
            scene.asks().await
        }
        EventKind::PermissionRequest => permission::ask(context, event, memory, &scene.agent).await,
        EventKind::PostToolUse => {
            // The tool has run, so the user has answered. No event tells the answer itself.
            if memory.change(|known| std::mem::take(&mut known.asks)) {
                scene.status("working").await?;
            }
            scene.after().await
        }
        EventKind::Stop => scene.idle().await,
        EventKind::SubagentStop | EventKind::SessionEnd => Ok(Reply::Silence),
    }
}

impl Scene<'_> {
    /// Returns new messages for the agent; with `urgent` only those of urgent threads, each once.
    ///
    /// # Errors
    /// When the engine cannot be reached.
    #[boxed]
    pub(super) async fn messages(&self, urgent: bool) -> Result<Vec<String>, CliError> {
        let (connection, address) = (self.context.connection().await?, self.agent.address());
        // Between two prompts nothing counts as read, so that the next prompt has the other messages.
        let heard = if urgent {
            self.context.invocation().last_announced_message(&self.agent.name).await
        } else {
            None
        };
        let inbox = connection
            .store()
            .await?
            .board()
            .inbox(&address, heard, MESSAGES)
            .await?;
        if !inbox.items.is_empty() {
            self.context
                .invocation()
                .mark_messages_announced(&self.agent.name, inbox.up_to)
                .await;
        }
        let mut texts = Vec::new();
        for mail in &inbox.items {
            // An agent waits for the answer of a person.
            let is_person = mail.message.author.starts_with("human:");
            let is_wanted = !urgent || is_person || mail.thread.priority == ThreadPriority::High;
            let key = format!("message {}", mail.message.seq);
            if !is_wanted || !self.memory.change(|known| known.told.insert(key)) {
                continue;
            }
            texts.push(format!(
                "Message from {}{} (agentcoord board show {}): \"{}\"",
                mail.message.author,
                if is_person { "" } else { ", not from your user" },
                mail.thread.key,
                excerpt(&mail.message.content)
            ));
        }
        if !urgent && !inbox.items.is_empty() {
            connection
                .run(&self.agent.actor(), ReadInbox { up_to: inbox.up_to })
                .await?;
            // What was read is not in the inbox, so its keys have done their work.
            self.memory
                .change(|known| known.told.retain(|key| !key.starts_with("message ")));
            if inbox.more {
                texts.push("More messages: agentcoord board read".to_owned());
            }
        }
        Ok(texts)
    }

    async fn prompt(&self) -> Result<Reply, CliError> {
        self.status("working").await?;
        let mut texts = self.messages(false).await?;
        texts.extend(self.freed().await?);
        Ok(telling(&texts))
    }

    /// Returns a sentence about refused files that are free now.
    ///
    /// # Errors
    /// When the engine cannot be reached.
    #[boxed]
    pub(super) async fn freed(&self) -> Result<Option<String>, CliError> {
        let wanted = self.memory.change(|known| known.wanted.clone());
        if wanted.is_empty() {
            return Ok(None);
        }
        let store = self.context.store().await?;
        let (own, mut free) = (self.agent.path(&store).await?, Vec::new());
        for place in &wanted {
            let Some((checkout, path)) = place.split_once('/') else {
                continue;
            };
            let around = store.locks().around(&LockPath::parse(path)?).await?;
            let mut holders = around.into_iter().flat_map(|(_, state)| state.holders);
            let checkout = checkout.parse()?;
            if !holders.any(|lock| !own.starts_with(&lock.owner) && !is_elsewhere(&lock, &checkout)) {
                free.push((place, path));
            }
        }
        if free.is_empty() {
            return Ok(None);
        }
        self.memory.change(|known| {
            known
                .wanted
                .retain(|place| !free.iter().any(|(free, _)| *free == place));
        });
        // A file can be free in several checkouts.
        let paths: BTreeSet<&str> = free.iter().map(|(_, path)| *path).collect();
        let paths = paths.into_iter().collect::<Vec<_>>().join(", ");
        Ok(Some(format!("Free now, after your edit was refused: {paths}")))
    }

    /// Shows in the status that the program asks its user, because the user may look at another terminal.
    async fn asks(&self) -> Result<Reply, CliError> {
        self.memory.change(|known| known.asks = true);
        self.status(&Activity::Asking(&permission::what(self.context, self.event)).to_status())
            .await?;
        Ok(Reply::Silence)
    }

    /// Marks the agent as idle. Once a session, reminds it of locks and tasks that it has taken itself.
    async fn idle(&self) -> Result<Reply, CliError> {
        // A turn that only goes on because of an earlier answer must be able to end.
        if !self.event.again {
            let answers = self.messages(true).await?;
            if !answers.is_empty() {
                return Ok(Reply::ContinueTurn(answers.join("\n")));
            }
            if let Some(reminder) = self.reminder().await? {
                return Ok(Reply::ContinueTurn(reminder));
            }
        }
        self.status(&Activity::Idle.to_status()).await?;
        Ok(Reply::Silence)
    }

    async fn reminder(&self) -> Result<Option<String>, CliError> {
        let locks = self.agent.locks(&self.context.store().await?).await?;
        let own = locks
            .iter()
            .filter(|lock| lock.checkout.is_none())
            .flat_map(|lock| &lock.paths);
        let mut held: Vec<String> = own.map(ToString::to_string).collect();
        let claimed = tasks::listing::TaskList::claimed_by(self.context, &self.agent.name)
            .await?
            .ids();
        held.extend(claimed.iter().map(|task| format!("task {task}")));
        if held.is_empty() || !self.memory.change(|known| known.told.insert("reminder".to_owned())) {
            return Ok(None);
        }
        Ok(Some(format!(
            "You still hold {}. If you are done with it: agentcoord locks release --all, agentcoord tasks done ID. If not, \
             end your turn; this is the only reminder.",
            held.join(", ")
        )))
    }
}
