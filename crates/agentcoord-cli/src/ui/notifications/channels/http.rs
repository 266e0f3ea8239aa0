//! Sends messages over HTTP and receives the codes of buttons, in threads of their own.
//!
//! A server that is away delays messages and loses none: they are repeated until the server has taken them, and answers
//! are read again from the last one on.

use std::io::{BufRead, BufReader, Read};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use agentcoord::environment::Environment;
use serde::Deserialize;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use ureq::{Agent, RequestBuilder};

use super::address::host;
use super::message::{Message, Receiver};
use super::phone::Phones;
use super::topics::Topics;
use super::webhook::Webhook;
use super::{desktop, names};
use crate::error::CliError;
use crate::output::complain;
use crate::process::start_thread;

/// The variable with the access token of a server that has users.
const TOKEN: &str = "AGENTCOORD_NTFY_TOKEN";
/// The longest time that a request may take.
const REQUEST: Duration = Duration::from_secs(30);
/// The longest silence of an open subscription. Servers send a sign of life more often.
const SILENCE: Duration = Duration::from_secs(180);
/// The pauses after failures grow from the first to the second.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// The most bytes of one subscription, after which it is opened again.
const MOST: u64 = 1 << 20;

/// How servers answer a message that is too long for them: a bad request, too large, or not to be processed.
const TOO_LONG: [u16; 3] = [400, 413, 422];

/// The way to a person.
pub(super) struct Channel {
    messages: mpsc::Sender<Message>,
    /// The codes of buttons; closed for a way without buttons.
    codes: UnboundedReceiver<String>,
}

impl Channel {
    /// Opens the way to phones.
    ///
    /// # Errors
    /// When the token of the server cannot be one, or a thread cannot be started.
    pub(super) fn phone(server: &str, topics: &Topics) -> Result<Self, CliError> {
        let login = Environment::process().variable(TOKEN).map(bearer).transpose()?;
        let (answers, codes) = unbounded_channel();
        let url = format!("{server}/{}", topics.answers);
        let (stream, mine) = (format!("{url}/json"), login.clone());
        start_thread("agentcoord-answers", move || {
            subscribe(&stream, mine.as_deref(), &answers);
        })?;
        let phones = Phones {
            topic: topics.messages.clone(),
            answers: url,
            login: login.clone(),
        };
        Ok(Self {
            messages: sender(server.to_owned(), login, phones)?,
            codes,
        })
    }

    /// Opens the way to a webhook.
    ///
    /// # Errors
    /// When a thread cannot be started.
    pub(super) fn webhook(url: &str) -> Result<Self, CliError> {
        Ok(Self {
            messages: sender(url.to_owned(), None, Webhook::at(url))?,
            codes: unbounded_channel().1,
        })
    }

    /// Opens the way to the desktop of this machine.
    ///
    /// # Errors
    /// `NOT_FOUND` when it has no program for notifications.
    pub(super) fn desktop() -> Result<Self, CliError> {
        let program = desktop::program()?;
        let (messages, received) = mpsc::channel::<Message>();
        let show = move || received.into_iter().for_each(|message| desktop::show(program, message));
        start_thread("agentcoord-messages", show)?;
        Ok(Self {
            messages,
            codes: unbounded_channel().1,
        })
    }

    /// Sends a message, now or as soon as the server can be reached.
    pub(super) fn send(&self, message: Message) {
        // The thread ends with the process only.
        self.messages.send(message).unwrap_or_default();
    }

    /// Waits for the next button, and returns its code.
    pub(super) async fn tapped(&mut self) -> String {
        match self.codes.recv().await {
            Some(code) => code,
            // A closed channel answers at once, so the loop that waits for it would never rest.
            None => std::future::pending().await,
        }
    }
}

/// Returns the header with which a server of ntfy knows a user by an access token.
fn bearer(token: String) -> Result<String, CliError> {
    if token.bytes().all(|byte| byte.is_ascii_graphic()) {
        Ok(format!("Bearer {token}"))
    } else {
        Err(CliError::invalid(format!(
            "{TOKEN} must be an access token of the ntfy server, such as tk_..., without blanks"
        )))
    }
}

fn with_login<B>(request: RequestBuilder<B>, login: Option<&str>) -> RequestBuilder<B> {
    match login {
        Some(login) => request.header("Authorization", login),
        None => request,
    }
}

/// Starts a thread that posts messages in order. One that the server refuses is sent again shorter.
fn sender(
    url: String,
    login: Option<String>,
    receiver: impl Receiver + 'static,
) -> Result<mpsc::Sender<Message>, CliError> {
    let (sender, messages) = mpsc::channel::<Message>();
    let post = move || {
        let agent = names::agent(Agent::config_builder().timeout_global(Some(REQUEST)).build());
        for message in messages {
            let mut next = Some(message.fitted(&receiver));
            while let Some(message) = next {
                let refusal = persist(&url, || {
                    match with_login(agent.post(&url), login.as_deref()).send_json(receiver.body(&message)) {
                        // A refused message is refused again, so it is not repeated. 429 only asks for a pause.
                        Err(ureq::Error::StatusCode(code @ 400..=499)) if code != 429 => Ok(Some(code)),
                        outcome => outcome.map(|_| None),
                    }
                });
                let Some(code) = refusal else { break };
                next = message.halved().filter(|_| TOO_LONG.contains(&code));
                if next.is_none() {
                    let (host, title) = (host(&url), &message.title);
                    complain(&format!(
                        "warning: {host} refused the message `{title}`: HTTP {code}; `agentcoord inbox` shows what waits\n"
                    ));
                }
            }
        }
    };
    start_thread("agentcoord-messages", post)?;
    Ok(sender)
}

/// Passes on the messages of a topic, from now on.
fn subscribe(url: &str, login: Option<&str>, codes: &UnboundedSender<String>) {
    let config = Agent::config_builder()
        .timeout_connect(Some(REQUEST))
        .timeout_recv_response(Some(REQUEST));
    let agent = names::agent(config.timeout_per_read(Some(SILENCE)).build());
    // Earlier answers are for the buttons of other processes, and their codes are unknown here.
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs();
    let mut last = now.to_string();
    loop {
        persist(url, || {
            let response = with_login(agent.get(url), login).query("since", &last).call()?;
            let lines = BufReader::new(response.into_body().into_reader().take(MOST)).lines();
            // An interrupted stream continues with the next request.
            for answer in lines
                .map_while(Result::ok)
                .filter_map(|line| serde_json::from_str::<Answer>(&line).ok())
            {
                if answer.event == "message" {
                    last = answer.id;
                    codes.send(answer.message).unwrap_or_default();
                }
            }
            Ok(())
        });
        // Without a pause, a server that closes each subscription at once would be asked without end.
        thread::sleep(PAUSES.0);
    }
}

#[derive(Deserialize)]
struct Answer {
    id: String,
    event: String,
    #[serde(default)]
    message: String,
}

/// Repeats a request until it succeeds, and returns its result. The first failure is told.
fn persist<T>(url: &str, mut request: impl FnMut() -> Result<T, ureq::Error>) -> T {
    let mut pause = PAUSES.0;
    loop {
        let error = match request() {
            Ok(result) => return result,
            Err(error) => error,
        };
        if pause == PAUSES.0 {
            complain(&format!("warning: {}: {error}; trying again\n", host(url)));
        }
        thread::sleep(pause);
        pause = (pause * 2).min(PAUSES.1);
    }
}
