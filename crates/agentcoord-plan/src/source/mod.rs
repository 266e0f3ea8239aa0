//! The input of an import, in a form that can be read more than once.
//!
//! JSON lines are read twice, first to validate them and then to write their tasks, so they can be any size. Formats
//! that have to be read into memory have a size limit.

mod lines;
pub(crate) mod text;

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use self::lines::LineReader;
pub(crate) use self::lines::{Line, MAX_LINE_BYTES};
use crate::error::PlanError;

/// The largest source that is read into memory.
const MAX_TEXT_BYTES: u64 = 64 << 20;
/// How much of a source is inspected to detect its format.
const HEAD_BYTES: u64 = 8 << 10;

/// The input of an import. Input that can only be read once is copied to an unnamed temporary file.
#[derive(Debug)]
pub struct Source {
    name: String,
    file: File,
}

impl Source {
    /// Opens the file at `path`, which may be relative to `cwd`. Messages refer to it by `path`.
    pub fn open(cwd: &Path, path: &str) -> Result<Self, PlanError> {
        let file = File::open(cwd.join(path)).map_err(|cause| unreadable(path, cause))?;
        let metadata = file.metadata().map_err(|cause| unreadable(path, cause))?;

        // A pipe can only be read once.
        if !metadata.is_file() {
            return Self::from_reader(path, file);
        }

        Ok(Self {
            name: path.to_owned(),
            file,
        })
    }

    /// Reads `reader` to its end, unless it turns out to be too large. Messages refer to it by `name`.
    pub fn from_reader(name: &str, mut reader: impl Read) -> Result<Self, PlanError> {
        let mut source = Self::copy_from(name, reader.by_ref().take(MAX_TEXT_BYTES + 1))?;

        if source.size() > MAX_TEXT_BYTES {
            if !source.starts_with_task_line()? {
                return Err(too_large(name));
            }
            source.append_lines(reader).map_err(|cause| unreadable(name, cause))?;
        }
        Ok(source)
    }

    fn copy_from(name: &str, reader: impl Read) -> Result<Self, PlanError> {
        let mut source = Self {
            name: name.to_owned(),
            file: tempfile::tempfile().map_err(|cause| unreadable(name, cause))?,
        };
        source.append(reader).map_err(|cause| unreadable(name, cause))?;
        Ok(source)
    }

    fn append(&mut self, mut reader: impl Read) -> io::Result<u64> {
        self.file.seek(SeekFrom::End(0))?;
        io::copy(&mut reader, &mut self.file)
    }

    /// Stops in a line that's too long, because it may never end. Validation reports that line.
    fn append_lines(&mut self, mut reader: impl Read) -> io::Result<()> {
        loop {
            let mut chunk = Vec::new();
            reader
                .by_ref()
                .take(MAX_LINE_BYTES as u64 + 1)
                .read_to_end(&mut chunk)?;
            self.append(chunk.as_slice())?;

            if chunk.len() <= MAX_LINE_BYTES || !(chunk.contains(&b'\n') || chunk.contains(&b'\r')) {
                return Ok(());
            }
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The size in bytes, or 0 if it's unknown. Reads don't rely on it, since they have their own limits.
    pub(crate) fn size(&self) -> u64 {
        self.file.metadata().map_or(0, |metadata| metadata.len())
    }

    /// Reads enough of the start to detect the format.
    pub(crate) fn read_head(&mut self) -> Result<Vec<u8>, PlanError> {
        self.read_up_to(HEAD_BYTES)
    }

    /// Reads everything, unless it's too large to hold in memory.
    pub(crate) fn read_all(&mut self) -> Result<Vec<u8>, PlanError> {
        if self.size() > MAX_TEXT_BYTES {
            return Err(too_large(&self.name));
        }
        self.read_up_to(MAX_TEXT_BYTES)
    }

    /// Like [`Source::read_all`], for text.
    pub(crate) fn read_text(&mut self) -> Result<String, PlanError> {
        text::decode_text(&self.read_all()?).map_err(|_| PlanError::NotText {
            file: self.name.clone(),
        })
    }

    /// Starts reading lines from the beginning.
    pub(crate) fn lines(&mut self) -> Result<LineReader<'_>, PlanError> {
        self.rewind()?;
        Ok(LineReader::new(&self.name, &self.file))
    }

    /// Makes later reads return `content` instead. The original file is left alone.
    pub(crate) fn replace_content(&mut self, content: &str) -> Result<(), PlanError> {
        *self = Self::copy_from(&self.name, content.as_bytes())?;
        Ok(())
    }

    fn read_up_to(&mut self, max_bytes: u64) -> Result<Vec<u8>, PlanError> {
        self.rewind()?;

        let mut bytes = Vec::new();
        (&self.file)
            .take(max_bytes)
            .read_to_end(&mut bytes)
            .map_err(|cause| unreadable(&self.name, cause))?;
        Ok(bytes)
    }

    fn rewind(&mut self) -> Result<(), PlanError> {
        self.file.rewind().map_err(|cause| unreadable(&self.name, cause))
    }
}

fn too_large(file: &str) -> PlanError {
    PlanError::TooLarge {
        file: file.to_owned(),
        max_megabytes: MAX_TEXT_BYTES >> 20,
    }
}

fn unreadable(file: &str, cause: io::Error) -> PlanError {
    PlanError::Unreadable {
        file: file.to_owned(),
        cause,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_json_lines_are_read_past_the_limit() {
        let size = MAX_TEXT_BYTES + 100;
        let pipe = |start: &'static str| start.as_bytes().chain(io::repeat(b'\n')).take(size);

        for start in ["- [ ] a", r#"{"id": 1, "title": "a"}"#] {
            let mut plan = pipe(start);
            let result = Source::from_reader("stdin", &mut plan);
            assert!(matches!(result, Err(PlanError::TooLarge { .. })), "{start}");
            assert_eq!(plan.limit(), 99);
        }

        let lines = Source::from_reader("stdin", pipe(r#"{"title": "a"}"#)).expect("a source");
        assert_eq!(lines.size(), size);
    }

    #[test]
    fn an_endless_line_is_not_read_to_its_end() {
        let start = b"{\"title\": \"a\"}\n".as_slice();
        let pipe = start.chain(io::repeat(b'a')).take(2 * MAX_TEXT_BYTES);

        let source = Source::from_reader("stdin", pipe).expect("a source");
        assert!(source.size() < MAX_TEXT_BYTES + 2 * MAX_LINE_BYTES as u64);
    }
}
