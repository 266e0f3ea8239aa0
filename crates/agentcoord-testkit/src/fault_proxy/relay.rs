//! The proxy's thread: a single loop over all its sockets, which the test controls through a lock.
//!
//! Data moves only under the lock, so that a fault applies to everything that moves after it was set.

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{Shutdown, shutdown};

use super::link::{Link, abort};
use super::plan::{Counts, Plan};
use crate::port::Port;

/// The timeout for connecting to the server. The kernel accepts the connection even while the server is paused.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The state that the test and the thread share.
#[derive(Debug, Default)]
pub(super) struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) plan: Plan,
    pub(super) reset: bool,
    pub(super) release: bool,
    pub(super) stop: bool,
    /// Whether the thread has exited.
    exited: bool,
    counts: Counts,
    requested: u64,
    applied: u64,
}

impl Shared {
    /// Changes the thread's instructions and waits until it has applied them.
    pub(super) fn change(&self, waker: &UnixStream, change: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        change(&mut state);
        state.requested += 1;
        let requested = state.requested;

        // If the socket is full, the thread will wake up without another byte.
        drop((&*waker).write(&[1]));
        let waited = self
            .changed
            .wait_while(state, |state| state.applied < requested && !state.exited);
        drop(waited.unwrap_or_else(PoisonError::into_inner));
    }

    pub(super) fn counts(&self) -> Counts {
        self.lock().counts
    }

    /// Waits until the counts satisfy a condition. Returns false on timeout.
    pub(super) fn wait(&self, timeout: Duration, condition: impl Fn(Counts) -> bool) -> bool {
        let waited = self
            .changed
            .wait_timeout_while(self.lock(), timeout, |state| !condition(state.counts) && !state.exited);
        let state = waited.unwrap_or_else(PoisonError::into_inner).0;
        condition(state.counts)
    }

    /// Locks the state, even if the thread has panicked. Dropping the proxy joins the thread and reports the panic.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A listener that shuts its socket down on drop, even when a process that was just forked still has a copy of it.
#[derive(Debug)]
struct Listener(TcpListener);

impl Listener {
    fn bind(port: &Port) -> std::io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port.number()))?;
        listener.set_nonblocking(true)?;
        Ok(Self(listener))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        shutdown(&self.0, Shutdown::Both).expect("a listener can be shut down");
    }
}

/// The thread's state.
#[derive(Debug)]
pub(super) struct Relay {
    target: SocketAddr,
    port: Port,
    /// `None` while connections are being refused.
    listener: Option<Listener>,
    links: Vec<Link>,
    shared: Arc<Shared>,
    woken: UnixStream,
}

impl Relay {
    /// Starts listening. `woken` is the other end of the socket that [`Shared::change`] writes to.
    pub(super) fn new(target: u16, port: Port, shared: Arc<Shared>, woken: UnixStream) -> std::io::Result<Self> {
        woken.set_nonblocking(true)?;
        let target = SocketAddr::from((Ipv4Addr::LOCALHOST, target));
        let listener = Some(Listener::bind(&port)?);
        Ok(Self {
            target,
            port,
            listener,
            links: Vec::new(),
            shared,
            woken,
        })
    }

    /// Runs until the test stops the thread.
    pub(super) fn run(mut self) {
        let shared = self.shared.clone();
        let _exit_guard = ExitGuard(&shared);
        loop {
            let mut state = shared.lock();
            if state.stop {
                return;
            }

            let before = state.counts;
            self.accept(&mut state.counts);
            self.apply_instructions(&mut state);
            let State { plan, counts, .. } = &mut *state;
            self.links.retain_mut(|link| link.pump(plan, counts));

            if state.applied != state.requested || state.counts != before {
                state.applied = state.requested;
                shared.changed.notify_all();
            }

            let half_open = state.plan.half_open;
            let delay = state.plan.delay;
            drop(state);
            self.wait_for_events(half_open, delay);
        }
    }

    fn accept(&mut self, counts: &mut Counts) {
        while let Some(accepted) = self.listener.as_ref().map(|listener| listener.0.accept()) {
            match accepted {
                Ok((client, _)) => {
                    counts.accepted += 1;
                    match TcpStream::connect_timeout(&self.target, CONNECT_TIMEOUT) {
                        Ok(server) => {
                            let link = Link::new(client, server).expect("socket options can be set");
                            self.links.push(link);
                        }
                        // Once a connection has been accepted, a reset is the closest we can get to refusing it.
                        Err(_) => abort(&client),
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {}
                Err(error) => panic!("the proxy cannot accept: {error}"),
            }
        }
    }

    /// Applies any instructions that have changed since the last iteration.
    fn apply_instructions(&mut self, state: &mut State) {
        if std::mem::take(&mut state.release) {
            self.links.iter_mut().for_each(Link::release);
        }
        if state.plan.refuse {
            self.listener = None;
        } else if self.listener.is_none() {
            self.listener = Some(Listener::bind(&self.port).expect("the port is still ours"));
        }
        if std::mem::take(&mut state.reset) {
            self.links = self.links.drain(..).filter_map(Link::reset).collect();
        }
    }

    /// Waits for data to move or for new instructions.
    fn wait_for_events(&mut self, half_open: bool, delay: Duration) {
        let now = Instant::now();
        let mut sockets = vec![PollFd::new(&self.woken, PollFlags::IN)];
        if let Some(listener) = &self.listener {
            sockets.push(PollFd::new(&listener.0, PollFlags::IN));
        }

        let mut until = None;
        if !half_open {
            self.links.iter().for_each(|link| link.watch(now, &mut sockets));
            until = self.links.iter().filter_map(|link| link.next_wakeup(now, delay)).min();
        }
        let timeout =
            until.map(|until| Timespec::try_from(until.saturating_duration_since(now)).expect("a short time"));
        match poll(&mut sockets, timeout.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(error) => panic!("the proxy cannot wait for its sockets: {error}"),
        }

        let mut wakes = [0; 64];
        while self.woken.read(&mut wakes).is_ok_and(|length| length > 0) {}
    }
}

/// Wakes the waiting test when the thread exits, even if it panics.
struct ExitGuard<'a>(&'a Shared);

impl Drop for ExitGuard<'_> {
    fn drop(&mut self) {
        self.0.lock().exited = true;
        self.0.changed.notify_all();
    }
}
