//! `audit export`: writes the whole log as JSON lines, from which its hashes can be recomputed.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::PathBuf;

use agentcoord::audit;
use agentcoord::core::audit::AuditLog;
use agentcoord::core::audit::verify::{Place, Stored};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::text::count;
use agentcoord_views::output::{self, Answer, Fact, IntoAnswer};
use serde::Serialize;

use crate::terminal;
use crate::terminal::progress::Progress;

/// How many entries to read at a time.
const PAGE_SIZE: u64 = 2_000;

/// Where to write the log.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The file to write, replacing any existing one, or `-` for stdout
    #[arg(value_name = "FILE", default_value = "-")]
    file: PathBuf,
}

#[derive(Debug, Serialize)]
struct Line<'a> {
    seq: u64,
    /// Milliseconds since the Unix epoch, which is the form that's hashed.
    time: u64,
    hash: Option<String>,
    /// The entry's exact bytes, which are themselves JSON.
    entry: &'a str,
}

impl<'a> Line<'a> {
    fn from_place(place: &'a Place) -> Result<Self, CliError> {
        let Stored::Entry(record) = &place.stored else {
            let message = format!("audit entry {} is missing or unreadable", place.seq);
            let error = CliError::new(Exit::CheckFailed, "CORRUPT", message);
            return Err(error.next("find the cause", "agentcoord audit verify"));
        };

        let hash = place.seal.map(|hash| hash.to_string());
        Ok(Self {
            seq: place.seq,
            time: record.at,
            hash,
            entry: &record.entry,
        })
    }

    fn write(&self, out: &mut impl Write) -> io::Result<()> {
        // JSON escapes don't change the value, so the hashes can still be recomputed.
        out.write_all(output::json::escape_invisible(&serde_json::to_string(self)?).as_bytes())?;
        out.write_all(b"\n")
    }
}

/// Writes the log.
///
/// # Errors
/// `INVALID` if the file can't be written; `CORRUPT` if an entry is missing or unreadable.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    let connection = context.long_lived_connection().await?;
    // Seal the whole log first, because an entry has no hash until it's sealed.
    let entries = audit::seal(connection, u64::MAX).await?.entries;

    let to_stdout = args.file.as_os_str() == "-";
    let path = context.settings().cwd.join(&args.file);
    let write_error = |error: io::Error| CliError::invalid(format!("could not write {}: {error}", args.file.display()));
    let sink: Box<dyn Write> = if to_stdout {
        Box::new(terminal::stdout())
    } else {
        Box::new(File::create(&path).map_err(write_error)?)
    };
    let mut out = BufWriter::new(sink);

    let progress = Progress::new(context, "export", entries);
    let store = connection.store().await?;
    'log: for first in (1..=entries).step_by(PAGE_SIZE as usize) {
        let last = entries.min(first + PAGE_SIZE - 1);
        for place in store.inspect(first, last).await? {
            match Line::from_place(&place)?.write(&mut out) {
                // The reader has seen enough, as in `audit export | head`. That isn't a failure.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => break 'log,
                written => written.map_err(write_error)?,
            }
        }
        progress.set_position(last);
    }

    if let Err(error) = out.flush()
        && error.kind() != ErrorKind::BrokenPipe
    {
        return Err(write_error(error));
    }
    drop(progress);

    if to_stdout {
        return Ok(Exit::Done.into_answer());
    }

    let file = args.file.display().to_string();
    let line = format!("{}   {file}", count(entries, "entry"));
    let data = [("entries", entries.into()), ("file", file.as_str().into())];
    Ok(Fact::new(line, &file, data).into_answer())
}
