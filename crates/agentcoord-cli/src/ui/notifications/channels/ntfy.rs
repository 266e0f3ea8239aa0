//! Messages in the form that ntfy publishes to phones.

use std::collections::HashMap;

use serde_json::{Value, json};

use super::message::{Message, Receiver};

/// The most bytes of a message in the push that carries it. Google's service takes 4,000, of which the server's own
/// fields need up to 700; the rest is a margin.
const PUSH: usize = 3_100;
/// Characters of the text that the push repeats for the lock screen of an iPhone.
const ALERT: usize = 100;

pub(super) struct Phones {
    pub(super) topic: String,
    /// The address to which each button sends its code.
    pub(super) answers: String,
    /// What the server wants to see before it takes a code.
    pub(super) login: Option<String>,
}

impl Receiver for Phones {
    fn body(&self, message: &Message) -> Value {
        let headers = self
            .login
            .iter()
            .map(|login| ("Authorization", login))
            .collect::<HashMap<_, _>>();
        let action = |(label, code): &(&str, String)| json!({"action": "http", "label": label, "url": self.answers, "method": "POST", "headers": headers, "body": code, "clear": true});
        let actions: Vec<Value> = message.buttons.iter().map(action).collect();
        json!({"topic": self.topic, "title": message.title, "message": message.text(), "priority": 4, "actions": actions})
    }

    /// Counts as the server does, which cuts the text of a longer push without a sign, and leaves the buttons.
    fn fits(&self, body: &Value) -> bool {
        let text = |field: &Value| field.as_str().map_or_else(|| field.to_string(), str::to_owned);
        let fields = body.as_object().into_iter().flat_map(|fields| fields.values());
        let alert: String = text(&body["message"]).chars().take(ALERT).collect();
        // Every field travels as a string, once for Android and once for iOS.
        let both: usize = fields.map(|field| 2 * escaped(&text(field))).sum();
        both + escaped(&text(&body["title"])) + escaped(&alert) <= PUSH
    }
}

/// Returns the length of a text in the server's JSON, which also escapes what HTML would read as markup.
fn escaped(text: &str) -> usize {
    let length = |c: char| match c {
        '<' | '>' | '&' => 6,
        '"' | '\\' | '\n' | '\t' => 2,
        c => c.len_utf8(),
    };
    text.chars().map(length).sum()
}
