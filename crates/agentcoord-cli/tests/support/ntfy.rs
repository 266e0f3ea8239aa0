//! A minimal ntfy server that accepts JSON or plain text and streams topics. It also stands in for webhooks.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Instant;

use agentcoord_testkit::TEST_TIMEOUT;
use serde_json::{Value, json};

use super::terminal::{Running, Terminal};

/// Published messages by topic, in order.
#[derive(Default)]
struct Topics {
    /// Longer bodies are rejected as bad requests.
    max_body_len: Option<usize>,
    /// The access token, without which every request is refused.
    token: Option<&'static str>,
    messages: Mutex<Vec<(String, Value)>>,
    changed: Condvar,
}

impl Topics {
    fn publish(&self, topic: &str, message: Value) {
        self.messages.lock().unwrap().push((topic.to_owned(), message));
        self.changed.notify_all();
    }

    /// Waits for a matching message after the first `seen`, and returns it with its index.
    fn wait(&self, seen: usize, is_match: impl Fn(&str, &Value) -> bool) -> Option<(usize, Value)> {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let mut messages = self.messages.lock().unwrap();

        loop {
            let found = messages
                .iter()
                .enumerate()
                .skip(seen)
                .find(|(_, (topic, message))| is_match(topic, message));
            if let Some((index, (_, message))) = found {
                return Some((index, message.clone()));
            }
            let remaining = deadline.checked_duration_since(Instant::now())?;
            messages = self.changed.wait_timeout(messages, remaining).unwrap().0;
        }
    }
}

/// A running server. Its threads run until the test process exits.
pub(crate) struct Ntfy {
    pub(crate) address: SocketAddr,
    topics: Arc<Topics>,
}

impl Ntfy {
    pub(crate) fn start(address: &str) -> Self {
        Self::listen(address, Topics::default())
    }

    /// Starts a server that rejects bodies above a size.
    pub(crate) fn with_body_limit(max_body_len: usize) -> Self {
        Self::listen(
            "127.0.0.1:0",
            Topics {
                max_body_len: Some(max_body_len),
                ..Topics::default()
            },
        )
    }

    /// Starts a server that requires an access token.
    pub(crate) fn with_token(token: &'static str) -> Self {
        Self::listen(
            "127.0.0.1:0",
            Topics {
                token: Some(token),
                ..Topics::default()
            },
        )
    }

    fn listen(address: &str, topics: Topics) -> Self {
        let listener = TcpListener::bind(address).unwrap();
        let address = listener.local_addr().unwrap();
        let topics = Arc::new(topics);

        let shared = Arc::clone(&topics);
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let topics = Arc::clone(&shared);
                std::thread::spawn(move || serve(stream, &topics));
            }
        });

        Self { address, topics }
    }

    /// Returns an address at which nothing listens.
    pub(crate) fn free_address() -> String {
        TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .to_string()
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Waits for a message to the phone with this text.
    pub(crate) fn message(&self, text: &str) -> Value {
        let is_match = |_: &str, message: &Value| message.to_string().contains(text);
        self.topics
            .wait(0, is_match)
            .unwrap_or_else(|| panic!("no message with `{text}`"))
            .1
    }

    /// Presses a button of a message, as the app does.
    pub(crate) fn press(&self, message: &Value, label: &str) {
        let buttons = message["actions"].as_array().unwrap();
        let button = buttons.iter().find(|button| button["label"] == label).unwrap();
        let url = button["url"].as_str().unwrap();
        let body = button["body"].as_str().unwrap();
        let path = url.strip_prefix(&self.url()).unwrap();
        let headers = button["headers"].as_object().unwrap().iter();
        let headers: String = headers
            .map(|(name, value)| format!("{name}: {}\r\n", value.as_str().unwrap()))
            .collect();

        let mut stream = TcpStream::connect(self.address).unwrap();
        write!(
            stream,
            "POST {path} HTTP/1.1\r\n{headers}Content-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        stream.read_to_string(&mut String::new()).unwrap();
    }
}

/// Handles one request.
fn serve(mut stream: TcpStream, topics: &Topics) {
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let mut lines = Vec::new();

    for line in reader.by_ref().lines().map_while(Result::ok) {
        if line.is_empty() {
            break;
        }
        lines.push(line);
    }

    let Some(path) = lines.first().and_then(|line| line.split(' ').nth(1)) else {
        return;
    };

    let has_token = |token| {
        lines
            .iter()
            .any(|line| line.eq_ignore_ascii_case(&format!("authorization: Bearer {token}")))
    };
    if !topics.token.is_none_or(has_token) {
        return refuse(stream, "403 Forbidden");
    }

    if lines[0].starts_with("GET") {
        let topic = path
            .trim_start_matches('/')
            .split('/')
            .next()
            .unwrap_or_default()
            .to_owned();
        return subscribe(stream, topics, &topic);
    }

    let length = lines
        .iter()
        .find_map(|line| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    if reader.read_exact(&mut body).is_err() {
        return;
    }

    if topics
        .max_body_len
        .is_some_and(|max_body_len| body.len() > max_body_len)
    {
        return refuse(stream, "400 Bad Request");
    }

    match serde_json::from_slice::<Value>(&body) {
        Ok(message @ Value::Object(_)) => {
            topics.publish(message["topic"].as_str().unwrap_or_default(), message.clone());
        }
        _ => topics.publish(
            path.trim_start_matches('/'),
            json!({"message": String::from_utf8(body).unwrap()}),
        ),
    }

    stream
        .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}")
        .unwrap_or_default();
}

fn refuse(mut stream: TcpStream, status: &str) {
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    )
    .unwrap_or_default();
}

/// Streams the messages of a topic, one per line.
fn subscribe(mut stream: TcpStream, topics: &Topics, topic: &str) {
    let head = "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{\"id\":\"open\",\"event\":\"open\"}\n";
    let mut written = stream.write_all(head.as_bytes());
    let mut seen = 0;

    while written.is_ok()
        && let Some((index, message)) = topics.wait(seen, |name, _| name == topic)
    {
        seen = index + 1;
        let line = json!({"id": seen.to_string(), "event": "message", "message": message["message"]});
        written = writeln!(stream, "{line}");
    }
}

/// Returns the text that a phone shows: ntfy.sh truncates it if the push notification exceeds 4,000 bytes.
pub(crate) fn text_shown_on_phone(message: &Value) -> String {
    let text = |field: &Value| field.as_str().unwrap().to_owned();
    let with_id = |action: &Value| {
        let mut action = action.clone();
        action["id"] = "0123456789".into();
        action
    };

    let actions: Vec<Value> = message["actions"].as_array().unwrap().iter().map(with_id).collect();
    let data = json!({
        "id": "0123456789ab", "sequence_id": "0123456789ab", "time": "1700000000", "event": "message", "tags": "",
        "click": "", "icon": "", "content_type": "", "encoding": "", "priority": message["priority"].to_string(),
        "topic": message["topic"], "title": message["title"], "message": message["message"],
        "actions": to_escaped_json(&actions.into()),
    });

    let full_text = text(&message["message"]);
    let mut payload = data.clone();
    let start: String = full_text.chars().take(100).collect();
    payload["aps"] = json!({"mutable-content": 1, "alert": {"title": message["title"], "body": start}});
    let push = json!({
        "topic": message["topic"], "data": data, "android": {"priority": "high"}, "apns": {"payload": payload},
    });

    match to_escaped_json(&push).len().checked_sub(4_000) {
        None | Some(0) => full_text,
        Some(excess) => {
            String::from_utf8_lossy(&full_text.as_bytes()[..full_text.len().saturating_sub(excess + 16)]).into_owned()
        }
    }
}

/// Serializes JSON the way ntfy does, escaping HTML's special characters.
fn to_escaped_json(value: &Value) -> String {
    value
        .to_string()
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026")
}

pub(crate) fn button_labels(message: &Value) -> Vec<&str> {
    let buttons = message["actions"].as_array().unwrap();
    buttons.iter().map(|button| button["label"].as_str().unwrap()).collect()
}

/// Starts an agent that waits for an approval.
pub(crate) fn request_approval(terminal: &Terminal, summary: &str, flags: &[&str]) -> Running {
    let args = ["approvals", "request", "deploy", summary, "--wait", "1h"];
    terminal.agent("ann").start(&[&args[..], flags].concat())
}
