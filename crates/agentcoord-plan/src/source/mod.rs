//! The file of an import. Lines are read twice, first to check them and then to write the tasks, so their number does not
//! matter. Text that must be read as a whole has a limit.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek};

use agentcoord::core::limits;

use crate::context::Context;
use crate::error::CliError;

/// The longest line that can be a task: its long texts, and room for the other fields and for escapes.
pub(super) const LINE_BYTES: usize = 4 * limits::BLOB_BYTES;
/// The longest text that is read as a whole.
const TEXT_BYTES: u64 = 64 << 20;
/// What is looked at to tell the format.
const BEGIN_BYTES: u64 = 8 << 10;

/// Input that can be read again. What can be read only once is copied to an unnamed temporary file.
#[derive(Debug)]
pub(super) struct Source {
    name: String,
    file: File,
}

impl Source {
    pub(super) fn open(context: &Context, name: &str) -> Result<Self, CliError> {
        let unreadable = |e| unreadable(name, &e);
        if name == "-" {
            let file = spooled(std::io::stdin().lock()).map_err(|e| self::unreadable("stdin", &e))?;
            return Ok(Self {
                name: "stdin".to_owned(),
                file,
            });
        }
        let mut file = File::open(context.settings().cwd.join(name)).map_err(unreadable)?;
        // A pipe can be read once, and an import reads its file twice.
        if !file.metadata().map_err(unreadable)?.is_file() {
            file = spooled(file).map_err(unreadable)?;
        }
        Ok(Self {
            name: name.to_owned(),
            file,
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the size in bytes; 0 when it is unknown.
    pub(super) fn size(&self) -> u64 {
        self.file.metadata().map_or(0, |meta| meta.len())
    }

    fn read(&mut self, most: u64) -> Result<Vec<u8>, CliError> {
        let mut bytes = Vec::new();
        let read = self
            .file
            .rewind()
            .and_then(|()| (&self.file).take(most).read_to_end(&mut bytes));
        read.map_err(|e| unreadable(&self.name, &e))?;
        Ok(bytes)
    }

    pub(super) fn begin(&mut self) -> Result<Vec<u8>, CliError> {
        self.read(BEGIN_BYTES)
    }

    /// Returns all bytes.
    ///
    /// # Errors
    /// `INVALID` for more than 64 MB.
    pub(super) fn whole(&mut self) -> Result<Vec<u8>, CliError> {
        if self.size() > TEXT_BYTES {
            let most = TEXT_BYTES >> 20;
            let message = format!(
                "{} is larger than {most} MB; for more, write one JSON object per line",
                self.name
            );
            return Err(CliError::invalid(message));
        }
        self.read(TEXT_BYTES)
    }

    pub(super) fn replace(&mut self, content: &[u8]) -> Result<(), CliError> {
        self.file = spooled(content).map_err(|e| unreadable(&self.name, &e))?;
        Ok(())
    }

    pub(super) fn lines(&mut self) -> Result<Lines<'_>, CliError> {
        self.file.rewind().map_err(|e| unreadable(&self.name, &e))?;
        let reader = BufReader::with_capacity(256 * 1024, &self.file);
        Ok(Lines {
            name: &self.name,
            reader,
            number: 0,
            bytes: Vec::new(),
            is_after_return: false,
        })
    }
}

/// The lines of a source, one at a time.
pub(super) struct Lines<'a> {
    name: &'a str,
    reader: BufReader<&'a File>,
    number: usize,
    bytes: Vec<u8>,
    /// Whether the last line ended with a carriage return, which a line feed may follow.
    is_after_return: bool,
}

impl Lines<'_> {
    /// Returns the next line and its number, from 1. Of a line that is too long, it returns one byte more than
    /// [`LINE_BYTES`].
    pub(super) fn next(&mut self) -> Result<Option<(usize, &[u8])>, CliError> {
        self.bytes.clear();
        self.number += 1;
        loop {
            let read = self.reader.fill_buf().map_err(|e| unreadable(self.name, &e))?;
            if read.is_empty() {
                return Ok((!self.bytes.is_empty()).then_some((self.number, &self.bytes)));
            }
            // The two characters of one line end can be in two buffers.
            if std::mem::take(&mut self.is_after_return) && read[0] == b'\n' {
                self.reader.consume(1);
                continue;
            }
            let end = read.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            let room = LINE_BYTES + 1 - self.bytes.len();
            let taken = end.unwrap_or(read.len()).min(room);
            self.bytes.extend_from_slice(&read[..taken]);
            let is_end = end == Some(taken);
            self.is_after_return = is_end && read[taken] == b'\r';
            self.reader.consume(taken + usize::from(is_end));
            if is_end || taken == room {
                return Ok(Some((self.number, &self.bytes)));
            }
        }
    }
}

fn spooled(mut source: impl Read) -> std::io::Result<File> {
    let mut file = tempfile::tempfile()?;
    std::io::copy(&mut source, &mut file)?;
    Ok(file)
}

fn unreadable(name: &str, cause: &std::io::Error) -> CliError {
    CliError::invalid(format!("{name} cannot be read: {cause}"))
}
