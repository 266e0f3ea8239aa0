//! Tells people which workspace they're in, whenever that may not be the one that they meant.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use agentcoord_core::{Result, boxed};
use agentcoord_redis::ProbeResult;
use agentcoord_redis::discovery::{ActiveNamespace, list_namespaces, read_if_active};
use agentcoord_system::fork::PerProcess;
use parking_lot::Mutex;

use super::Connection;
use crate::backend::engine::Serving;
use crate::backend::host::left_behind::{LeftBehind, find_left_behind};
use crate::backend::host::naming::{DEFAULT_NAMESPACE, implies_default};
use crate::backend::host::{Host, SHARED_OWNER, error_reason};
use crate::backend::outage::describe_outage;
use crate::paths::workspace::is_in_repository;

/// How long the search for other workspaces may delay a program.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

/// Something to know about the workspace that a connection has opened. Each URL is without its secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Advisory {
    /// No namespace was given, so the URL means `default`.
    UsesDefault { url: String },
    /// The URL would mean `default`, but the directory already had a workspace.
    KeepsOwn { namespace: String },
    /// Another workspace on the same server has agents.
    Neighbor { url: String, neighbor: ActiveNamespace },
    /// The namespace is new here, and the directory has tasks in another one.
    LeftBehind(LeftBehind),
    /// The directory has tasks from before it joined a repository that has another workspace.
    BeforeGit { state_dir: PathBuf },
    /// The server doesn't have a workspace that this machine has seen there.
    Lost { url: String, namespace: String },
}

impl fmt::Display for Advisory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UsesDefault { url } => write!(
                f,
                "using the namespace `{DEFAULT_NAMESPACE}` in {url}; to choose another, add ?namespace=NAME to the URL"
            ),
            Self::KeepsOwn { namespace } => write!(
                f,
                "this directory keeps its existing workspace (namespace `{namespace}`), but other programs with this \
                 URL use `{DEFAULT_NAMESPACE}`; to share theirs, set AGENTCOORD_NAMESPACE={DEFAULT_NAMESPACE}"
            ),
            Self::Neighbor { url, neighbor } if neighbor.owner == SHARED_OWNER => write!(
                f,
                "the namespace `{name}` in {url} has agents, but this is a separate workspace; to share their locks \
                 and tasks, set the namespace to `{name}` (AGENTCOORD_NAMESPACE={name})",
                name = neighbor.name
            ),
            // That workspace has a fallback, so no other directory can join it.
            Self::Neighbor { url, .. } => write!(
                f,
                "agents in another directory also use {url}, but this is a separate workspace; to share locks and \
                 tasks, give every program the same namespace (AGENTCOORD_NAMESPACE=shared)"
            ),
            Self::LeftBehind(tasks) => tasks.fmt(f),
            Self::BeforeGit { state_dir } => write!(
                f,
                "this directory has unfinished tasks in its workspace from before `git init`; to finish or cancel \
                 them, set AGENTCOORD_STATE_DIR={}",
                state_dir.display()
            ),
            Self::Lost { url, namespace } => write!(
                f,
                "the namespace `{namespace}` disappeared from {url}, so its earlier data was lost or deleted"
            ),
        }
    }
}

#[doc(hidden)]
impl Connection {
    /// Returns the advisories for this workspace. This only calls Redis if the workspace is new or doesn't exist.
    #[boxed]
    pub async fn advisories(&self) -> Vec<Advisory> {
        let host = self.host();
        // If the workspace can't be opened, the first real call on the connection reports the error.
        let Ok(opened) = self.opened().await else {
            return Vec::new();
        };
        let config = host.config();
        let namespace = self.namespace().to_owned();
        let mut advisories = Vec::new();

        // Another namespace that can't be read mustn't keep this one from being used.
        if host.is_new()
            && config.namespace.is_some()
            && let Ok(Some(tasks)) = find_left_behind(host).await
        {
            advisories.push(Advisory::LeftBehind(tasks));
        }

        let Some(url) = opened.serving.redis.clone() else {
            return advisories;
        };

        if host.url().is_ok_and(|url| implies_default(config, &url)) {
            if namespace != DEFAULT_NAMESPACE && config.redis_url.is_some() {
                advisories.push(Advisory::KeepsOwn { namespace });
            } else if host.is_new() {
                advisories.push(Advisory::UsesDefault { url });
            }
        }

        // A new workspace whose namespace nobody chose may have been meant to be one that's already on the server.
        let is_new_on_redis = host.is_new() && host.was_absent() && !opened.serving.degraded;
        if is_new_on_redis && config.namespace.is_none() {
            advisories.extend(report_neighbor(host, find_neighbor(host)).await);
        } else if opened.is_absent() {
            advisories.extend(self.explain_empty_workspace().await);
        }
        advisories
    }

    /// Points somebody who sees an empty workspace to `default`, if that has agents.
    #[boxed]
    pub async fn explain_empty_workspace(&self) -> Option<Advisory> {
        report_neighbor(self.host(), find_default(self.host())).await
    }

    /// Says so if this process has found that the workspace had disappeared from its server.
    pub fn loss_advisory(&self) -> Option<Advisory> {
        let host = self.host();
        (host.was_absent() && !host.is_new()).then(|| Advisory::Lost {
            url: host.redacted_url(),
            namespace: self.namespace().to_owned(),
        })
    }

    /// Logs the advisories and the server's risks as warnings, each once per process.
    #[boxed]
    pub(crate) async fn log_advisories(&self) {
        let advisories = self.advisories().await.into_iter().chain(self.loss_advisory());
        let mut warnings: Vec<String> = advisories.map(|advisory| advisory.to_string()).collect();
        if let Ok(opened) = self.opened().await {
            for risk in opened.risks() {
                warnings.push(format!("{risk}; {}", risk.advice(self.shown_redis_url())));
            }
            warnings.extend(explain_fallback(self.host(), &opened.serving).await);
        }

        for warning in warnings {
            warn_once(&warning);
        }
    }
}

/// Logs a warning, unless this process already has.
pub(crate) fn warn_once(warning: &str) {
    static LOGGED: PerProcess<Mutex<BTreeSet<String>>> = PerProcess::new();

    if LOGGED.get_or_init(Mutex::default).lock().insert(warning.to_owned()) {
        tracing::warn!("{warning}");
    }
}

/// Says so if the workspace is on SQLite although it has a Redis URL.
async fn explain_fallback(host: &Host, serving: &Serving) -> Option<String> {
    let url = serving.redis.as_ref().filter(|_| serving.degraded)?;
    let Err(error) = host.probe().await.and_then(ProbeResult::into_server_info) else {
        return Some(format!(
            "{url} is reachable, but this workspace is still using SQLite; to move it now: agentcoord store use redis"
        ));
    };

    // If this process has just failed over, it has already announced that.
    let row = host.namespace().mode_row().ok()??;
    let has_failed_over = row.instance.is_some() && row.reported_by.as_deref() == Some(host.reporter());
    (!has_failed_over && serving.by_hand.is_none()).then(|| describe_outage(url, &error_reason(&error)))
}

/// Runs a search for another workspace, and reports the one that it finds.
///
/// This is only a hint, so errors and timeouts are just logged. For example, a Redis user may only be allowed to read
/// its own keys.
async fn report_neighbor(
    host: &Host,
    search: impl Future<Output = Result<Option<ActiveNamespace>>>,
) -> Option<Advisory> {
    match tokio::time::timeout(SEARCH_TIMEOUT, search).await {
        Ok(Ok(neighbor)) => Some(Advisory::Neighbor {
            url: host.redacted_url(),
            neighbor: neighbor?,
        }),
        failure => {
            tracing::debug!(?failure, "could not look for other workspaces");
            None
        }
    }
}

async fn find_default(host: &Host) -> Result<Option<ActiveNamespace>> {
    if host.namespace().name() == DEFAULT_NAMESPACE {
        return Ok(None);
    }
    read_if_active(&host.url()?, DEFAULT_NAMESPACE, host.deadlines()).await
}

/// Finds an active workspace that the user may have meant to share. Two git repositories are separate on purpose, so
/// apart from `default`, a workspace only counts if it or this one is outside git.
async fn find_neighbor(host: &Host) -> Result<Option<ActiveNamespace>> {
    // This is the likeliest one, and the list may not include it.
    if let Some(default) = find_default(host).await? {
        return Ok(Some(default));
    }

    let url = host.url()?;
    let is_outside_git = !is_in_repository(&host.config().root);
    let mut names = list_namespaces(&url, host.deadlines()).await?;
    names.remove(host.namespace().name());

    for name in names {
        if let Some(other) = read_if_active(&url, &name, host.deadlines()).await?
            && (is_outside_git || other.is_outside_git)
        {
            return Ok(Some(other));
        }
    }
    Ok(None)
}
