//! The addresses of the server. A page, its later forms and its actions have one address: `GET` returns the page, with
//! `If-None-Match` as soon as it differs from the one that a browser has, and `POST` runs an action on what it shows.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::http::header::{CONTENT_TYPE, IF_NONE_MATCH, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use serde::Deserialize;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::actions::Deed;
use super::compress::compress;
use super::frame;
use super::gate::{Entry, Gate, pass};
use super::live::Ask;
use super::view::{Choice, View};
use crate::output;

/// The largest body of a request, in bytes.
const LARGEST: usize = 64 * 1024;
/// How long a page waits for a change. `page.js` gives up later.
const WAIT: Duration = Duration::from_secs(10);
/// Pages that wait at a time. Others get their answer at once, and ask again after a second: a browser opens only six
/// connections to a server, and all its pages share them.
const WAITING: usize = 3;

const CSS: &str = include_str!("../assets/page.css");
const SCRIPT: &str = include_str!("../assets/page.js");

#[derive(Clone)]
struct Server {
    gate: Arc<Gate>,
    asks: mpsc::Sender<Ask>,
    waiting: Arc<Semaphore>,
}

/// Returns all addresses behind the gate.
pub(super) fn all(gate: Arc<Gate>, asks: mpsc::Sender<Ask>) -> Router {
    let file = |kind: &'static str, text: &'static str| get(async move || ([(CONTENT_TYPE, kind)], text));
    Router::new()
        .route("/page.css", file("text/css; charset=utf-8", CSS))
        .route("/page.js", file("text/javascript; charset=utf-8", SCRIPT))
        .route("/session", post(enter))
        .route("/metrics", get(measure))
        .route("/", get(show))
        .route("/{*path}", get(show).post(act))
        // The last layer is the outermost: the gate sees a request before any handler.
        .layer(DefaultBodyLimit::max(LARGEST))
        .layer(from_fn_with_state(Arc::clone(&gate), pass))
        .layer(from_fn(compress))
        .with_state(Server {
            gate,
            asks,
            waiting: Arc::new(Semaphore::new(WAITING)),
        })
}

impl Server {
    /// Asks the task with the connection.
    async fn ask<T>(&self, question: impl FnOnce(oneshot::Sender<T>) -> Ask) -> Result<T, Response> {
        let (sender, answer) = oneshot::channel();
        // Without an answer, the server is about to end.
        drop(self.asks.send(question(sender)).await);
        answer
            .await
            .map_err(|_| StatusCode::SERVICE_UNAVAILABLE.into_response())
    }
}

/// Returns a page. A browser that has it already gets the next form, or hears after a while that there is none.
async fn show(
    State(server): State<Server>,
    path: Option<Path<String>>,
    Query(choice): Query<Choice>,
    headers: HeaderMap,
) -> Result<Response, Response> {
    let path = path.map(|Path(path)| path).unwrap_or_default();
    let view = View::at(&path).ok_or_else(|| (StatusCode::NOT_FOUND, "there is no such page\n").into_response())?;
    let mut shown = server.ask(|answer| Ask::See(view, choice, answer)).await?;
    let known = headers
        .get(IF_NONE_MATCH)
        .and_then(|mark| mark.to_str().ok())
        .unwrap_or_default();
    if shown.borrow().mark == known
        && let Ok(_place) = server.waiting.try_acquire()
    {
        // The form is compared again below, so it does not matter how the wait has ended.
        drop(tokio::time::timeout(WAIT, shown.wait_for(|now| now.mark != known)).await);
    }
    let now = shown.borrow();
    if now.mark == known {
        return Err(StatusCode::NOT_MODIFIED.into_response());
    }
    Ok(frame::page(&now.html, &now.mark).into_response())
}

/// Runs an action on what a page shows, and returns its outcome as a part of a page.
async fn act(State(server): State<Server>, Path(path): Path<String>, body: Bytes) -> Result<Response, Response> {
    let deed: Deed = read(&body)?;
    let view = View::at(&path).ok_or_else(|| StatusCode::NOT_FOUND.into_response())?;
    let outcome = server.ask(|answer| Ask::Act(view, deed, answer)).await?;
    Ok(match outcome {
        Ok(done) => done.into_response(),
        Err(refused) => (StatusCode::CONFLICT, refused).into_response(),
    })
}

#[derive(Deserialize)]
struct Code {
    code: String,
}

/// Trades a one-time code for the cookie.
async fn enter(State(server): State<Server>, body: Bytes) -> Result<Response, Response> {
    let Code { code } = read(&body)?;
    match server.gate.enter(&code) {
        Entry::Welcome(cookie) => {
            // The code works once, so the terminal shows the next one.
            output::complain(&format!(
                "a browser has signed in; for another one: {}\n",
                server.gate.invitation()
            ));
            Ok(([(SET_COOKIE, cookie)], "welcome\n").into_response())
        }
        Entry::Replayed => {
            server.ask(Ask::Replayed).await?;
            Err((
                StatusCode::FORBIDDEN,
                "this address was used before; the terminal shows a new one\n",
            )
                .into_response())
        }
        Entry::Wrong => Err((StatusCode::FORBIDDEN, "this address is not valid\n").into_response()),
    }
}

async fn measure(State(server): State<Server>) -> Result<Response, Response> {
    let text = server.ask(Ask::Measure).await?;
    let text = text.map_err(|why| (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response())?;
    Ok(([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response())
}

fn read<T: for<'a> Deserialize<'a>>(body: &[u8]) -> Result<T, Response> {
    serde_json::from_slice(body).map_err(|why| (StatusCode::BAD_REQUEST, format!("{why}\n")).into_response())
}
