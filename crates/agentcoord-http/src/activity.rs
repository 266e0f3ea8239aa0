//! Tracks whether the server is working for a connection, or waiting for its client.
//!
//! A connection is only busy from the moment a request has arrived in full until its response is ready. The rest of the
//! time it's idle, so a client can't hold on to it by sending half a request or by not reading the response.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug)]
enum State {
    Idle { since: Instant },
    Busy,
}

/// The state of one connection. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Activity(watch::Sender<State>);

impl Activity {
    pub(crate) fn new() -> Self {
        Self(watch::Sender::new(State::Idle { since: Instant::now() }))
    }

    pub(crate) fn set_idle(&self) {
        self.0.send_replace(State::Idle { since: Instant::now() });
    }

    fn set_busy(&self) {
        self.0.send_replace(State::Busy);
    }

    /// Returns how long the connection has been idle, or `None` if it's busy.
    pub(crate) fn idle_time(&self) -> Option<Duration> {
        match *self.0.borrow() {
            State::Idle { since } => Some(since.elapsed()),
            State::Busy => None,
        }
    }

    /// Wraps the body of a new request, so that the connection becomes busy once all of it has arrived.
    pub(crate) fn track(&self, body: Incoming) -> RequestBody {
        if body.is_end_stream() {
            self.set_busy();
        } else {
            // The body gets the full timeout, however long the connection was idle before.
            self.set_idle();
        }

        RequestBody {
            body,
            activity: self.clone(),
        }
    }
}

/// The body of a request. A handler that takes a long time has to read it first, or its connection counts as idle.
#[derive(Debug)]
pub struct RequestBody {
    body: Incoming,
    activity: Activity,
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));

        if frame.is_none() || self.body.is_end_stream() {
            self.activity.set_busy();
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
