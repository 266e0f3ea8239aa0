//! The first pass over JSON lines, which validates all of them and writes nothing.

use std::path::Path;

use agentcoord::backend::Store;

use super::dependencies::References;
use super::keys::KeyCollector;
use super::second_pass::ValidLines;
use crate::error::PlanError;
use crate::formats::json_lines::parse_line;
use crate::invalid_entries::{EntryKind, InvalidEntries};
use crate::reporter::{Reporter, Stage};
use crate::source::{MAX_LINE_BYTES, Source};

const PROGRESS_INTERVAL_LINES: usize = 1_000;

/// JSON lines that haven't been validated yet.
#[derive(Debug)]
pub struct JsonLines {
    source: Source,
}

impl JsonLines {
    pub(crate) fn new(source: Source) -> Self {
        Self { source }
    }

    /// Checks every line, including its key and its dependencies. Paths in the lines are relative to `root`.
    ///
    /// `open_store` is only called when there's something to look up, so most invalid files are rejected without
    /// connecting to a workspace, let alone creating one.
    pub async fn validate<E: From<PlanError>>(
        mut self,
        root: &Path,
        open_store: impl AsyncFn() -> Result<Store, E>,
        reporter: &dyn Reporter,
    ) -> Result<ValidLines, E> {
        let progress = reporter.start_stage(Stage::Validating, self.source.size());
        let mut invalid = InvalidEntries::new(EntryKind::Line);
        let mut keys = KeyCollector::default();
        let mut references = References::default();
        let mut task_count = 0;
        let mut bytes_read = 0;

        let mut lines = self.source.lines()?;
        while let Some(line) = lines.next_line()? {
            // Stop here, or the rest of this line would be reported as more invalid lines.
            if line.bytes.len() > MAX_LINE_BYTES {
                invalid.add(line.number, format_args!("longer than {MAX_LINE_BYTES} bytes"));
                break;
            }

            match parse_line(root, line) {
                Ok(Some(parsed)) => {
                    task_count += 1;
                    keys.add(line, &parsed);
                    references.add(line.number, parsed);
                }
                Ok(None) => {}
                Err(error) => invalid.add(line.number, error),
            }

            if keys.has_full_batch() {
                keys.check_against_store(&open_store().await?, &mut invalid).await?;
            }

            bytes_read += line.bytes.len() as u64;
            if line.number % PROGRESS_INTERVAL_LINES == 0 {
                progress.set_position(bytes_read);
            }
        }

        if keys.has_unchecked_keys() {
            keys.check_against_store(&open_store().await?, &mut invalid).await?;
        }
        let (keys, reordered) = keys.finish();
        keys.check_for_repeats(&mut invalid);

        // Stop before resolving references, or every line that depends on an invalid one would be reported too.
        if !invalid.is_empty() {
            return Err(self.reject(invalid).into());
        }

        let resolver = references.check(&keys, &open_store().await?, &mut invalid).await?;
        if !invalid.is_empty() {
            return Err(self.reject(invalid).into());
        }

        Ok(ValidLines {
            source: self.source,
            root: root.to_owned(),
            task_count,
            resolver,
            reordered,
        })
    }

    fn reject(&self, entries: InvalidEntries) -> PlanError {
        PlanError::InvalidEntries {
            file: self.source.name().to_owned(),
            entries,
        }
    }
}
