//! Wake-ups: messages that the server pushes over the command connection.
//!
//! A wake-up only says what to read, since the state itself is in Redis. Nothing arrives while disconnected, so
//! everything is reread when a connection drops, and again once the next one has subscribed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use agentcoord_core::engine::{Wake, WakeSink};
use parking_lot::Mutex;
use redis::aio::{AsyncPushSender, SendError};
use redis::{Msg, PushInfo, PushKind};

use crate::progress::Progress;

/// The channels that each of the backend's connections subscribes to.
#[derive(Default)]
pub(crate) struct Channels {
    sink: Option<WakeSink>,
    names: Mutex<BTreeSet<String>>,
}

impl Channels {
    pub(crate) fn new(sink: WakeSink) -> Self {
        Self {
            sink: Some(sink),
            names: Mutex::default(),
        }
    }

    pub(crate) fn sink(&self) -> Option<WakeSink> {
        self.sink.clone()
    }

    /// Adds a channel for future connections to subscribe to.
    pub(crate) fn add(&self, name: &str) {
        self.names.lock().insert(name.to_owned());
    }

    pub(crate) fn remove(&self, name: &str) {
        self.names.lock().remove(name);
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.names.lock().iter().cloned().collect()
    }

    /// Wakes everything, because wake-ups may have been missed.
    pub(crate) fn wake_all(&self) {
        if let Some(sink) = &self.sink {
            sink(Wake::Everything);
        }
    }
}

/// Receives the server's push messages. It's dropped when its connection closes, for whatever reason.
pub(crate) struct PushReceiver {
    sink: Option<WakeSink>,
    is_subscribed: AtomicBool,
    /// Set on drop.
    is_closed: Arc<AtomicBool>,
    progress: Progress,
}

impl PushReceiver {
    pub(crate) fn new(sink: Option<WakeSink>, is_closed: Arc<AtomicBool>, progress: Progress) -> Self {
        Self {
            sink,
            is_subscribed: AtomicBool::new(false),
            is_closed,
            progress,
        }
    }
}

impl AsyncPushSender for PushReceiver {
    fn send(&self, push: PushInfo) -> Result<(), SendError> {
        match push.kind {
            PushKind::Subscribe => self.is_subscribed.store(true, Ordering::Relaxed),
            PushKind::Message => self.progress.discount_read(),
            _ => {}
        }
        if let (Some(sink), Some(message)) = (&self.sink, Msg::from_push_info(push)) {
            sink(message.get_payload().map_or(Wake::Everything, Wake::Topic));
        }
        Ok(())
    }
}

impl Drop for PushReceiver {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::Release);
        // Without a subscription, nothing relies on this connection's wake-ups.
        if *self.is_subscribed.get_mut()
            && let Some(sink) = &self.sink
        {
            sink(Wake::Everything);
        }
    }
}
