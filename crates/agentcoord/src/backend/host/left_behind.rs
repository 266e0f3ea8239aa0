//! Finds the tasks that a directory leaves behind when it's given another namespace, or joins a repository.

use std::fmt;
use std::path::{Path, PathBuf};

use agentcoord_core::engine::Engine;
use agentcoord_core::record::Counts;
use agentcoord_core::{Result, boxed};
use agentcoord_fs::{ModeEngine, Namespace, StateDir};

use super::Host;
use super::servers::{is_shared, remembers};

/// Unfinished tasks in another of the state directory's namespaces, which no other machine can reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftBehind {
    tasks: i64,
    namespace: String,
    /// The namespace's directory, or `None` if the tasks are on a private Redis server.
    sqlite_dir: Option<PathBuf>,
}

impl fmt::Display for LeftBehind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { tasks, namespace, .. } = self;
        let noun = if *tasks == 1 { "task" } else { "tasks" };
        write!(
            f,
            "this directory has {tasks} unfinished {noun} in the namespace `{namespace}`, "
        )?;

        let command = if let Some(dir) = &self.sqlite_dir {
            write!(f, "in SQLite ({})", dir.display())?;
            "use redis"
        } else {
            f.write_str("on its private Redis server")?;
            "share"
        };
        write!(
            f,
            "; tasks don't move between namespaces, so either finish or cancel them with `--namespace {namespace}` \
             and the earlier settings, or use that name on every host, and run `agentcoord store {command}` to share \
             them"
        )
    }
}

/// Looks for unfinished tasks in the state directory's other namespaces.
#[boxed]
pub(crate) async fn find_left_behind(host: &Host) -> Result<Option<LeftBehind>> {
    for name in host.state_dir().namespaces()? {
        if name == host.namespace().name() {
            continue;
        }
        let other = Namespace::open(host.state_dir(), &name)?;
        let Some(row) = other.peek_mode_row()?.filter(|row| !is_shared(row)) else {
            continue;
        };

        let mut state = other.open_reader()?.state()?;
        // A replica can lag, but it's all there is to go by if its server is another one, or has lost the data.
        if row.engine == ModeEngine::Redis
            && let Ok(url) = host.url()
            && remembers(&other, &url)?
            && let Ok((current, _)) = host.redis_engine_for(&other, &row)?.state().await
        {
            state = current;
        }

        let tasks = count_unfinished(&state.counts);
        if tasks > 0 {
            return Ok(Some(LeftBehind {
                tasks,
                namespace: name,
                sqlite_dir: (row.engine == ModeEngine::Sqlite).then(|| other.directory().to_owned()),
            }));
        }
    }
    Ok(None)
}

/// Returns whether SQLite has unfinished tasks in the state directory at `path`, if there is one.
pub(crate) fn has_unfinished_tasks(path: &Path) -> Result<bool> {
    if !StateDir::exists(path) {
        return Ok(false);
    }

    let state_dir = StateDir::open(path)?;
    for name in state_dir.namespaces()? {
        let namespace = Namespace::open(&state_dir, &name)?;
        if namespace.peek_mode_row()?.is_some_and(|row| !is_shared(&row))
            && count_unfinished(&namespace.open_reader()?.state()?.counts) > 0
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn count_unfinished(counts: &Counts) -> i64 {
    counts.blocked + counts.scheduled + counts.pending + counts.claimed + counts.in_progress
}
