//! The sealed audit log heads that this host has seen. They're kept in a separate file, so that changing the backend's
//! records and seals doesn't change them too.
//!
//! The file has one head per line, newest first. Older releases only read and write the first line.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use agentcoord_core::audit::chain::Head;
use agentcoord_core::{Error, Result};
use agentcoord_system::files::FileExt;

use crate::error::Fault;
use crate::ipc::file_lock;
use crate::namespace::Namespace;

/// The file that stores the sealed heads.
#[derive(Clone, Debug)]
pub struct AuditCheckpoint {
    path: PathBuf,
}

impl AuditCheckpoint {
    /// Returns a namespace's checkpoint, without opening its file.
    #[must_use]
    pub fn new(namespace: &Namespace) -> Self {
        Self {
            path: namespace.files().audit_head.clone(),
        }
    }

    /// Returns the file's path. The file may not exist yet.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the heads, newest first. The list is empty if this host hasn't sealed anything yet.
    ///
    /// # Errors
    /// `Corrupt` if the file contains anything other than heads.
    pub fn read(&self) -> Result<Vec<Head>> {
        let Some(file) = file_lock::lock_existing_shared(&self.path)? else {
            return Ok(Vec::new());
        };
        self.read_heads(&file)
    }

    /// Replaces the stored heads if they still match `expected`. Returns `false` if they've changed.
    ///
    /// # Errors
    /// The same as [`AuditCheckpoint::read`].
    pub fn replace(&self, expected: &[Head], heads: Vec<Head>) -> Result<bool> {
        let file = file_lock::lock(&self.path)?;
        if self.read_heads(&file)? != expected {
            return Ok(false);
        }

        let lines: String = thin_out(heads).iter().map(|head| format!("{head}\n")).collect();
        file.write_all_at(lines.as_bytes(), 0)
            .and_then(|()| file.set_len(lines.len() as u64))
            .map_err(Fault::io("write", &self.path))?;
        Ok(true)
    }

    fn read_heads(&self, mut file: &File) -> Result<Vec<Head>> {
        let mut text = String::new();
        file.read_to_string(&mut text).map_err(Fault::io("read", &self.path))?;

        let heads: Result<_> = text.lines().map(str::parse).collect();
        heads.map_err(|e: Error| Error::corrupt(self.path.to_string_lossy().into_owned(), e))
    }
}

/// Drops each head whose neighbors are closer to each other than to the newest head, so the gaps grow with age. That
/// way a few dozen heads cover a log of any length, and still show almost exactly where data was lost.
///
/// `heads` is ordered newest first, and its first and last heads are always kept. For example, in `[100, 90, 85, 80]`,
/// 85 is dropped, because the gap that it leaves (90 to 80) is no wider than the distance from 100 to 90.
fn thin_out(heads: Vec<Head>) -> Vec<Head> {
    let newest = heads.first().map_or(0, |head| head.seq);
    let mut kept: Vec<Head> = Vec::new();
    let mut rest = heads.into_iter().peekable();

    while let Some(head) = rest.next() {
        let is_redundant = match (kept.last(), rest.peek()) {
            (Some(newer), Some(older)) => {
                let gap = newer.seq - older.seq;
                let age = newest - newer.seq;
                gap <= age
            }
            _ => false,
        };
        if !is_redundant {
            kept.push(head);
        }
    }

    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_dir::StateDir;

    #[test]
    fn head_is_replaced_only_if_it_has_not_changed_since_it_was_read() {
        let dir = tempfile::tempdir().expect("a directory");
        let namespace = Namespace::open(&StateDir::open(dir.path()).expect("a state directory"), "n").expect("a name");
        let checkpoint = AuditCheckpoint::new(&namespace);
        let one = Head::START.then(1, "a");
        let two = one.then(2, "b");
        assert_eq!(checkpoint.read().expect("readable"), []);

        assert!(checkpoint.replace(&[], vec![two]).expect("writable"));
        assert!(!checkpoint.replace(&[], vec![one]).expect("writable"));
        assert_eq!(checkpoint.read().expect("readable"), [two]);

        assert!(checkpoint.replace(&[two], vec![one]).expect("writable"));
        assert_eq!(checkpoint.read().expect("readable"), [one]);

        std::fs::write(checkpoint.path(), "nonsense\n").expect("writable");
        assert!(matches!(checkpoint.read(), Err(Error::Corrupt { .. })));
    }

    #[test]
    fn thinning_keeps_few_heads_with_gaps_that_grow_with_age() {
        let mut heads: Vec<Head> = Vec::new();
        for seq in 1..=5_000 {
            let hash = Head::START.hash;
            heads.insert(0, Head { seq, hash });
            heads = thin_out(heads);
        }

        assert!(heads.len() < 30, "{}", heads.len());
        assert_eq!((heads[0].seq, heads[heads.len() - 1].seq), (5_000, 1));

        for pair in heads.windows(2) {
            let gap = pair[0].seq - pair[1].seq;
            let distance = 5_000 - pair[0].seq;
            assert!(gap <= distance.max(1), "{gap} {distance}");
        }
    }
}
