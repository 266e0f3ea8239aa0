//! Reads a file one line at a time, with a limit on the length of a line.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::mem;

use agentcoord::core::limits;

use crate::error::PlanError;

/// The longest line that can hold a task: its long texts, plus room for the other fields and for escapes.
pub(crate) const MAX_LINE_BYTES: usize = 4 * limits::BLOB_BYTES;
const BUFFER_BYTES: usize = 256 * 1024;

/// A line without its line ending.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Line<'a> {
    /// Counted from 1.
    pub(crate) number: usize,
    /// An overlong line is cut off one byte past [`MAX_LINE_BYTES`], and the rest becomes the next line.
    pub(crate) bytes: &'a [u8],
}

/// Reads lines that end in LF, CRLF or CR.
pub(crate) struct LineReader<'a> {
    name: &'a str,
    reader: BufReader<&'a File>,
    line_number: usize,
    line: Vec<u8>,
    /// Whether the previous line ended in a CR, which may be the first half of a CRLF.
    follows_cr: bool,
}

impl<'a> LineReader<'a> {
    pub(super) fn new(name: &'a str, file: &'a File) -> Self {
        Self {
            name,
            reader: BufReader::with_capacity(BUFFER_BYTES, file),
            line_number: 0,
            line: Vec::new(),
            follows_cr: false,
        }
    }

    pub(crate) fn next_line(&mut self) -> Result<Option<Line<'_>>, PlanError> {
        self.line.clear();
        self.line_number += 1;

        loop {
            let buffer = self.reader.fill_buf().map_err(|cause| PlanError::Unreadable {
                file: self.name.to_owned(),
                cause,
            })?;
            if buffer.is_empty() {
                return Ok((!self.line.is_empty()).then(|| self.current_line()));
            }

            // The two halves of a CRLF can be in different buffers.
            if mem::take(&mut self.follows_cr) && buffer[0] == b'\n' {
                self.reader.consume(1);
                continue;
            }

            let line_ending = buffer.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            let room = MAX_LINE_BYTES + 1 - self.line.len();
            let length = line_ending.unwrap_or(buffer.len()).min(room);
            self.line.extend_from_slice(&buffer[..length]);

            let is_complete = line_ending == Some(length);
            self.follows_cr = is_complete && buffer[length] == b'\r';
            self.reader.consume(length + usize::from(is_complete));

            if is_complete || length == room {
                return Ok(Some(self.current_line()));
            }
        }
    }

    fn current_line(&self) -> Line<'_> {
        Line {
            number: self.line_number,
            bytes: &self.line,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Source;

    fn read_lines(text: &str) -> Vec<String> {
        let mut source = Source::from_reader("lines", text.as_bytes()).expect("a source");
        let mut reader = source.lines().expect("a reader");

        let mut lines = Vec::new();
        while let Some(line) = reader.next_line().expect("a line") {
            assert_eq!(line.number, lines.len() + 1);
            lines.push(String::from_utf8_lossy(line.bytes).into_owned());
        }
        lines
    }

    #[test]
    fn every_kind_of_line_ending_is_recognised() {
        assert_eq!(read_lines("a\nb\r\nc\rd\n\ne"), ["a", "b", "c", "d", "", "e"]);
    }

    #[test]
    fn a_crlf_that_spans_two_buffers_is_one_line_ending() {
        let long = "a".repeat(BUFFER_BYTES - 1);
        assert_eq!(read_lines(&format!("{long}\r\nb\r\n")), [long.as_str(), "b"]);
    }

    #[test]
    fn an_overlong_line_is_cut_off_just_past_the_limit() {
        let lines = read_lines(&"a".repeat(MAX_LINE_BYTES + 10));
        assert_eq!(lines[0].len(), MAX_LINE_BYTES + 1);
    }
}
