//! The task that has the connection to the store. It renders a view once for all pages that show it, and only while
//! there is such a page.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use maud::Markup;
use tokio::sync::{mpsc, oneshot, watch};

use super::actions::{self, Deed};
use super::content::Reader;
use super::frame::{self, Content};
use super::metrics;
use super::view::{Choice, View};
use crate::commands::panes::{self, PANES};
use crate::context::Context;
use crate::output::text;

/// The longest time between two forms of a view: ages grow and agents hang without events.
const AGES: Duration = Duration::from_secs(10);
/// How long the last answer of a view is kept that no page shows. During an outage, its page may come late.
const KEPT: Duration = Duration::from_secs(600);

/// A question to the task. Answers go through the channel in it.
pub(super) enum Ask {
    /// What a view shows, now and later.
    See(View, Choice, oneshot::Sender<watch::Receiver<Shown>>),
    /// Run an action on the row of a view. The answer is a part of a page.
    Act(View, Deed, oneshot::Sender<Result<Markup, Markup>>),
    /// The numbers for Prometheus, or why there are none.
    Measure(oneshot::Sender<Result<String, String>>),
    /// Report that a one-time code was used again.
    Replayed(oneshot::Sender<()>),
}

/// A form of a view.
#[derive(Clone, Default)]
pub(super) struct Shown {
    pub(super) html: String,
    /// Differs between forms that differ.
    pub(super) mark: String,
    /// The last answer. It stays while the store does not answer.
    content: Content,
    /// How many things need a person, as far as known.
    needs: usize,
}

/// A view that pages show.
struct Open {
    view: View,
    choice: Choice,
    pages: watch::Sender<Shown>,
    /// When a page has last asked for it.
    asked: Instant,
}

impl Open {
    /// Returns whether no page shows it.
    fn is_idle(&self) -> bool {
        self.pages.receiver_count() == 0 && self.asked.elapsed() >= AGES
    }
}

pub(super) struct Live<'a> {
    reader: Reader<'a>,
    log: watch::Receiver<Vec<String>>,
    open: Vec<Open>,
}

impl<'a> Live<'a> {
    /// Creates the task. `log` has the last events, newest first.
    pub(super) fn new(context: &'a Context, log: watch::Receiver<Vec<String>>, is_writable: bool) -> Self {
        Self {
            reader: Reader { context, is_writable },
            log,
            open: Vec::new(),
        }
    }

    /// Answers questions, and renders the open views again after each change.
    pub(super) async fn answer(mut self, mut asks: mpsc::Receiver<Ask>) {
        loop {
            tokio::select! {
                ask = asks.recv() => match ask {
                    Some(ask) => self.reply(ask).await,
                    None => return,
                },
                _ = tokio::time::timeout(AGES, self.log.changed()) => {
                    self.open.retain(|open| !open.is_idle() || open.asked.elapsed() < KEPT);
                    self.render(None).await;
                }
            }
        }
    }

    async fn reply(&mut self, ask: Ask) {
        // A closed channel is a request that was given up.
        match ask {
            Ask::See(view, choice, answer) => drop(answer.send(self.see(view, choice).await)),
            Ask::Act(view, deed, answer) => {
                let Reader { context, is_writable } = self.reader;
                let outcome = actions::run(context, is_writable, &view, &deed).await;
                // Before the answer, so that the page shows the change together with the outcome.
                self.render(None).await;
                drop(answer.send(outcome));
            }
            Ask::Measure(answer) => {
                drop(
                    answer.send(
                        metrics::read(self.reader.context)
                            .await
                            .map_err(|error| text::error(&error)),
                    ),
                );
            }
            Ask::Replayed(answer) => {
                let words = [
                    "audit",
                    "log",
                    "security",
                    "sign-in to agentcoord serve",
                    "a one-time address was used twice",
                ];
                // The refusal does not depend on the entry.
                drop(panes::run(self.reader.context, &words.map(str::to_owned)).await);
                answer.send(()).unwrap_or_default();
            }
        }
    }

    async fn see(&mut self, view: View, choice: Choice) -> watch::Receiver<Shown> {
        let known = self
            .open
            .iter()
            .position(|open| open.view == view && open.choice == choice);
        let is_fresh = known.is_some_and(|at| !self.open[at].is_idle());
        let at = known.unwrap_or_else(|| {
            let pages = watch::Sender::new(Shown::default());
            self.open.push(Open {
                view,
                choice,
                pages,
                asked: Instant::now(),
            });
            self.open.len() - 1
        });
        self.open[at].asked = Instant::now();
        let page = self.open[at].pages.subscribe();
        // A view that a page shows is rendered after each change, and needs nothing here.
        if !is_fresh {
            self.render(Some(at)).await;
        }
        page
    }

    /// Renders one view, or else all that pages show.
    async fn render(&self, only: Option<usize>) {
        let is_wanted = |(at, open): &(usize, &Open)| only.map_or_else(|| !open.is_idle(), |only| only == *at);
        let open: Vec<&Open> = self
            .open
            .iter()
            .enumerate()
            .filter(is_wanted)
            .map(|(_, open)| open)
            .collect();
        if open.is_empty() {
            return;
        }
        // Read once for all views, because the menu of each has the number of needs.
        let inbox = panes::run(self.reader.context, &[PANES[0].command.to_owned()]).await;
        let name = self
            .reader
            .context
            .settings()
            .root
            .file_name()
            .unwrap_or_default()
            .to_string_lossy();
        let log = self.log.borrow().clone();
        for Open {
            view, choice, pages, ..
        } in open
        {
            let content = self.reader.read(view, choice, &inbox, &log).await;
            let trouble = match &content {
                Err(error) => Some(text::error(error)),
                Ok(_) => self.reader.context.fallback_warning().await,
            };
            // Cloned, because a borrow would block the change of the value below.
            let last = pages.borrow().clone();
            let content = content.unwrap_or(last.content);
            let needs = inbox.as_ref().map_or(last.needs, |inbox| inbox.ids().len());
            let html = frame::frame((view, choice), &name, needs, trouble.as_deref(), &content).into_string();
            let mut hasher = DefaultHasher::new();
            html.hash(&mut hasher);
            let mark = format!("{:x}", hasher.finish());
            // An equal form wakes no waiting page.
            pages.send_if_modified(|shown| {
                let is_new = shown.mark != mark;
                *shown = Shown {
                    html,
                    mark,
                    content,
                    needs,
                };
                is_new
            });
        }
    }
}
