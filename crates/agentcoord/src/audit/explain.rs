//! Recovers a log that has lost entries, by recording the reason in a new entry and discarding this machine's hashes of
//! the lost ones.

use agentcoord_core::audit::{AppendAudit, AuditEntry, AuditLog};
use agentcoord_core::op::Actor;
use agentcoord_core::principal::Principal;
use agentcoord_core::{Error, Result};
use agentcoord_fs::AuditCheckpoint;

use super::{Entry, seal, verify};
use crate::backend::connection::Connection;

/// Records why entries are missing from the log, and returns the new entry. After that, the log passes verification
/// again, except against anchors for the missing entries.
///
/// # Errors
/// `Refused` if none of the entries that this machine sealed are missing, or if the log was altered in some other way.
pub async fn explain(connection: &Connection, person: &str, reason: &str) -> Result<AuditEntry> {
    let refused = |reason: String| Error::Refused {
        policy: "audit_loss",
        reason,
    };

    let checkpoint = AuditCheckpoint::new(connection.host().namespace());
    let heads = checkpoint.read()?;
    let report = verify(connection, Vec::new(), |_| ()).await?;

    let missing = match (report.missing(), report.finding) {
        (Some(missing), _) => missing,
        (None, Some(finding)) => {
            return Err(refused(format!(
                "missing entries aren't the only problem with the log: {finding}"
            )));
        }
        (None, None) => {
            return Err(refused(
                "nothing to explain: this machine hasn't detected any missing audit entries".to_owned(),
            ));
        }
    };

    let context = format!("missing: {missing}");
    let entry = Entry::new(Principal::Person(person).to_string(), "audit_loss", context, reason).encode()?;
    let append = AppendAudit::new(entry);
    let seq = connection.run(&Actor::Human(person.to_owned()), append).await?.seq;

    // Update the checkpoint after appending, so that a loss is never forgotten without being recorded.
    let remaining = heads.iter().filter(|head| head.seq < missing.first).copied().collect();
    checkpoint.replace(&heads, remaining)?;
    seal(connection, u64::MAX).await?;

    let stored = connection.store().await?.read(seq - 1, 1).await?;
    stored.items.into_iter().next().ok_or_else(|| Error::Corrupt {
        key: format!("audit/{seq}"),
        source: None,
    })
}
