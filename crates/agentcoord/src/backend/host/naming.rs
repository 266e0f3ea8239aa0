//! Chooses the namespace and the backend when the settings don't name them.
//!
//! A state directory normally has a namespace of its own, with a random name. That would keep containers apart, since
//! they have nothing in common but a URL. So outside git, a shared server's URL means the namespace `default`.

use std::path::Path;

use agentcoord_core::{Error, Result};
use agentcoord_fs::{ModeEngine, Namespace, StateDir};
use agentcoord_redis::RedisUrl;

use super::servers::remembers;
use crate::backend::config::{BackendChoice, Config};
use crate::paths::workspace::{Workspace, is_in_repository};

/// The namespace that programs outside git share.
pub(crate) const DEFAULT_NAMESPACE: &str = "default";

/// Returns the name of the namespace that `config` selects. `url` is its parsed URL.
pub(super) fn choose_name(config: &Config, url: Option<&RedisUrl>, state_dir: &StateDir) -> Result<String> {
    match &config.namespace {
        Some(name) => Ok(name.clone()),
        None if uses_default(config, url, state_dir)? => Ok(DEFAULT_NAMESPACE.to_owned()),
        None => state_dir.default_namespace(None),
    }
}

/// Returns which backends a new workspace gets from these settings, which is never [`BackendChoice::Auto`].
///
/// A namespace is named so that others can use it, and they may reach the same server through a tunnel or a sidecar. So
/// a server is only taken to be private if it's on this machine, and nobody has named the namespace.
pub(crate) fn implied_backend(backend: BackendChoice, namespace: Option<&str>, url: &RedisUrl) -> BackendChoice {
    match backend {
        BackendChoice::Auto if url.is_local() && !is_named(namespace, url) => BackendChoice::Fallback,
        BackendChoice::Auto => BackendChoice::Redis,
        chosen => chosen,
    }
}

/// Returns whether these settings select the same workspace wherever they're used.
pub(crate) fn names_shared_workspace(backend: BackendChoice, namespace: Option<&str>, url: &RedisUrl) -> bool {
    is_named(namespace, url) && implied_backend(backend, namespace, url) == BackendChoice::Redis
}

fn is_named(namespace: Option<&str>, url: &RedisUrl) -> bool {
    namespace.is_some() || url.namespace().is_some()
}

fn is_shared(config: &Config, url: &RedisUrl) -> bool {
    implied_backend(config.backend, config.namespace.as_deref(), url) == BackendChoice::Redis
}

/// Returns whether these settings would mean [`DEFAULT_NAMESPACE`] in a directory that has no workspace yet.
pub(crate) fn implies_default(config: &Config, url: &RedisUrl) -> bool {
    is_shared(config, url) && !is_named(config.namespace.as_deref(), url) && !is_in_repository(&config.root)
}

/// Prepares to use a workspace that was found from the directory alone, because no setting names a state directory.
///
/// # Errors
/// `Refused` if the directory is a worktree whose repository is missing. It would get a workspace of its own, and grant
/// locks that the repository's agents hold.
pub(crate) fn settle_discovered(workspace: &Workspace, config: &Config) -> Result<()> {
    if let Some(gitfile) = &workspace.broken_gitfile {
        let url = config.redis_url.as_deref().and_then(|url| RedisUrl::parse(url).ok());
        if !url.is_some_and(|url| names_shared_workspace(config.backend, config.namespace.as_deref(), &url)) {
            return Err(missing_repository_error(gitfile, &workspace.state_dir));
        }
    }

    if workspace.has_earlier_state && workspace.state_dir == config.state_dir {
        // Only a directory outside git would choose `default` by itself.
        let state_dir = StateDir::open(&workspace.state_dir)?;
        if open_default_if_written(&state_dir)?.is_some() && open_own_if_used(&state_dir)?.is_none() {
            state_dir.set_default_namespace(DEFAULT_NAMESPACE)?;
        }

        if let Err(error) = workspace.record_state_dir() {
            // The repository may be read-only. The next process will find the state in the same way as this one.
            tracing::debug!(%error, "could not record the state directory in the repository");
        }
    }
    Ok(())
}

fn missing_repository_error(gitfile: &Path, own_state_dir: &Path) -> Error {
    let state_dir = if StateDir::exists(own_state_dir) {
        format!(
            "a state directory (this directory has used {})",
            own_state_dir.display()
        )
    } else {
        "a state directory".to_owned()
    };

    let reason = format!(
        "{} points to a git repository that isn't there, so its workspace can't be found; mount the repository or run \
         `git worktree repair`, set AGENTCOORD_STATE_DIR to {state_dir}, or set AGENTCOORD_REDIS_URL and \
         AGENTCOORD_NAMESPACE to use a shared server",
        gitfile.display()
    );
    Error::Refused {
        policy: "missing_repository",
        reason,
    }
}

/// Fails if `config` would select [`DEFAULT_NAMESPACE`]. Call this if its URL comes from `REDIS_URL`, which unrelated
/// programs may inherit without anybody meaning them to share a workspace.
pub(crate) fn refuse_inherited_default(config: &Config) -> Result<()> {
    // An invalid URL is reported when connecting.
    let Some(Ok(url)) = config.redis_url.as_deref().map(RedisUrl::parse) else {
        return Ok(());
    };
    if !implies_default(config, &url) {
        return Ok(());
    }
    if config.state_dir.exists() && !uses_default(config, Some(&url), &StateDir::open(&config.state_dir)?)? {
        return Ok(());
    }

    let reason = format!(
        "REDIS_URL points to {url}, but may be meant for another program; to share a workspace on that server, set \
         AGENTCOORD_REDIS_URL to the same URL, or set AGENTCOORD_NAMESPACE={DEFAULT_NAMESPACE}; to stay on this \
         machine, set AGENTCOORD_BACKEND=sqlite"
    );
    Err(Error::Refused {
        policy: "no_namespace",
        reason,
    })
}

/// Returns whether settings that don't name a namespace select [`DEFAULT_NAMESPACE`] in this state directory.
fn uses_default(config: &Config, url: Option<&RedisUrl>, state_dir: &StateDir) -> Result<bool> {
    match url {
        Some(url) if config.backend != BackendChoice::Sqlite => uses_default_on(url, config, state_dir),
        _ => remembers_default(config, state_dir),
    }
}

/// Decides for a process that has been given a Redis URL and may use it.
fn uses_default_on(url: &RedisUrl, config: &Config, state_dir: &StateDir) -> Result<bool> {
    if !implies_default(config, url) {
        return Ok(false);
    }

    match open_own_if_used(state_dir)? {
        // The directory has no workspace of its own to keep.
        None => Ok(true),
        // The directory's own workspace already uses this server.
        Some(own) if remembers(&own, url)? => Ok(false),
        // The directory keeps its own workspace, unless it has also written to `default`. In that case, trying
        // something out locally mustn't move a service that runs here to a different workspace.
        Some(_) => Ok(open_default_if_written(state_dir)?.is_some()),
    }
}

/// Decides for a process that has no Redis URL to go by. It gets `default` if this directory has written to that
/// namespace and has no workspace of its own.
fn remembers_default(config: &Config, state_dir: &StateDir) -> Result<bool> {
    if is_in_repository(&config.root) {
        return Ok(false);
    }
    let Some(default) = open_default_if_written(state_dir)? else {
        return Ok(false);
    };

    let is_in_sqlite = default
        .peek_mode_row()?
        .is_some_and(|row| row.engine == ModeEngine::Sqlite);
    if config.backend == BackendChoice::Sqlite && !is_in_sqlite {
        return Ok(false);
    }
    Ok(open_own_if_used(state_dir)?.is_none())
}

/// Opens the state directory's own namespace, unless it has only been looked at.
fn open_own_if_used(state_dir: &StateDir) -> Result<Option<Namespace>> {
    let Some(name) = state_dir.stored_default_namespace()? else {
        return Ok(None);
    };
    let own = Namespace::open(state_dir, &name)?;
    Ok(own.is_used()?.then_some(own))
}

fn open_default_if_written(state_dir: &StateDir) -> Result<Option<Namespace>> {
    if !state_dir.namespaces()?.iter().any(|name| name == DEFAULT_NAMESPACE) {
        return Ok(None);
    }
    Namespace::open(state_dir, DEFAULT_NAMESPACE)?.open_current()
}
