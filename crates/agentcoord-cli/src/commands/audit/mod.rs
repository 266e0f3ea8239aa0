//! `audit`: a tamper-evident log of decisions. No subcommand edits or deletes entries.

mod anchor;
mod anchors;
mod explain;
mod export;
pub(crate) mod list;
mod log;
mod verify;

super::noun! {
    /// What to do with the audit log.
    enum Verb {
        /// List recent entries in chronological order
        List(list),
        /// Record a decision
        Log(log),
        /// Check the log for tampering. If there is any, report the first bad entry and exit with code 8
        Verify(verify),
        /// Record why entries are missing, so that `audit verify` passes again (people only)
        Explain(explain),
        /// Store the log's latest hash elsewhere, so that tampering can be detected later
        Anchor(anchor),
        /// Export the whole log as JSON lines, with the hash of each entry
        Export(export),
    }
}
