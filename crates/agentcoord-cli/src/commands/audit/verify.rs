//! `audit verify`: checks the log against its seals, this machine's checkpoints, and any anchors.

use std::path::PathBuf;

use agentcoord::audit::{self, Missing, Report};
use agentcoord::core::audit::AuditLog;
use agentcoord::core::audit::verify::Finding;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Page, Render, Tone};
use serde::Serialize;

use super::anchors;
use crate::terminal::progress::Progress;

/// What to compare the log with.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Check against the hashes that `audit anchor` saved in this file, as well as those in git notes (can be repeated)
    #[arg(long, value_name = "FILE")]
    anchor: Vec<PathBuf>,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    entries: u64,
    sealed: u64,
    kept: Option<u64>,
    anchored: Option<u64>,
    first_bad: Option<BadEntry>,
    #[serde(skip_serializing_if = "Option::is_none")]
    missing: Option<Missing>,
    head: Option<String>,
}

#[derive(Debug, Serialize)]
struct BadEntry {
    seq: u64,
    what: &'static str,
    why: String,
}

impl From<Report> for View {
    fn from(report: Report) -> Self {
        let to_bad_entry = |Finding { seq, what, why }| BadEntry {
            seq,
            what: what.word(),
            why,
        };

        Self {
            entries: report.extent.entries,
            sealed: report.extent.sealed,
            kept: report.kept.map(|head| head.seq),
            anchored: report.anchored.map(|head| head.seq),
            missing: report.missing(),
            // Withhold the hash of a damaged log, because anchoring it would vouch for the damage.
            head: report.finding.is_none().then(|| report.head.hash.to_string()),
            first_bad: report.finding.map(to_bad_entry),
        }
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let describe_extent =
            |seq: Option<u64>| seq.map_or_else(|| "none".to_owned(), |seq| format!("up to entry {seq}"));
        let sealed = (self.sealed > 0).then_some(self.sealed);

        page.line(format!("entries     {}", self.entries));
        page.line(format!("sealed      {}", describe_extent(sealed)));
        page.line(format!("checkpoint  {}", describe_extent(self.kept)));
        page.line(format!("anchor      {}", describe_extent(self.anchored)));

        match (&self.first_bad, self.missing) {
            (Some(BadEntry { why, .. }), Some(missing)) => {
                let what = if missing.first > self.entries {
                    "missing"
                } else {
                    "rewritten"
                };
                page.toned(Tone::Bad, format!("{what:<12}{missing}"));
                page.line(format!("            {why}"));
                page.line(
                    "            Someone removed or rewrote them, or a crash, power failure or restore lost them.",
                );
                page.line("            If you know the reason   agentcoord audit explain REASON");
            }
            (Some(BadEntry { seq, what, why }), None) => {
                page.toned(Tone::Bad, format!("bad         starting at entry {seq}: {what}"));
                page.line(format!("            {why}"));
            }
            (None, _) => page.line(format!("verified    {}", self.head.as_deref().unwrap_or_default())),
        }
    }

    fn ids(&self) -> Vec<String> {
        self.first_bad.iter().map(|bad| bad.seq.to_string()).collect()
    }

    fn exit(&self) -> Exit {
        if self.first_bad.is_some() {
            Exit::CheckFailed
        } else {
            Exit::Done
        }
    }
}

/// Verifies the log.
///
/// # Errors
/// `INVALID` if the anchors can't be read.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let connection = context.long_lived_connection().await?;
    let namespace = connection.namespace();

    // Anchors in git notes are always checked, because whoever is verifying may not know that they exist.
    let mut witnesses = anchors::read_from_notes(context, namespace)?;
    for file in &args.anchor {
        witnesses.extend(anchors::read_from_file(&context.settings().cwd.join(file), namespace)?);
    }

    let entries = connection.store().await?.extent().await?.entries;
    let progress = Progress::new(context, "verify", entries);
    let report = audit::verify(connection, witnesses, |done| progress.set_position(done)).await?;
    drop(progress);
    Ok(report.into())
}
