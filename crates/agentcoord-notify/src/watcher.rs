//! Watches one repository, and sends a message for each new thing that needs a person.

use std::collections::{HashMap, HashSet};
use std::iter;
use std::time::{Duration, Instant};

use agentcoord::Disposition;
use agentcoord::core::agent::Tick;
use agentcoord::core::op::Verb;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Table;
use agentcoord::core::task::ConfirmTask;
use agentcoord::core::time::WallMs;
use agentcoord::messaging::{EventStream, StreamItem};
use agentcoord::monitoring::attention::{FailureGroup, Need, NeedKind, Reason};
use agentcoord::settings::keys::STUCK_AFTER;
use agentcoord_history::records::written_records;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::inbox::{Survey, survey};
use agentcoord_views::output::inbox::{IncidentRow, Topic};
use agentcoord_views::output::needs::NeedView;

use crate::approvals::ApprovalButtons;
use crate::channels::Channel;
use crate::message::{Disclosure, Message, details_hint, title_with_repository};
use crate::outage::Outage;

/// A failure is news again if no task has failed with its cause for this long.
const QUIET_CAUSE_MS: u64 = 3_600_000;
const MAX_HOURLY_CAUSES: usize = 10;
/// The longest time between two checks. Work can stop without causing an event.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(60);
const RECHECK_PAUSE: Duration = Duration::from_secs(2);

pub(crate) struct RepositoryWatcher<'a> {
    context: &'a Context,
    events: EventStream,
    buttons: ApprovalButtons,
    disclosure: Disclosure,
    /// The kind and ID of each current row that a message has been sent for.
    announced: HashSet<(&'static str, String)>,
    /// When each incident about a tag or a schedule was last seen. Those can vanish for a moment while a task runs.
    last_seen: HashMap<String, Instant>,
    /// When a task last failed with each cause that a message has been sent for.
    causes: HashMap<String, WallMs>,
    checked_at: Instant,
    outage: Outage,
}

impl<'a> RepositoryWatcher<'a> {
    pub(crate) async fn open(
        context: &'a Context,
        buttons: ApprovalButtons,
        disclosure: Disclosure,
    ) -> Result<Self, CliError> {
        let mut events = context.long_lived_connection().await?.events(None);
        match events.begin().await {
            // The first check will run into the outage too, and announce it.
            Err(error) if error.disposition() == Disposition::Unavailable => {}
            begun => drop(begun?),
        }

        Ok(Self {
            context,
            events,
            buttons,
            disclosure,
            announced: HashSet::new(),
            last_seen: HashMap::new(),
            causes: HashMap::new(),
            checked_at: Instant::now(),
            outage: Outage::default(),
        })
    }

    /// Returns how long the next check may wait for an event.
    pub(crate) fn poll_interval(&self) -> Duration {
        if self.outage.is_ongoing() {
            return RECHECK_PAUSE;
        }
        let stuck_after = self.context.settings().duration(STUCK_AFTER);
        stuck_after.clamp(RECHECK_PAUSE, MAX_POLL_INTERVAL)
    }

    /// Announces whatever is new, including that the backend has gone or come back.
    pub(crate) async fn check(&mut self, channel: &Channel) -> Result<(), CliError> {
        let context = self.context;
        context.hide_prompts();
        let result = match survey(context).await {
            Ok(survey) => {
                self.outage.end(context, channel);
                self.announce_new_needs(survey, channel).await
            }
            Err(error) => Err(error),
        };

        match result {
            Err(error) if error.exit == Exit::Unavailable => {
                self.outage.record(&error, context, channel);
                Ok(())
            }
            result => result,
        }
    }

    pub(crate) async fn wait_for_change(&mut self) -> Result<(), CliError> {
        loop {
            let first = match self.events.next().await {
                // The next check will run into the outage too.
                Err(error) if error.disposition() == Disposition::Unavailable => return Ok(()),
                item => item?,
            };
            let items: Vec<_> = iter::successors(Some(first), |_| self.events.ready()).collect();
            if !items.iter().all(is_recheck) {
                return Ok(());
            }
            // They come in bursts, which are cheaper to read together.
            tokio::time::sleep(RECHECK_PAUSE).await;
        }
    }

    /// Sends a message for each incident and request that hasn't been announced yet.
    async fn announce_new_needs(&mut self, survey: Survey, channel: &Channel) -> Result<(), CliError> {
        let context = self.context;
        let Survey {
            inbox, needs, failures, ..
        } = survey;
        let find_need = |view: &NeedView| needs.iter().find(|need| need.id == view.id && need.kind() == view.kind);
        self.buttons.expire_decided(&needs);

        // Forget what has been resolved, so that it's announced again if it comes back.
        let rows = inbox.rows.iter().map(|row| (row.label, row.id.clone()));
        let current: HashSet<_> = rows
            .chain(inbox.needs.iter().map(|view| (view.label(), view.id.clone())))
            .collect();
        self.announced.retain(|key| current.contains(key));
        let stuck_after = context.settings().duration(STUCK_AFTER);
        let previous_check = std::mem::replace(&mut self.checked_at, Instant::now());
        self.last_seen
            .retain(|_, at| previous_check.saturating_duration_since(*at) < stuck_after);

        self.causes
            .retain(|cause, _| failures.iter().any(|group| group.cause == *cause));

        for row in &inbox.rows {
            let group = row
                .failures()
                .or_else(|| failures.iter().find(|group| group.tasks[0].0 == row.id));
            let is_new = match (group, &row.topic) {
                (Some(group), _) => self.record_cause(group, channel),
                (None, Topic::Agents) => {
                    let members = inbox.needs.iter().filter(|view| view.label() == row.label);
                    members
                        .filter(|view| self.announced.insert((row.label, view.id.clone())))
                        .count()
                        > 0
                }
                (None, Topic::Tags { .. } | Topic::Schedule { .. }) => {
                    self.last_seen.insert(row.id.clone(), self.checked_at).is_none()
                }
                (None, _) => self.announced.insert((row.label, row.id.clone())),
            };
            match &row.topic {
                _ if !is_new => {}
                Topic::One(view) => channel.send(compose_notice(
                    context,
                    find_need(view),
                    view,
                    Some(&row.advice),
                    self.disclosure,
                )),
                _ => channel.send(compose_summary(context, row, self.disclosure)),
            }
        }

        for view in inbox.requests() {
            let key = (view.label(), view.id.clone());
            if self.announced.contains(&key) {
                continue;
            }

            let message = match find_need(view) {
                Some(need) if view.kind == NeedKind::Approval => {
                    match self.buttons.compose_message(context, need, self.disclosure).await {
                        // The approval was deleted in the meantime.
                        Err(error) if error.exit == Exit::NotFound => continue,
                        result => result?,
                    }
                }
                need => compose_notice(context, need, view, None, self.disclosure),
            };
            tracing::debug!(kind = ?view.kind, id = view.id, "sending a notification");
            channel.send(message);
            self.announced.insert(key);
        }
        Ok(())
    }

    /// Returns whether to announce these failures. Errors that quote their input may all seem to have different causes,
    /// so only a few single ones are announced each hour.
    fn record_cause(&mut self, group: &FailureGroup, channel: &Channel) -> bool {
        let (_, latest) = group.tasks[0];
        if group.tasks.len() == 1 && !self.causes.contains_key(&group.cause) {
            let nearby = self
                .causes
                .values()
                .filter(|at| at.abs_diff(latest) < QUIET_CAUSE_MS)
                .count();
            if nearby >= MAX_HOURLY_CAUSES {
                return false;
            }
            if nearby + 1 == MAX_HOURLY_CAUSES {
                let title = title_with_repository("Many different failures", self.context);
                let body = "For the next hour, only repeated errors are announced. See them all with agentcoord inbox.";
                channel.send(Message::new(&title, body, String::new()));
            }
        }
        self.causes
            .insert(group.cause.clone(), latest)
            .is_none_or(|last| latest > last + QUIET_CAUSE_MS)
    }

    /// Casts the vote behind a button, if it's one of this repository's. The user is notified if that doesn't work.
    pub(crate) async fn handle_button_press(&mut self, code: &str, channel: &Channel) {
        if let Some(notice) = self.buttons.cast_vote(self.context, code).await {
            channel.send(notice);
        }
    }
}

/// Returns whether an event has only found that some waiting tasks still have to wait.
fn is_recheck(item: &StreamItem) -> bool {
    let StreamItem::Event(event) = item else { return false };
    let is_routine = |table: Table| table == Table::Task || table.is_internal();
    // Rechecks run on a tick, and when an idle worker confirms its place in the queue.
    (event.verb == Tick::NAME || event.verb == ConfirmTask::NAME)
        && event.images.iter().all(|image| is_routine(image.table))
        && written_records::<TaskRecord>(event).all(|task| task.facts().wait().is_some())
}

fn compose_summary(context: &Context, row: &IncidentRow, disclosure: Disclosure) -> Message {
    // An error may quote a secret or a payload.
    let what = match (&row.topic, disclosure) {
        (Topic::Failures(_), Disclosure::Redacted) => "they have failed with the same error",
        (Topic::Tags { task: Some(_), .. }, Disclosure::Redacted) => "no run succeeds",
        _ => row.what.as_str(),
    };
    let title = title_with_repository(&format!("{}: {}", row.subject, row.label), context);
    Message::new(
        &title,
        &format!("{what}\nWhat to do: {}", row.advice),
        "full details: agentcoord inbox".to_owned(),
    )
}

/// Writes the message for a need other than an approval.
fn compose_notice(
    context: &Context,
    need: Option<&Need>,
    view: &NeedView,
    advice: Option<&str>,
    disclosure: Disclosure,
) -> Message {
    let kind = view.kind;
    let subject = match need.map(|need| &need.reason) {
        Some(Reason::FailedTask(task) | Reason::BlockingTask(task)) => &task.title,
        Some(Reason::OrphanedTask { title, .. }) => title,
        _ => view.agent.as_ref().unwrap_or(&view.id),
    };
    let subject = view.branch.as_ref().unwrap_or(subject);
    let title = title_with_repository(&format!("{subject}: {}", view.label()), context);

    let mut body = match redacted_description(kind) {
        Some(redacted) if disclosure == Disclosure::Redacted => view.with_blocked_tasks(redacted),
        _ => view.description.clone(),
    };
    if let Some(step) = &view.step {
        body += &format!("\nIt's in step `{step}`.");
    }
    if let Some(advice) = advice {
        body += &format!("\nWhat to do: {advice}");
    }
    if let Some(location) = &view.location {
        body += &format!("\n{location}");
    }

    Message::new(&title, &body, details_hint(kind, &view.id))
}

/// A stand-in for descriptions that may quote a command or an error, since those can contain secrets.
fn redacted_description(kind: NeedKind) -> Option<&'static str> {
    match kind {
        NeedKind::Prompt => Some("is waiting for your answer in its terminal"),
        NeedKind::TurnOver => Some("has finished its turn and still has work"),
        NeedKind::Silent => Some("has stopped sending heartbeats"),
        NeedKind::Stuck => Some("is making no progress"),
        NeedKind::FailedTask => Some("has failed"),
        NeedKind::BlockingTask => Some("didn't complete"),
        NeedKind::Approval | NeedKind::Question | NeedKind::OrphanedTask => None,
    }
}
