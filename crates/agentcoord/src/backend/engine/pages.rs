//! Where the active backend keeps the pages of tasks' streams.

use std::sync::Arc;

use agentcoord_core::Result;
use agentcoord_core::stream::{NewPage, PageRange, StoredPage};
use agentcoord_fs::FsPages;
use agentcoord_redis::RedisEngine;

use crate::backend::failover::replicate::run_blocking;

/// Pages aren't journaled or copied, so they stay behind when another backend takes over.
#[derive(Clone)]
pub(crate) enum PageStore {
    Redis(Arc<RedisEngine>),
    Sqlite(Arc<FsPages>),
    /// The server doesn't have the workspace, so there are no claims either.
    Absent,
}

impl PageStore {
    pub(crate) async fn append(self, pages: Vec<NewPage>) -> Result<()> {
        match self {
            Self::Redis(redis) => redis.append_pages(&pages).await,
            Self::Sqlite(sqlite) => run_blocking(move || sqlite.append(&pages)).await,
            Self::Absent => Ok(()),
        }
    }

    pub(crate) async fn read(self, task: &str, range: PageRange) -> Result<Vec<StoredPage>> {
        match self {
            Self::Redis(redis) => redis.read_pages(task, range).await,
            Self::Sqlite(sqlite) => sqlite.read(task, range),
            Self::Absent => Ok(Vec::new()),
        }
    }
}
