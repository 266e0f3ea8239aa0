//! Formats messages for the webhooks of chat services.

use serde_json::{Value, json};

use super::http::PayloadFormat;
use super::markup::{escape_tags, to_code_block};
use crate::message::Message;

/// Discord rejects longer messages.
const MAX_DISCORD_CHARS: usize = 2_000;
/// Slack advises against longer messages, and truncates those that are ten times as long.
const MAX_SLACK_CHARS: usize = 4_000;

/// The service behind a webhook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Webhook {
    Slack,
    Discord,
    /// A program that takes the text as it is.
    Other,
}

impl Webhook {
    /// Recognizes the service by the URL's path, which stays the same behind a proxy.
    pub(super) fn from_url(url: &str) -> Self {
        if url.contains("/services/T") {
            Self::Slack
        } else if url.contains("/api/") && url.contains("/webhooks/") {
            Self::Discord
        } else {
            Self::Other
        }
    }
}

impl PayloadFormat for Webhook {
    fn to_payload(&self, message: &Message) -> Value {
        let plain = format!("{}\n{}", message.title, message.text());
        let text = match self {
            // Slack reads links and mentions between angle brackets, even in a code block.
            Self::Slack => to_code_block(&escape_tags(&plain)),
            Self::Discord => to_code_block(&plain),
            Self::Other => plain,
        };

        // Slack reads `text`, and Discord reads `content`.
        match self {
            Self::Discord => json!({"text": text, "content": text, "allowed_mentions": {"parse": []}}),
            Self::Slack | Self::Other => json!({"text": text, "content": text}),
        }
    }

    fn fits(&self, payload: &Value) -> bool {
        let max_chars = match self {
            Self::Discord => MAX_DISCORD_CHARS,
            Self::Slack | Self::Other => MAX_SLACK_CHARS,
        };

        payload["text"]
            .as_str()
            .is_some_and(|text| text.encode_utf16().count() <= max_chars)
    }
}
