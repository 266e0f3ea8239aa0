//! Tells a busy connection from a dead one.
//!
//! Calls share a connection, so one may wait a long time for those ahead of it. It only times out once the whole
//! connection has stopped making progress, which is one of two things:
//!
//! - Part of a reply arrives. A wake-up doesn't count, because it doesn't show that our requests are getting through.
//! - The other end accepts more of a request that's too large to send at once. This stops counting as soon as a whole
//!   request is waiting for its reply, because a frozen server's kernel keeps accepting data.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep_until};

/// When a connection last made progress. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Progress(Arc<Mutex<History>>);

#[derive(Debug)]
struct History {
    current: State,
    /// What `current` reverts to if the last read turns out to be a wake-up.
    before_read: State,
}

#[derive(Clone, Copy, Debug)]
struct State {
    progress_at: Instant,
    /// Whether a whole request has been sent since the last read.
    is_reply_due: bool,
}

impl State {
    fn fresh() -> Self {
        Self {
            progress_at: Instant::now(),
            is_reply_due: false,
        }
    }
}

impl Progress {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(History {
            current: State::fresh(),
            before_read: State::fresh(),
        })))
    }

    /// Awaits an exchange. Returns `None` if the connection makes no progress for `timeout` in the meantime.
    pub(crate) async fn unless_stalled<T>(&self, timeout: Duration, exchange: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            outcome = exchange => {
                self.record_reply();
                Some(outcome)
            }
            () = self.wait_for_stall(timeout) => None,
        }
    }

    async fn wait_for_stall(&self, timeout: Duration) {
        let mut since = Instant::now();
        loop {
            let deadline = (since + timeout).max(Instant::now());
            sleep_until(deadline).await;

            // If the timer is late, this process was suspended or starved, and replies may be waiting in the socket.
            // That time isn't the server's fault.
            tokio::time::sleep(deadline.elapsed().min(timeout)).await;

            let latest = self.0.lock().current.progress_at;
            if latest <= since {
                return;
            }
            since = latest;
        }
    }

    fn record_read(&self) {
        let mut history = self.0.lock();
        history.before_read = history.current;
        history.current = State::fresh();
    }

    /// Takes back the last read, because it carried a wake-up.
    pub(crate) fn discount_read(&self) {
        let mut history = self.0.lock();
        history.current = history.before_read;
    }

    /// Records a whole reply, which counts even if it arrived in the same read as a wake-up.
    fn record_reply(&self) {
        let mut history = self.0.lock();
        history.current = State::fresh();
        history.before_read = history.current;
    }

    fn record_partial_request(&self) {
        let mut history = self.0.lock();
        if !history.current.is_reply_due {
            history.current.progress_at = Instant::now();
        }
    }

    fn record_whole_request(&self) {
        self.0.lock().current.is_reply_due = true;
    }
}

/// A socket that records its progress.
pub(crate) struct Monitored<S> {
    socket: S,
    progress: Progress,
    /// Whether the last write had to wait for the other end.
    was_blocked: bool,
    /// Whether part of a request has been written. The client flushes after the last part.
    is_sending: bool,
}

impl<S> Monitored<S> {
    pub(crate) fn new(socket: S, progress: Progress) -> Self {
        Self {
            socket,
            progress,
            was_blocked: false,
            is_sending: false,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Monitored<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;

        self.progress.record_read();
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Monitored<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write(cx, bytes);

        // A write that didn't have to wait has only reached our own kernel.
        if written.is_ready() && self.was_blocked {
            self.progress.record_partial_request();
        }
        self.was_blocked = written.is_pending();
        self.is_sending = true;
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_sending && !self.was_blocked {
            self.is_sending = false;
            self.progress.record_whole_request();
        }
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
