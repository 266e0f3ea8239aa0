//! Messages in the forms of chat services.

use serde_json::{Value, json};

use super::message::{Message, Receiver};

/// What reads the messages behind a webhook. Slack takes the field `text`, and Discord the field `content`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Webhook {
    Slack,
    Discord,
    /// A program that takes the text as it is.
    Other,
}

impl Webhook {
    /// Recognizes a service by the path of its addresses, which stays the same behind a proxy.
    pub(super) fn at(url: &str) -> Self {
        if url.contains("/services/T") {
            Self::Slack
        } else if url.contains("/api/") && url.contains("/webhooks/") {
            Self::Discord
        } else {
            Self::Other
        }
    }
}

impl Receiver for Webhook {
    fn body(&self, message: &Message) -> Value {
        let whole = format!("{}\n{}", message.title, message.text());
        let shown = match self {
            // Slack reads links and mentions between angle brackets, also in a block of code.
            Self::Slack => code(&whole.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")),
            Self::Discord => code(&whole),
            Self::Other => whole,
        };
        match self {
            Self::Discord => json!({"text": shown, "content": shown, "allowed_mentions": {"parse": []}}),
            Self::Slack | Self::Other => json!({"text": shown, "content": shown}),
        }
    }

    fn fits(&self, body: &Value) -> bool {
        // Discord refuses longer texts. Slack advises against them, and cuts those that are ten times as long.
        let most = if *self == Self::Discord { 2_000 } else { 4_000 };
        body["text"]
            .as_str()
            .is_some_and(|text| text.encode_utf16().count() <= most)
    }
}

/// Returns a text as a block of code, in which a service reads no markup.
fn code(text: &str) -> String {
    // Backticks in the text could end the block. An invisible character separates them.
    format!("```\n{}\n```", text.replace("``", "`\u{200b}`"))
}
