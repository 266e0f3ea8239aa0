//! Talks to ntfy, which pushes messages to phones and carries their button presses back.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read};
use std::thread;

use agentcoord_util::duration;
use agentcoord_util::environment::Environment;
use agentcoord_views::error::CliError;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc::UnboundedSender;

use super::http::{Endpoint, MIN_RETRY_DELAY, PayloadFormat};
use super::topics::Topics;
use crate::message::{Button, Decision, Message};

/// Holds the access token for a server that has user accounts.
const TOKEN_VARIABLE: &str = "AGENTCOORD_NTFY_TOKEN";

/// The space for a message in a push notification. Google's service takes 4,000 bytes and ntfy's own fields need up to
/// 700. The rest is a safety margin.
const MAX_PUSH_BYTES: usize = 3_100;
/// How much of the text a push notification repeats for an iPhone's lock screen.
const ALERT_CHARS: usize = 100;
/// A subscription is reopened after it has delivered this much.
const MAX_SUBSCRIPTION_BYTES: u64 = 1 << 20;

/// A user's topics on an ntfy server.
pub(super) struct Ntfy {
    server: String,
    message_topic: String,
    /// Where each button posts its code.
    answer_url: String,
    /// The value of the `Authorization` header, which the buttons have to send too.
    authorization: Option<String>,
}

impl Ntfy {
    pub(super) fn new(server: &str, topics: &Topics) -> Result<Self, CliError> {
        let token = Environment::process().variable(TOKEN_VARIABLE);

        Ok(Self {
            server: server.to_owned(),
            message_topic: topics.messages.clone(),
            answer_url: format!("{server}/{}", topics.answers),
            authorization: token.as_deref().map(bearer_header).transpose()?,
        })
    }

    /// Where to post messages.
    pub(super) fn publish_endpoint(&self) -> Endpoint {
        Endpoint::for_requests(self.server.clone(), self.authorization.clone())
    }

    /// Where to read button presses.
    pub(super) fn subscription_endpoint(&self) -> Endpoint {
        Endpoint::for_streaming(format!("{}/json", self.answer_url), self.authorization.clone())
    }

    fn button_action(&self, button: &Button) -> Value {
        let label = match button.decision {
            Decision::Approve => "Approve",
            Decision::Reject => "Reject",
        };
        let headers: HashMap<_, _> = self
            .authorization
            .iter()
            .map(|value| ("Authorization", value))
            .collect();

        json!({
            "action": "http",
            "label": label,
            "url": self.answer_url,
            "method": "POST",
            "headers": headers,
            "body": button.code,
            "clear": true,
        })
    }
}

impl PayloadFormat for Ntfy {
    fn to_payload(&self, message: &Message) -> Value {
        let actions: Vec<Value> = message
            .buttons
            .iter()
            .map(|button| self.button_action(button))
            .collect();

        json!({
            "topic": self.message_topic,
            "title": message.title,
            "message": message.text(),
            "priority": 4,
            "actions": actions,
        })
    }

    /// Counts bytes the way the server does. It silently truncates the text of an oversized push, but keeps the buttons.
    fn fits(&self, payload: &Value) -> bool {
        // Every field is sent as a string, once for Android and once for iOS.
        let fields = payload.as_object().into_iter().flat_map(|fields| fields.values());
        let field_bytes: usize = fields.map(|field| 2 * escaped_len(&field_text(field))).sum();

        let alert: String = field_text(&payload["message"]).chars().take(ALERT_CHARS).collect();
        let alert_bytes = escaped_len(&field_text(&payload["title"])) + escaped_len(&alert);

        field_bytes + alert_bytes <= MAX_PUSH_BYTES
    }
}

/// One line of a subscription.
#[derive(Deserialize)]
struct TopicEvent {
    id: String,
    event: String,
    #[serde(default)]
    message: String,
}

/// Subscribes to the answer topic, and forwards the code of every button that's pressed from now on.
pub(super) fn forward_button_presses(subscription: &Endpoint, codes: &UnboundedSender<String>) -> ! {
    // Earlier presses were for the buttons of other processes, whose codes we don't know.
    let mut since = (duration::now_millis() / 1_000).to_string();

    loop {
        let body = subscription.get("since", &since).into_body();
        let lines = BufReader::new(body.into_reader().take(MAX_SUBSCRIPTION_BYTES)).lines();

        // If the stream is interrupted, even in the middle of a line, the next request resumes it.
        let events = lines
            .map_while(Result::ok)
            .filter_map(|line| serde_json::from_str::<TopicEvent>(&line).ok());
        for press in events.filter(|event| event.event == "message") {
            since = press.id;
            // The receiver is only gone when the process is exiting.
            codes.send(press.message).unwrap_or_default();
        }

        // Don't hammer a server that closes every subscription right away.
        thread::sleep(MIN_RETRY_DELAY);
    }
}

fn bearer_header(token: &str) -> Result<String, CliError> {
    if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(CliError::invalid(format!(
            "{TOKEN_VARIABLE} must be an ntfy access token, such as tk_..., with no spaces"
        )));
    }
    Ok(format!("Bearer {token}"))
}

fn field_text(field: &Value) -> String {
    field.as_str().map_or_else(|| field.to_string(), str::to_owned)
}

/// Measures text as the server encodes it in JSON, which also escapes the characters that HTML treats as markup.
fn escaped_len(text: &str) -> usize {
    text.chars()
        .map(|character| match character {
            '<' | '>' | '&' => 6,
            '"' | '\\' | '\n' | '\t' => 2,
            other => other.len_utf8(),
        })
        .sum()
}
