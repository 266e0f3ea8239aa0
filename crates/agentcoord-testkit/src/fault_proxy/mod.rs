//! A proxy between a client and its server that injects network faults on demand.
//!
//! Faults can be set and cleared at any time, and take effect by the time the method returns. Several faults can be
//! active at once, and setting one again replaces it. The proxy counts faults so that a test can wait for them. It
//! parses RESP but doesn't interpret requests: apart from subscriptions, it expects one reply per request, so `CLIENT
//! REPLY OFF` would confuse it.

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

/// A proxy with its own port and thread. Dropping it stops the thread and closes all connections.
#[derive(Debug)]
pub struct FaultProxy {
    port: u16,
    shared: Arc<Shared>,
    waker: UnixStream,
    thread: Option<JoinHandle<()>>,
}

impl FaultProxy {
    /// Listens on a free port on 127.0.0.1 and forwards to another port at the same address. If no server is listening
    /// there, connections are accepted and then reset.
    ///
    /// # Panics
    /// If the system can't provide a port, socket or thread.
    #[must_use]
    pub fn start(target_port: u16) -> Self {
        let listening = Port::reserve().expect("a free port");
        let port = listening.number();
        let shared = Arc::new(Shared::default());

        let (waker, woken) = UnixStream::pair().expect("a pair of sockets");
        waker.set_nonblocking(true).expect("socket options can be set");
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

    /// Cuts the connection before a matching request, so that it never reaches the server. Earlier requests on the same
    /// connection get their replies first. If one of them blocks, the cut waits for it.
    pub fn cut_requests(&self, which: Requests) {
        self.update_plan(|plan| plan.cut_requests = Some(which));
    }

    /// Cuts the connection after the server has executed a matching request, but before its reply arrives. Earlier
    /// replies are forwarded. Later requests on the same connection don't reach the server.
    pub fn cut_replies(&self, which: Requests) {
        self.update_plan(|plan| plan.cut_replies = Some(which));
    }

    /// Holds matching requests in flight, along with all later requests on the same connections. They're held until
    /// [`FaultProxy::release_requests`] delivers them, even if the client disconnects, or [`FaultProxy::reset`] or
    /// [`FaultProxy::refuse`] closes its connection.
    pub fn hold_requests(&self, which: Requests) {
        self.update_plan(|plan| plan.hold = Some(which));
    }

    /// Delivers the held requests and stops holding new ones. See [`FaultProxy::wait_delivered`].
    pub fn release_requests(&self) {
        self.change(|state| {
            state.plan.hold = None;
            state.release = true;
        });
    }

    /// Delays all data in both directions, including data that's already in flight.
    pub fn delay(&self, delay: Duration) {
        self.update_plan(|plan| plan.delay = delay);
    }

    /// Forwards a connection's replies together, once all its requests have one. Anything that depends on a reply is
    /// therefore sent in the next round, as it would be with a distant server.
    pub fn answer_in_rounds(&self) {
        self.update_plan(|plan| plan.in_rounds = true);
    }

    /// Writes at most this many bytes at a time in both directions, pausing between writes so that the reader usually
    /// sees each slice separately.
    ///
    /// # Panics
    /// If `max_bytes` is 0. Use [`FaultProxy::half_open`] instead.
    pub fn slice_bytes(&self, max_bytes: usize) {
        assert!(max_bytes > 0, "slices of 0 bytes never arrive");
        self.update_plan(|plan| plan.slice = Some(max_bytes));
    }

    /// Stops all traffic until [`FaultProxy::heal`]. Connections are accepted and stay open, but neither data nor EOF
    /// gets through in either direction. Data sent in the meantime arrives afterward, as it would after a partition.
    pub fn half_open(&self) {
        self.update_plan(|plan| plan.half_open = true);
    }

    /// Replaces a string in all replies, to mimic a service that hides details about its servers.
    ///
    /// # Panics
    /// If the strings are equal or differ in length.
    pub fn edit_replies(&self, from: &str, to: &str) {
        self.update_plan(|plan| plan.reply_edits.add(from, to));
    }

    /// Replaces a string in all requests, so that the server refuses something it would otherwise accept.
    ///
    /// # Panics
    /// See [`FaultProxy::edit_replies`].
    pub fn edit_requests(&self, from: &str, to: &str) {
        self.update_plan(|plan| plan.request_edits.add(from, to));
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

    /// Clears all faults, forwards any held or delayed data, and listens on the same port again.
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

    /// Waits until this many connections have been accepted in total. Returns false on timeout.
    #[must_use]
    pub fn wait_accepted(&self, count: usize, timeout: Duration) -> bool {
        self.wait(timeout, |counts| counts.accepted >= count)
    }

    /// Returns how many connections [`FaultProxy::cut_requests`] and [`FaultProxy::cut_replies`] have cut.
    #[must_use]
    pub fn cuts(&self) -> usize {
        self.shared.counts().cuts
    }

    /// Waits until this many connections have been cut in total. Returns false on timeout.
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

    /// Waits until this many requests have been held in total. Returns false on timeout.
    #[must_use]
    pub fn wait_held(&self, count: usize, timeout: Duration) -> bool {
        self.wait(timeout, |counts| counts.held >= count)
    }

    /// Returns how many held requests the server has replied to since their release.
    #[must_use]
    pub fn delivered(&self) -> usize {
        self.shared.counts().delivered
    }

    /// Waits until the server has replied to this many held requests. Returns false on timeout.
    #[must_use]
    pub fn wait_delivered(&self, count: usize, timeout: Duration) -> bool {
        self.wait(timeout, |counts| counts.delivered >= count)
    }

    fn update_plan(&self, change: impl FnOnce(&mut Plan)) {
        self.change(|state| change(&mut state.plan));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        self.shared.change(&self.waker, change);
    }

    fn wait(&self, timeout: Duration, condition: impl Fn(Counts) -> bool) -> bool {
        self.shared.wait(timeout, condition)
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.change(|state| state.stop = true);
        let ended = self.thread.take().map(JoinHandle::join);
        if !std::thread::panicking() {
            assert!(matches!(ended, Some(Ok(()))), "the proxy thread panicked");
        }
    }
}
