//! The mode word: an 8-byte copy of the mode row's most important fields, which every process reads before it acts.

use std::fs::File;
use std::path::{Path, PathBuf};

use agentcoord_core::ids::Epoch;
use agentcoord_core::mode::{ModeEngine, ModeWord, Phase};
use agentcoord_system::files::{self, FileExt};

use crate::error::Fault;
use crate::open;

/// The word's format version. A word in any other format is ignored, and the row is read instead.
const FORMAT_VERSION: u8 = 1;

#[derive(Debug)]
pub(crate) struct ModeFile {
    file: File,
    path: PathBuf,
}

impl ModeFile {
    pub(crate) fn open(path: &Path) -> Result<Self, Fault> {
        Ok(Self {
            file: open::file(path)?,
            path: path.to_owned(),
        })
    }

    /// Reads the word. Returns `None` if it hasn't been written yet, is torn or is in another format, in which case the
    /// row is authoritative.
    ///
    /// A deleted file also yields `None`, so two processes never use different databases under the same name.
    pub(crate) fn read(&self) -> Option<ModeWord> {
        if !files::is_named(&self.file) {
            return None;
        }

        let mut bytes = [0; 8];
        self.file.read_exact_at(&mut bytes, 0).ok()?;
        decode(bytes)
    }

    /// Writes the word and syncs it to disk. Otherwise a power failure could leave an old word next to a new row, which
    /// would send writes to the wrong backend.
    pub(crate) fn write(&self, word: ModeWord) -> Result<(), Fault> {
        self.file
            .write_all_at(&encode(word), 0)
            .and_then(|()| self.file.sync_data())
            .map_err(Fault::io("write", &self.path))
    }
}

fn encode(word: ModeWord) -> [u8; 8] {
    // An epoch that doesn't fit here wouldn't fit in a fencing token either. Its word won't match the row, so the row
    // wins.
    let [a, b, c, d] = u32::try_from(word.epoch.0).unwrap_or(u32::MAX).to_le_bytes();
    let mut bytes = [a, b, c, d, word.engine.number(), word.phase.number(), FORMAT_VERSION, 0];
    bytes[7] = crc8(&bytes[..7]);
    bytes
}

fn decode(bytes: [u8; 8]) -> Option<ModeWord> {
    let [a, b, c, d, engine, phase, version, checksum] = bytes;
    if version != FORMAT_VERSION || checksum != crc8(&bytes[..7]) {
        return None;
    }

    let epoch = Epoch(u32::from_le_bytes([a, b, c, d]).into());
    Some(ModeWord {
        epoch,
        engine: ModeEngine::of_number(engine)?,
        phase: Phase::of_number(phase)?,
    })
}

/// Returns a CRC-8 (polynomial 0x07). It starts at 1, so that a file of zeros isn't a valid word.
fn crc8(bytes: &[u8]) -> u8 {
    let mut crc: u8 = 1;
    for byte in bytes {
        crc ^= byte;
        for _ in 0..8 {
            crc = if crc & 0x80 == 0 { crc << 1 } else { (crc << 1) ^ 0x07 };
        }
    }
    crc
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn word_round_trips_and_corruption_is_detected() {
        let word = ModeWord {
            epoch: Epoch(16_704),
            engine: ModeEngine::Sqlite,
            phase: Phase::Serving,
        };
        let bytes = encode(word);
        assert_eq!(decode(bytes), Some(word));

        for i in 0..8 {
            for bit in 0..8 {
                let mut torn = bytes;
                torn[i] ^= 1 << bit;
                assert_eq!(decode(torn), None, "byte {i} bit {bit}");
            }
        }
        assert_eq!(decode([0; 8]), None);
    }
}
