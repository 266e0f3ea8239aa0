//! Determines which workspace a repository's clones share in Redis. A repository is identified by its first commit.
//!
//! That commit is public, so it grants no access: it takes a person to join a workspace that another clone created.

use std::path::Path;
use std::process::Command;

use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::process;
use agentcoord_redis::discovery::mark_outside_git;
use agentcoord_redis::{Deadlines, Founder, RedisUrl};
use agentcoord_system::programs::read_stdout;
use agentcoord_system::spawn::run_blocking;

use super::naming::DEFAULT_NAMESPACE;
use super::{Host, SHARED_OWNER, machine_name};
use crate::backend::config::BackendChoice;
use crate::paths::workspace::is_in_repository;

/// Whether looking for the other clones also records this one in Redis.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    ReadOnly,
    Register,
}

/// Fails if this workspace's agents wouldn't see those of other clones in Redis. Nothing is written there.
pub(crate) async fn check(host: &Host) -> Result<()> {
    look_for_conflict(host, Access::ReadOnly).await
}

/// Like [`check`], but also records this clone as the founder if there isn't one. Call this before writing the
/// workspace's state to Redis for the first time.
pub(crate) async fn register(host: &Host) -> Result<()> {
    look_for_conflict(host, Access::Register).await
}

/// Fails if the repository's founder, the first of its clones to use the server, has a workspace there that this clone
/// would be expected to share.
#[boxed]
async fn look_for_conflict(host: &Host, access: Access) -> Result<()> {
    let is_named = host.config().namespace.is_some();
    let choice = host.backend_choice();
    let Some(commit) = first_commit(host).await else {
        return look_without_first_commit(host, access).await;
    };

    let own = Founder {
        namespace: host.namespace().name().to_owned(),
        host: machine_name(),
        machine: process::machine(),
        boot: process::own_identity().boot_id,
    };
    let url = host.url()?;
    let deadlines = Deadlines::default();

    // If the repository has no founder yet, registering makes this clone the founder.
    let candidate = (access == Access::Register).then_some(&own);
    let founder = agentcoord_redis::find_founder(&url, &commit, candidate, deadlines).await?;

    match founder {
        // A namespace that the settings name was chosen on purpose, so it may differ from the founder's.
        Some(founder) if !is_named && founder.namespace != own.namespace => {
            check_separate_workspace(host, &url, choice, &founder, &own).await
        }
        _ if access == Access::Register => {
            // This records which repository the namespace belongs to, unless that's already known.
            agentcoord_redis::repository_of(&url, &own.namespace, Some(&commit), deadlines).await?;
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Fails unless this clone, which `own` describes, may have a workspace apart from the founder's.
async fn check_separate_workspace(
    host: &Host,
    url: &RedisUrl,
    choice: BackendChoice,
    founder: &Founder,
    own: &Founder,
) -> Result<()> {
    let server = agentcoord_redis::server_info(url, &founder.namespace, Deadlines::default()).await?;
    if server.meta.is_none_or(|meta| meta.owner == SHARED_OWNER) {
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
    if choice == BackendChoice::Fallback && founder.is_on_same_machine(own) {
        return Ok(());
    }
    Err(owned_elsewhere_error(host, &founder.host))
}

/// Handles a shallow clone, an empty repository or a plain directory, whose workspace other hosts can only find by name.
async fn look_without_first_commit(host: &Host, access: Access) -> Result<()> {
    let namespace = host.namespace();
    let is_outside_git = !is_in_repository(&host.config().root);
    if is_outside_git && namespace.name() == DEFAULT_NAMESPACE {
        return Ok(());
    }

    // With an additional directory, the name is already in use on another shared server.
    let is_named = host.config().namespace.is_some() || namespace.is_additional();
    if !is_named && host.backend_choice() == BackendChoice::Redis {
        let error = if is_outside_git {
            own_workspace_error(host)
        } else {
            no_namespace_error(host)
        };
        return Err(error);
    }

    if is_outside_git
        && access == Access::Register
        && let Err(error) = mark_outside_git(&host.url()?, namespace.name(), Deadlines::default()).await
    {
        // The mark only serves a warning, so a full server that refuses it mustn't keep this host out.
        tracing::debug!(%error, "could not mark the workspace as being outside git");
    }
    Ok(())
}

/// Returns the first clone of this repository to use the server, or `None` if there isn't one or the repository has no
/// first commit.
#[boxed]
pub(crate) async fn find_founder(host: &Host) -> Result<Option<Founder>> {
    match first_commit(host).await {
        Some(commit) => agentcoord_redis::find_founder(&host.url()?, &commit, None, Deadlines::default()).await,
        None => Ok(None),
    }
}

/// If this Redis namespace belongs to a different repository, returns that repository's first commit.
#[boxed]
pub(crate) async fn find_other_repository(host: &Host) -> Result<Option<String>> {
    let Some(own) = first_commit(host).await else {
        return Ok(None);
    };

    let name = host.namespace().name();
    let recorded = agentcoord_redis::repository_of(&host.url()?, name, None, Deadlines::default()).await?;
    Ok(recorded.filter(|commit| *commit != own))
}

/// Builds the error for a namespace that can fail over to SQLite on another host.
pub(crate) fn owned_elsewhere_error(host: &Host, owner: &str) -> Error {
    let reason = format!(
        "{owner} has exclusive use of this workspace in {}, with SQLite as its fallback; to open it to other hosts, a \
         person can run `agentcoord store share` there, or here if that host no longer exists",
        host.redacted_url()
    );
    Error::Refused {
        policy: "second_host",
        reason,
    }
}

/// Explains how to get to a shared server from a directory outside git that already has a workspace in SQLite.
pub(crate) fn describe_own_workspace(host: &Host) -> String {
    format!(
        "this directory already has a workspace in SQLite; to leave it there and use the shared one in {}, set \
         AGENTCOORD_NAMESPACE={DEFAULT_NAMESPACE}; to move it to that server, set AGENTCOORD_NAMESPACE={} on every host \
         and run `agentcoord store use redis` here",
        host.redacted_url(),
        host.namespace().name()
    )
}

fn own_workspace_error(host: &Host) -> Error {
    Error::Refused {
        policy: "no_namespace",
        reason: describe_own_workspace(host),
    }
}

fn no_namespace_error(host: &Host) -> Error {
    let reason = format!(
        "other hosts may share {}, but the workspace can't be identified without the repository's first commit, which \
         this directory doesn't have; set the same namespace on every host, for example with \
         AGENTCOORD_NAMESPACE=shop, or `namespace = \"shop\"` in .agentcoord/config.toml",
        host.redacted_url()
    );
    Error::Refused {
        policy: "no_namespace",
        reason,
    }
}

async fn first_commit(host: &Host) -> Option<String> {
    let root = host.config().root.clone();
    run_blocking(move || read_first_commit(&root)).await.ok().flatten()
}

/// Returns a repository's first commit, following first parents. Returns `None` in a shallow clone, which doesn't have
/// it.
fn read_first_commit(root: &Path) -> Option<String> {
    if run_git(root, &["rev-parse", "--is-shallow-repository"])? != "false" {
        return None;
    }
    run_git(root, &["rev-list", "--first-parent", "--max-parents=0", "HEAD"])
}

/// Returns git's output, or `None` if it fails or prints nothing.
fn run_git(root: &Path, args: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    command.arg("-C").arg(root).args(args);

    // Inside a git hook, these point to the hook's repository.
    for name in ["GIT_DIR", "GIT_COMMON_DIR", "GIT_OBJECT_DIRECTORY", "GIT_WORK_TREE"] {
        command.env_remove(name);
    }
    // Replacement objects are local to a clone, and could give it a different first commit.
    command.env("GIT_NO_REPLACE_OBJECTS", "1");

    let stdout = String::from_utf8(read_stdout(&mut command).ok()?).ok()?;
    Some(stdout.trim().to_owned()).filter(|text| !text.is_empty())
}
