//! The event loop: redraws the screen after every key and every change in the workspace.

use std::time::Duration;

use agentcoord::settings::keys::APPROVERS;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::feed::EventLog;
use agentcoord_views::panes::actions::{Access, ActionKind};
use agentcoord_views::panes::request::Request;
use futures_util::future::LocalBoxFuture;
use tokio::sync::watch;

use super::draw::draw_screen;
use super::keyboard::Keyboard;
use super::keys::{Effect, handle_event};
use super::screen::Screen;
use super::snapshot::Snapshot;
use super::state::{Outcome, State};
use crate::process::StopConditions;

/// The longest time between two refreshes. Relative times go stale and agents hang without any event.
const MAX_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct App<'a> {
    context: &'a Context,
    log: watch::Receiver<EventLog>,
    screen: Screen,
    keyboard: Keyboard,
    state: State,
    /// The snapshot being loaded. Keys are handled in the meantime, so a slow backend never delays them.
    loading: Option<LocalBoxFuture<'a, Snapshot>>,
    /// Whether something has changed since the last load began.
    is_stale: bool,
}

impl<'a> App<'a> {
    /// Takes over the terminal.
    pub(super) fn open(context: &'a Context, log: watch::Receiver<EventLog>, access: Access) -> Result<Self, CliError> {
        Ok(Self {
            context,
            log,
            screen: Screen::open()?,
            keyboard: Keyboard::open()?,
            state: State {
                access,
                ..State::default()
            },
            loading: None,
            is_stale: true,
        })
    }

    /// Runs until the user quits or a signal arrives.
    pub(super) async fn run(&mut self) -> Result<Exit, CliError> {
        let mut stop = StopConditions::for_output()?;
        let mut query = self.state.query();

        loop {
            self.screen.draw(|frame| draw_screen(frame, &mut self.state))?;

            if self.state.query() != query {
                // Any load in progress is for another tab or row.
                query = self.state.query();
                self.restart_loading();
            }
            if self.is_stale && self.loading.is_none() {
                self.is_stale = false;
                self.loading = Some(Box::pin(Snapshot::load(self.context, self.log.clone(), query.clone())));
            }

            let effect = tokio::select! {
                effect = self.wait_for_update() => effect?,
                exit = stop.next() => return Ok(exit),
            };
            match effect {
                Effect::None => {}
                Effect::Quit => return Ok(Exit::Done),
                Effect::Suspend => self.screen.suspend().await?,
                Effect::RunAction { kind, requests } => self.run_action(kind, requests).await?,
            }
        }
    }

    /// Waits for a key, a loaded snapshot or a reason to refresh, and updates the state.
    async fn wait_for_update(&mut self) -> Result<Effect, CliError> {
        let loaded = async {
            match &mut self.loading {
                Some(loading) => loading.await,
                None => std::future::pending().await,
            }
        };

        tokio::select! {
            event = self.keyboard.next_event() => return Ok(handle_event(&mut self.state, &event?)),
            snapshot = loaded => {
                self.loading = None;
                self.state.apply_snapshot(snapshot);
            }
            // This can't fail, because the sender outlives the app.
            _ = self.log.changed() => self.is_stale = true,
            () = tokio::time::sleep(MAX_REFRESH_INTERVAL) => self.is_stale = true,
        }
        Ok(Effect::None)
    }

    /// Abandons the load in progress, so that a new one starts right away.
    fn restart_loading(&mut self) {
        self.loading = None;
        self.is_stale = true;
    }

    /// Runs the requests of a confirmed action, and shows how each one went.
    async fn run_action(&mut self, kind: ActionKind, requests: Vec<Request>) -> Result<(), CliError> {
        // Any load in progress would be outdated, and nothing polls it in the meantime.
        self.restart_loading();

        let context = self.context.for_action().await;
        let votes_are_signed = context
            .as_ref()
            .is_ok_and(|context| context.settings().value(APPROVERS).is_some());
        let running = run_in_order(context.as_ref(), requests);

        // To sign a vote, `ssh-keygen` may need the terminal to ask for a passphrase or a touch of a security key.
        let outcomes = if kind.is_vote() && votes_are_signed {
            self.screen.release_during(running).await?
        } else {
            running.await
        };
        self.state.show_outcomes(&outcomes);
        Ok(())
    }
}

async fn run_in_order(context: Result<&Context, &CliError>, requests: Vec<Request>) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    for request in requests {
        let result = match context {
            Ok(context) => request.run(context).await,
            Err(error) => Err(error.clone()),
        };
        outcomes.push(Outcome {
            command: request.command(),
            result,
        });
    }
    outcomes
}
