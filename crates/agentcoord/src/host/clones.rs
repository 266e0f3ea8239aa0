//! Determines which workspace a repository's clones share in Redis. A repository is identified by its first commit.
//!
//! That commit is public, so it grants no access: it takes a person to join a workspace that another clone created.

use std::path::Path;
use std::process::Command;

use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::process;
use agentcoord_redis::{Deadlines, Founder};
use agentcoord_system::programs::read_stdout;

use super::{Host, SHARED, machine_name};
use crate::config::BackendChoice;

/// Fails if this workspace's agents wouldn't see the agents of other clones in Redis. Call this before writing its
/// state there for the first time.
#[boxed]
pub(crate) async fn settle(host: &Host) -> Result<()> {
    let (is_named, choice) = (host.config().namespace.is_some(), host.choice());
    let Some(commit) = first_commit(host).await else {
        return if is_named || choice != BackendChoice::Redis {
            Ok(())
        } else {
            Err(nameless(host))
        };
    };
    let own = Founder {
        namespace: host.namespace().name().to_owned(),
        host: machine_name(),
        machine: process::machine(),
        boot: process::own_identity().boot_id,
    };
    let (url, limits) = (host.url()?, Deadlines::default());
    let found = agentcoord_redis::founder(&url, &commit, Some(&own), limits).await?;
    let Some(founder) = found.filter(|founder| !is_named && founder.namespace != own.namespace) else {
        return agentcoord_redis::repository_of(&url, &own.namespace, Some(&commit), limits)
            .await
            .map(drop);
    };
    let server = agentcoord_redis::server_info(&url, &founder.namespace, limits).await?;
    if server.meta.is_none_or(|meta| meta.owner == SHARED) {
        let reason = format!(
            "the clones of this repository share a workspace in {url}, created by {}; a person can join it by running \
             `agentcoord store join`",
            founder.host
        );
        return Err(Error::Refused {
            policy: "not_joined",
            reason,
        });
    }
    // Clones on the same machine are separate workspaces, just as they are with SQLite.
    if choice == BackendChoice::Fallback && founder.is_beside(&own) {
        return Ok(());
    }
    Err(owned_elsewhere(host, &founder.host))
}

/// Returns the first clone of this repository to use the server, or `None` if there isn't one or the repository has no
/// first commit.
#[boxed]
pub(crate) async fn founder(host: &Host) -> Result<Option<Founder>> {
    match first_commit(host).await {
        Some(commit) => agentcoord_redis::founder(&host.url()?, &commit, None, Deadlines::default()).await,
        None => Ok(None),
    }
}

/// If this Redis namespace belongs to a different repository, returns that repository's first commit.
#[boxed]
pub(crate) async fn other_repository(host: &Host) -> Result<Option<String>> {
    let Some(own) = first_commit(host).await else {
        return Ok(None);
    };
    let known =
        agentcoord_redis::repository_of(&host.url()?, host.namespace().name(), None, Deadlines::default()).await?;
    Ok(known.filter(|known| *known != own))
}

/// Builds the error for a namespace that can fail over to SQLite on another host.
pub(crate) fn owned_elsewhere(host: &Host, owner: &str) -> Error {
    let reason = format!(
        "{owner} has exclusive use of this workspace in {}, with SQLite as its fallback; to open it to other hosts, a \
         person can run `agentcoord store share` there, or here if that host no longer exists",
        host.shown_url()
    );
    Error::Refused {
        policy: "second_host",
        reason,
    }
}

fn nameless(host: &Host) -> Error {
    let reason = format!(
        "other hosts may share {}, but the workspace can't be identified without the repository's first commit, which \
         this directory doesn't have; set the same namespace on every host, for example with \
         AGENTCOORD_NAMESPACE=shop, or `namespace = \"shop\"` in .agentcoord/config.toml",
        host.shown_url()
    );
    Error::Refused {
        policy: "no_namespace",
        reason,
    }
}

async fn first_commit(host: &Host) -> Option<String> {
    let root = host.config().root.clone();
    tokio::task::spawn_blocking(move || read_first_commit(&root))
        .await
        .ok()
        .flatten()
}

/// Returns a repository's first commit, following first parents. Returns `None` in a shallow clone, which doesn't have
/// it.
fn read_first_commit(root: &Path) -> Option<String> {
    let git = |words: &[&str]| {
        let mut command = Command::new("git");
        // Inside a git hook, these point to the hook's repository.
        for name in ["GIT_DIR", "GIT_COMMON_DIR", "GIT_OBJECT_DIRECTORY", "GIT_WORK_TREE"] {
            command.env_remove(name);
        }
        // Replacement objects are local to a clone, and could give it a different first commit.
        command
            .env("GIT_NO_REPLACE_OBJECTS", "1")
            .arg("-C")
            .arg(root)
            .args(words);
        let text = String::from_utf8(read_stdout(&mut command).ok()?).ok()?;
        Some(text.trim().to_owned()).filter(|text| !text.is_empty())
    };
    git(&["rev-parse", "--is-shallow-repository"]).filter(|answer| answer == "false")?;
    git(&["rev-list", "--first-parent", "--max-parents=0", "HEAD"])
}
