//! The dashboard's routes.
//!
//! A page, its updates and its actions share one URL. `GET` returns the page, `GET` with `If-None-Match` waits until it
//! changes, and `POST` runs an action on the row that it shows.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_views::output::text;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::http::header::{CONTENT_TYPE, IF_NONE_MATCH};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use super::auth::{Authenticator, HEALTH_PATH, METRICS_PATH, SignIn, authenticate};
use super::compression::compress_response;
use crate::actions::{ActionForm, ActionOutcome};
use crate::html::layout::render_document;
use crate::renderer::Request;
use crate::view::{View, ViewParams};

const MAX_BODY_BYTES: usize = 64 * 1024;
/// The reply to a question can be as large as a payload, and its JSON is escaped once more on the way.
const MAX_ACTION_BYTES: usize = 2 * agentcoord::core::limits::BLOB_BYTES;
/// How long a page waits for a change. The timeout in `page.js` is longer than this.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(10);
/// How many pages may wait at once. A browser only opens six connections to a server and all its tabs share them, so
/// any other page gets an immediate response and polls again after a second.
const MAX_LONG_POLLS: usize = 3;

const STYLESHEET: &str = include_str!("../assets/page.css");
const SCRIPT: &str = include_str!("../assets/page.js");
const CHARTS_STYLESHEET: &str = include_str!("../assets/charts.css");
const STORY_STYLESHEET: &str = include_str!("../assets/story.css");
const TASKS_STYLESHEET: &str = include_str!("../assets/tasks.css");
const CHARTS_SCRIPT: &str = include_str!("../assets/charts.js");

/// A response, which is an `Err` when the handler returns early.
type HandlerResult = Result<Response, Response>;

#[derive(Clone)]
struct Server {
    auth: Arc<Authenticator>,
    renderer: mpsc::Sender<Request>,
    is_healthy: watch::Receiver<bool>,
    long_polls: Arc<Semaphore>,
    announce: fn(&str),
}

impl Server {
    /// Sends a request to the renderer, and waits for its reply.
    async fn ask_renderer<T>(&self, build_request: impl FnOnce(oneshot::Sender<T>) -> Request) -> Result<T, Response> {
        // The renderer only goes away when the server is shutting down.
        let unavailable = || StatusCode::SERVICE_UNAVAILABLE.into_response();

        let (sender, reply) = oneshot::channel();
        self.renderer
            .send(build_request(sender))
            .await
            .map_err(|_| unavailable())?;
        reply.await.map_err(|_| unavailable())
    }
}

pub(crate) fn build_router(
    auth: Arc<Authenticator>,
    renderer: mpsc::Sender<Request>,
    is_healthy: watch::Receiver<bool>,
    announce: fn(&str),
) -> Router {
    Router::new()
        .route("/page.css", static_file("text/css; charset=utf-8", STYLESHEET))
        .route("/page.js", static_file("text/javascript; charset=utf-8", SCRIPT))
        .route("/story.css", static_file("text/css; charset=utf-8", STORY_STYLESHEET))
        .route("/tasks.css", static_file("text/css; charset=utf-8", TASKS_STYLESHEET))
        .route("/charts.css", static_file("text/css; charset=utf-8", CHARTS_STYLESHEET))
        .route(
            "/charts.js",
            static_file("text/javascript; charset=utf-8", CHARTS_SCRIPT),
        )
        .route("/session", post(sign_in))
        .route(METRICS_PATH, get(get_metrics))
        .route(HEALTH_PATH, get(get_health))
        .route("/", get(get_page))
        .route(
            "/{*path}",
            get(get_page)
                .post(post_action)
                .layer(DefaultBodyLimit::max(MAX_ACTION_BYTES)),
        )
        // Later layers wrap earlier ones, so a request is authenticated before it reaches any handler.
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(from_fn_with_state(Arc::clone(&auth), authenticate))
        .layer(from_fn(compress_response))
        .with_state(Server {
            auth,
            renderer,
            is_healthy,
            long_polls: Arc::new(Semaphore::new(MAX_LONG_POLLS)),
            announce,
        })
}

fn static_file(content_type: &'static str, contents: &'static str) -> MethodRouter<Server> {
    get(async move || ([(CONTENT_TYPE, content_type)], contents))
}

/// Returns a page. If the browser already has this version, it gets the next one, or Not Modified after a while.
async fn get_page(
    State(server): State<Server>,
    path: Option<Path<String>>,
    Query(params): Query<ViewParams>,
    headers: HeaderMap,
) -> HandlerResult {
    let path = path.map(|Path(path)| path).unwrap_or_default();
    let view = View::from_path(&path).ok_or_else(|| (StatusCode::NOT_FOUND, "page not found\n").into_response())?;
    let mut rendered = server
        .ask_renderer(|reply| Request::Subscribe { view, params, reply })
        .await?;

    let browser_etag = headers
        .get(IF_NONE_MATCH)
        .and_then(|etag| etag.to_str().ok())
        .unwrap_or_default();
    if rendered.borrow().etag == browser_etag
        && let Ok(_permit) = server.long_polls.try_acquire()
    {
        // It doesn't matter how the wait ends, because the versions are compared again below.
        let changed = rendered.wait_for(|current| current.etag != browser_etag);
        drop(tokio::time::timeout(LONG_POLL_TIMEOUT, changed).await);
    }

    let current = rendered.borrow();
    if current.etag == browser_etag {
        return Ok(StatusCode::NOT_MODIFIED.into_response());
    }
    let body = maud::Html::from_already_escaped(current.html.clone());
    Ok(render_document(&body, &current.etag).into_response())
}

/// Runs an action on the row that a page shows, and returns the outcome as an HTML fragment.
async fn post_action(State(server): State<Server>, Path(path): Path<String>, body: Bytes) -> HandlerResult {
    let form: ActionForm = parse_json(&body)?;
    let view = View::from_path(&path).ok_or_else(|| StatusCode::NOT_FOUND.into_response())?;

    let outcome = server
        .ask_renderer(|reply| Request::RunAction { view, form, reply })
        .await?;
    Ok(match outcome {
        ActionOutcome::Done(html) => html.into_response(),
        ActionOutcome::Failed(html) => (StatusCode::CONFLICT, html).into_response(),
    })
}

#[derive(Deserialize)]
struct SignInForm {
    code: String,
}

/// Exchanges a one-time code for the session secret.
async fn sign_in(State(server): State<Server>, body: Bytes) -> HandlerResult {
    let SignInForm { code } = parse_json(&body)?;

    Ok(match server.auth.redeem_code(&code) {
        SignIn::Accepted { session_secret } => {
            // That code is used up now, so print the next one.
            let next_url = server.auth.sign_in_url();
            (server.announce)(&format!("a browser signed in; to sign in another, open: {next_url}\n"));

            session_secret.into_response()
        }
        SignIn::Replayed => {
            server
                .ask_renderer(|reply| Request::AuditReplayedCode { reply })
                .await?;

            let message = "this link has already been used; there's a new one in the terminal\n";
            (StatusCode::FORBIDDEN, message).into_response()
        }
        SignIn::Invalid => (StatusCode::FORBIDDEN, "this sign-in link is not valid\n").into_response(),
    })
}

async fn get_metrics(State(server): State<Server>) -> HandlerResult {
    let metrics = server.ask_renderer(|reply| Request::ReadMetrics { reply }).await?;

    Ok(match metrics {
        Ok(metrics) => ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], metrics).into_response(),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", text::error(&error))).into_response(),
    })
}

/// Anyone can request this, so it never says why the backend is unavailable.
async fn get_health(State(server): State<Server>) -> (StatusCode, &'static str) {
    if *server.is_healthy.borrow() {
        (StatusCode::OK, "ok\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "unavailable\n")
    }
}

fn parse_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, Response> {
    serde_json::from_slice(body).map_err(|error| (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response())
}
