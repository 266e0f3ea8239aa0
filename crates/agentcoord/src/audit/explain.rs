//! Going on with a log that has lost entries: the reason becomes an entry, and the host forgets the hashes of the lost
//! ones.

use agentcoord_core::audit::{AppendAudit, AuditEntry, AuditLog};
use agentcoord_core::op::Actor;
use agentcoord_core::{Error, Result};
use agentcoord_fs::AuditCheckpoint;

use super::{Entry, seal, verify};
use crate::connection::Connection;

/// Records why entries are missing from the log, and returns the entry that says so. The log is valid again then,
/// except for anchors of the missing entries.
///
/// # Errors
/// `Refused` when no entry is missing that this host has sealed, or when the log was changed in another way.
pub async fn explain(connection: &Connection, person: &str, reason: &str) -> Result<AuditEntry> {
    let refused = |reason: String| Error::Refused {
        policy: "audit_loss",
        reason,
    };
    let checkpoint = AuditCheckpoint::of(connection.host().namespace());
    let heads = checkpoint.read()?;
    let report = verify(connection, Vec::new(), |_| ()).await?;
    let missing = match (report.missing(), report.finding) {
        (Some(missing), _) => missing,
        (None, Some(finding)) => {
            return Err(refused(format!("the log is not only missing entries: {finding}")));
        }
        (None, None) => return Err(refused("no entry is missing that this host has sealed".to_owned())),
    };
    let entry = Entry::new(
        format!("human:{person}"),
        "audit_loss",
        format!("missing: {missing}"),
        reason,
    );
    let entry = entry.encode()?;
    let append = AppendAudit { entry: entry.clone() };
    let seq = connection.run(&Actor::Human(person.to_owned()), append).await?.seq;
    // After the entry, so that no loss is forgotten without it.
    let known = heads.iter().filter(|head| head.seq < missing.first).copied().collect();
    checkpoint.replace(&heads, known)?;
    seal(connection, u64::MAX).await?;
    let stored = connection.store().await?.read(seq - 1, 1).await?;
    stored.items.into_iter().next().ok_or_else(|| Error::Corrupt {
        key: format!("audit/{seq}"),
        source: None,
    })
}
