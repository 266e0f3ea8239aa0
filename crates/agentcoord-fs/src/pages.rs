//! Writes and reads the pages of tasks' streams, which bypass the rules and the event log.

use agentcoord_core::Result;
use agentcoord_core::ids::Epoch;
use agentcoord_core::stream::{NewPage, PageRange, StoredPage};
use parking_lot::Mutex;
use rusqlite::Connection;

use crate::namespace::Namespace;
use crate::sqlite::connection::Durability;
use crate::sqlite::pages;

/// The streams of one namespace in one epoch.
#[derive(Debug)]
pub struct FsPages {
    namespace: Namespace,
    epoch: Epoch,
    /// Opened by the first page.
    writer: Mutex<Option<Connection>>,
}

impl FsPages {
    /// Prepares to use the streams, without opening anything.
    #[must_use]
    pub fn new(namespace: &Namespace, epoch: Epoch) -> Self {
        Self {
            namespace: namespace.clone(),
            epoch,
            writer: Mutex::default(),
        }
    }

    /// Appends pages in one transaction. This blocks while another process is writing.
    ///
    /// # Errors
    /// `Fenced` unless SQLite is the active backend in this epoch. It's safe to retry after any error.
    pub fn append(&self, new: &[NewPage]) -> Result<()> {
        let database = self.namespace.database();
        let mut writer = self.writer.lock();
        let conn = match &mut *writer {
            Some(conn) => conn,
            // A step's commit flushes the same log, so pages never have to wait for the disk.
            none => none.insert(database.connect(Durability::Process)?),
        };
        database.write(conn, pages::APPEND_ACTION, |txn| pages::append(txn, self.epoch, new))
    }

    /// Reads pages of the stream of the task with this short ID.
    pub fn read(&self, task: &str, range: PageRange) -> Result<Vec<StoredPage>> {
        let database = self.namespace.database();
        database.check_not_replaced()?;
        pages::read(&*database.reader()?, task, range)
    }
}
