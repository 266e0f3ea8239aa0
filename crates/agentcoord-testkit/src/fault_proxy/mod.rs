//! A network between a client and its server that fails on demand.
//!
//! Faults can be set and lifted at any time, and apply from the moment the method returns. Several faults can be set
//! together; setting one again replaces it. The proxy counts faults, so that a test can wait for them. It parses RESP
//! but does not interpret requests: it expects one reply to each, except for subscriptions, so `CLIENT REPLY OFF` would
//! confuse it.

mod frames;
mod link;
mod plan;
mod relay;

use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use crate::port::Port;
pub use plan::Requests;
use plan::{Counts, Plan};
use relay::{Relay, Shared, State};

/// A proxy with its own port and thread. Dropping it ends the thread and all connections.
#[derive(Debug)]
pub struct FaultProxy {
    port: u16,
    shared: Arc<Shared>,
    waker: UnixStream,
    thread: Option<JoinHandle<()>>,
}

impl FaultProxy {
    /// Listens on a free port of 127.0.0.1 and forwards to another port of the same address. While no server listens
    /// there, connections are accepted and reset.
    ///
    /// # Panics
    /// When the system has no free port, socket or thread.
    #[must_use]
    pub fn start(target_port: u16) -> Self {
        let listening = Port::take().expect("a free port");
        let port = listening.number();
        let shared = Arc::new(Shared::default());
        let (waker, woken) = UnixStream::pair().expect("a pair of sockets");
        waker.set_nonblocking(true).expect("a socket takes its options");
        let relay = Relay::new(target_port, listening, shared.clone(), woken).expect("the port can be listened on");
        let thread = std::thread::Builder::new()
            .name(format!("proxy-{port}"))
            .spawn(|| relay.run());
        Self {
            port,
            shared,
            waker,
            thread: Some(thread.expect("a thread")),
        }
    }

    /// Returns the port on 127.0.0.1.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the URL.
    #[must_use]
    pub fn url(&self) -> String {
        format!("redis://127.0.0.1:{}/", self.port)
    }

    /// Cuts the connection before a matching request, which never reaches the server. Earlier requests on the same
    /// connection are answered first; if one of them blocks, the cut waits for it.
    pub fn cut_requests(&self, which: Requests) {
        self.plan(|plan| plan.cut_requests = Some(which));
    }

    /// Cuts the connection before the reply to a matching request, which the server has executed. Earlier replies are
    /// passed on. Later requests on the same connection do not reach the server.
    pub fn cut_replies(&self, which: Requests) {
        self.plan(|plan| plan.cut_replies = Some(which));
    }

    /// Holds matching requests in the network, and all later ones on their connections. They stay when their client
    /// disconnects, or when [`FaultProxy::reset`] or [`FaultProxy::refuse`] closes its connection, until
    /// [`FaultProxy::release_requests`] delivers them late.
    pub fn hold_requests(&self, which: Requests) {
        self.plan(|plan| plan.hold = Some(which));
    }

    /// Delivers the held requests, and holds no further ones. See [`FaultProxy::wait_delivered`].
    pub fn release_requests(&self) {
        self.change(|state| {
            state.plan.hold = None;
            state.release = true;
        });
    }

    /// Delays all data in both directions, including data that are already on the way.
    pub fn delay(&self, delay: Duration) {
        self.plan(|plan| plan.delay = delay);
    }

    /// Passes on the replies of a connection together, once all its requests are answered. So a client sends what depends
    /// on a reply in the next round, as with a distant server.
    pub fn answer_in_rounds(&self) {
        self.plan(|plan| plan.in_rounds = true);
    }

    /// Writes at most this many bytes at once, in both directions, with a pause in which the reader usually sees them
    /// alone.
    ///
    /// # Panics
    /// When `most` is 0: use [`FaultProxy::half_open`] instead.
    pub fn slice_bytes(&self, most: usize) {
        assert!(most > 0, "slices of 0 bytes never arrive");
        self.plan(|plan| plan.slice = Some(most));
    }

    /// Stops all traffic until [`FaultProxy::heal`]. Connections are accepted and stay open, but no data and no end of
    /// a connection passes in either direction. Data sent meanwhile arrive afterwards, as after a partition.
    pub fn half_open(&self) {
        self.plan(|plan| plan.half_open = true);
    }

    /// Replaces a text in all replies, as a service does that hides facts about its servers.
    ///
    /// # Panics
    /// When the texts are equal or differ in length.
    pub fn edit_replies(&self, from: &str, to: &str) {
        self.plan(|plan| plan.reply_edits.add(from, to));
    }

    /// Replaces a text in all requests, so that the server refuses what it would accept.
    ///
    /// # Panics
    /// As [`FaultProxy::edit_replies`].
    pub fn edit_requests(&self, from: &str, to: &str) {
        self.plan(|plan| plan.request_edits.add(from, to));
    }

    /// Resets all connections and refuses new ones until [`FaultProxy::heal`]. The port stays reserved.
    pub fn refuse(&self) {
        self.change(|state| {
            state.plan.refuse = true;
            state.reset = true;
        });
    }

    /// Resets the existing connections on both sides. New ones are accepted.
    pub fn reset(&self) {
        self.change(|state| state.reset = true);
    }

    /// Lifts all faults. Forwards all data, including held and delayed data, and listens again on the same port.
    pub fn heal(&self) {
        self.change(|state| {
            state.plan = Plan::default();
            state.release = true;
        });
    }

    /// Returns how many connections were accepted.
    #[must_use]
    pub fn accepted(&self) -> usize {
        self.shared.counts().accepted
    }

    /// Returns how many round trips clients have waited for: one for each connection, and one for each round of
    /// requests. See [`FaultProxy::answer_in_rounds`].
    #[must_use]
    pub fn round_trips(&self) -> usize {
        let counts = self.shared.counts();
        counts.accepted + counts.rounds
    }

    /// Waits until this many connections were accepted since the start. Returns false after the time-out.
    #[must_use]
    pub fn wait_accepted(&self, count: usize, timeout: Duration) -> bool {
        self.wait(timeout, |counts| counts.accepted >= count)
    }

    /// Returns how many connections [`FaultProxy::cut_requests`] and [`FaultProxy::cut_replies`] have cut.
    #[must_use]
    pub fn cuts(&self) -> usize {
        self.shared.counts().cuts
    }

    /// Waits until this many connections were cut since the start. Returns false after the time-out.
    #[must_use]
    pub fn wait_cuts(&self, count: usize, timeout: Duration) -> bool {
        self.wait(timeout, |counts| counts.cuts >= count)
    }

    /// Returns how many requests [`FaultProxy::hold_requests`] has held, released or not. Requests behind them do not
    /// count.
    #[must_use]
    pub fn held(&self) -> usize {
        self.shared.counts().held
    }

    /// Waits until this many requests were held since the start. Returns false after the time-out.
    #[must_use]
    pub fn wait_held(&self, count: usize, timeout: Duration) -> bool {
        self.wait(timeout, |counts| counts.held >= count)
    }

    /// Returns how many held requests the server has answered after their release.
    #[must_use]
    pub fn delivered(&self) -> usize {
        self.shared.counts().delivered
    }

    /// Waits until the server has answered this many held requests. Returns false after the time-out.
    #[must_use]
    pub fn wait_delivered(&self, count: usize, timeout: Duration) -> bool {
        self.wait(timeout, |counts| counts.delivered >= count)
    }

    fn plan(&self, change: impl FnOnce(&mut Plan)) {
        self.change(|state| change(&mut state.plan));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        self.shared.change(&self.waker, change);
    }

    fn wait(&self, timeout: Duration, come: impl Fn(Counts) -> bool) -> bool {
        self.shared.wait(timeout, come)
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.change(|state| state.stop = true);
        let ended = self.thread.take().map(JoinHandle::join);
        if !std::thread::panicking() {
            assert!(matches!(ended, Some(Ok(()))), "the thread of the proxy has panicked");
        }
    }
}
