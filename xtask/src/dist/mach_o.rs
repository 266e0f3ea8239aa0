//! Checks that a program or module for macOS links each library only once. macOS 26 refuses to load it otherwise, and
//! `zig` writes a load command for every `-l` that it's given.

use std::collections::BTreeSet;
use std::ffi::CStr;
use std::path::Path;

use anyhow::{Context, Result, ensure};

// These come from Apple's <mach-o/loader.h>.
const MAGIC_64: usize = 0xfeed_facf;
const COMMAND_COUNT_OFFSET: usize = 16;
const HEADER_SIZE: usize = 32;
/// The commands that load a library: normally, weakly, to re-export it, lazily and upward.
const LOAD_COMMANDS: [usize; 5] = [0xc, 0x8000_0018, 0x8000_001f, 0x20, 0x8000_0023];

/// Fails if the file links a library twice.
pub(super) fn check(file: &Path) -> Result<()> {
    let check = || check_bytes(&std::fs::read(file)?);
    check().with_context(|| format!("{} wouldn't load on macOS", file.display()))
}

fn check_bytes(binary: &[u8]) -> Result<()> {
    let libraries = list_libraries(binary).context("it isn't a 64-bit Mach-O file")?;

    let mut seen = BTreeSet::new();
    for library in libraries {
        ensure!(seen.insert(library), "it links {} twice", library.to_string_lossy());
    }
    Ok(())
}

fn list_libraries(binary: &[u8]) -> Option<Vec<&CStr>> {
    if read_u32(binary, 0)? != MAGIC_64 {
        return None;
    }

    let mut libraries = Vec::new();
    let mut rest = binary.get(HEADER_SIZE..)?;
    for _ in 0..read_u32(binary, COMMAND_COUNT_OFFSET)? {
        // A command starts with its type and size. One that loads a library continues with the offset of its name.
        let (command, later) = rest.split_at_checked(read_u32(rest, 4)?)?;
        if LOAD_COMMANDS.contains(&read_u32(command, 0)?) {
            let name = command.get(read_u32(command, 8)?..)?;
            libraries.push(CStr::from_bytes_until_nul(name).ok()?);
        }
        rest = later;
    }
    Some(libraries)
}

fn read_u32(bytes: &[u8], offset: usize) -> Option<usize> {
    u32::from_le_bytes(*bytes.get(offset..)?.first_chunk()?).try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOAD: u32 = 0xc;
    const LOAD_WEAKLY: u32 = 0x8000_0018;
    const OWN_NAME: u32 = 0xd;

    fn binary(commands: &[(u32, &str)]) -> Vec<u8> {
        let count = commands.len().try_into().expect("a few commands");
        let mut bytes = [0xfeed_facf, 0, 0, 0, count, 0, 0, 0].map(u32::to_le_bytes).concat();

        for (kind, name) in commands {
            bytes.extend([*kind, 56, 24, 0, 0, 0].map(u32::to_le_bytes).concat());
            bytes.extend(format!("{name:\0<32}").bytes());
        }
        bytes
    }

    #[test]
    fn a_library_may_be_linked_only_once() {
        let once = binary(&[(OWN_NAME, "libiconv"), (LOAD, "libSystem"), (LOAD, "libiconv")]);
        check_bytes(&once).expect("no duplicates");

        for kind in [LOAD, LOAD_WEAKLY] {
            let twice = binary(&[(LOAD, "libiconv"), (LOAD, "libSystem"), (kind, "libiconv")]);
            let error = check_bytes(&twice).expect_err("a duplicate");
            assert_eq!(error.to_string(), "it links libiconv twice");
        }
    }

    #[test]
    fn a_file_that_cannot_be_read_does_not_pass() {
        let whole = binary(&[(LOAD, "libSystem")]);

        for bytes in [&whole[..whole.len() - 1], b"\x7fELF", b""] {
            assert!(check_bytes(bytes).is_err(), "{bytes:?}");
        }
    }
}
