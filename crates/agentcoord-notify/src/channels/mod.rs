//! Delivers messages to phones, a webhook or the desktop, and receives button presses from phones.
//!
//! This happens on separate threads. An unreachable server delays messages but doesn't lose them: each one is retried
//! until the server accepts it, and button presses are read again from the last one that arrived.

mod desktop;
mod http;
mod markup;
mod ntfy;
mod resolver;
mod topics;
mod url;
mod webhook;

use std::sync::mpsc;

use agentcoord_views::error::CliError;
use agentcoord_views::operations::threads::start_thread;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use self::desktop::DesktopNotifier;
use self::http::Endpoint;
use self::ntfy::Ntfy;
use self::webhook::Webhook;
use crate::message::Message;

pub use self::topics::Topics;
pub use self::url::parse_url;

/// A way to reach a person.
pub struct Channel {
    outbox: mpsc::Sender<Message>,
    /// The codes of pressed buttons, if this channel has buttons.
    button_codes: Option<UnboundedReceiver<String>>,
}

impl Channel {
    /// Opens a channel to the phones that subscribe to `topics` on an ntfy server.
    pub fn open_ntfy(server: &str, topics: &Topics) -> Result<Self, CliError> {
        let ntfy = Ntfy::new(server, topics)?;

        let subscription = ntfy.subscription_endpoint();
        let (code_sender, button_codes) = unbounded_channel();
        start_thread("agentcoord-answers", move || {
            ntfy::forward_button_presses(&subscription, &code_sender);
        })?;

        let endpoint = ntfy.publish_endpoint();
        Ok(Self {
            button_codes: Some(button_codes),
            ..Self::start(move |message| endpoint.deliver(message, &ntfy))?
        })
    }

    /// Opens a channel that posts to a webhook.
    pub fn open_webhook(url: &str) -> Result<Self, CliError> {
        let webhook = Webhook::from_url(url);
        let endpoint = Endpoint::for_requests(url.to_owned(), None);

        Self::start(move |message| endpoint.deliver(message, &webhook))
    }

    /// Opens a channel to this machine's desktop.
    pub fn open_desktop() -> Result<Self, CliError> {
        let notifier = DesktopNotifier::find()?;

        Self::start(move |message| notifier.show(message))
    }

    /// Starts a thread that passes each message to `deliver`, in order.
    fn start(deliver: impl Fn(Message) + Send + 'static) -> Result<Self, CliError> {
        let (outbox, messages) = mpsc::channel();
        start_thread("agentcoord-messages", move || messages.into_iter().for_each(deliver))?;

        Ok(Self {
            outbox,
            button_codes: None,
        })
    }

    /// Sends a message now, or as soon as the server can be reached.
    pub(crate) fn send(&self, message: Message) {
        // This can't fail, because the delivery thread runs for as long as the channel exists.
        self.outbox.send(message).unwrap_or_default();
    }

    /// Waits for a button to be pressed, and returns its code. On a channel without buttons, this never returns.
    pub(crate) async fn next_button_press(&mut self) -> String {
        if let Some(codes) = &mut self.button_codes
            && let Some(code) = codes.recv().await
        {
            return code;
        }
        std::future::pending().await
    }
}
