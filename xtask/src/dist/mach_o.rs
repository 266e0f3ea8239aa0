//! Checks that macOS would load a binary or Python module that `zig` has linked. Three things can go wrong:
//!
//! - `zig` writes a load command for every `-l` that it's given, and macOS 26 refuses a file that links a library twice.
//! - Unless it's told otherwise, `zig` marks the file as needing a recent version of macOS.
//! - Stripping a file can leave its string table misaligned, which macOS 27 refuses (rust-lang/rust#157750).

use std::collections::BTreeSet;
use std::ffi::CStr;
use std::path::Path;

use anyhow::{Context, Result, ensure};

/// The oldest supported major version of macOS. It's the first one that runs on Apple silicon.
pub(super) const OLDEST_MACOS: usize = 11;

// These come from Apple's <mach-o/loader.h>.
const MAGIC_64: usize = 0xfeed_facf;
const COMMAND_COUNT_OFFSET: usize = 16;
const HEADER_SIZE: usize = 32;
/// The commands that load a library: normally, weakly, to re-export it, lazily and upward.
const LOAD_COMMANDS: [usize; 5] = [0xc, 0x8000_0018, 0x8000_001f, 0x20, 0x8000_0023];
/// The command that records the oldest macOS that the file runs on.
const BUILD_VERSION: usize = 0x32;
/// The command that locates the symbol table and its strings.
const SYMBOL_TABLE: usize = 0x2;

/// Fails if the file wouldn't load on every macOS from [`OLDEST_MACOS`] on.
pub(super) fn check(file: &Path) -> Result<()> {
    let check = || check_bytes(&std::fs::read(file)?);
    check().with_context(|| format!("{} wouldn't load on macOS", file.display()))
}

fn check_bytes(binary: &[u8]) -> Result<()> {
    let commands = list_commands(binary).context("it isn't a 64-bit Mach-O file")?;

    let mut seen = BTreeSet::new();
    for (kind, command) in commands {
        if LOAD_COMMANDS.contains(&kind) {
            let library = read_library(command).context("a library has no name")?;
            ensure!(seen.insert(library), "it links {} twice", library.to_string_lossy());
        }
        if kind == BUILD_VERSION {
            let major = read_u32(command, 12).context("its minimum macOS version is missing")? >> 16;
            ensure!(
                major <= OLDEST_MACOS,
                "it needs macOS {major}, rather than {OLDEST_MACOS}"
            );
        }
        if kind == SYMBOL_TABLE {
            let strings = read_u32(command, 16).context("its string table is missing")?;
            ensure!(strings.is_multiple_of(8), "its string table isn't aligned to 8 bytes");
        }
    }
    Ok(())
}

/// Returns the type and the bytes of each command in the header.
fn list_commands(binary: &[u8]) -> Option<Vec<(usize, &[u8])>> {
    if read_u32(binary, 0)? != MAGIC_64 {
        return None;
    }

    let mut commands = Vec::new();
    let mut rest = binary.get(HEADER_SIZE..)?;
    for _ in 0..read_u32(binary, COMMAND_COUNT_OFFSET)? {
        // A command starts with its type and size.
        let (command, later) = rest.split_at_checked(read_u32(rest, 4)?)?;
        commands.push((read_u32(command, 0)?, command));
        rest = later;
    }
    Some(commands)
}

fn read_library(command: &[u8]) -> Option<&CStr> {
    let name_offset = read_u32(command, 8)?;
    CStr::from_bytes_until_nul(command.get(name_offset..)?).ok()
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

    fn binary_with(command: [u32; 6]) -> Vec<u8> {
        let header = [0xfeed_facf, 0, 0, 0, 1, 0, 0, 0];
        header.into_iter().chain(command).flat_map(u32::to_le_bytes).collect()
    }

    #[test]
    fn a_file_may_not_need_a_newer_macos_than_the_oldest_supported() {
        let needing = |major: u32| binary_with([0x32, 24, 1, major << 16, 0, 0]);

        check_bytes(&needing(11)).expect("the oldest version");
        let error = check_bytes(&needing(15)).expect_err("a newer version");
        assert_eq!(error.to_string(), "it needs macOS 15, rather than 11");
    }

    #[test]
    fn the_string_table_must_be_aligned() {
        let strings_at = |offset: u32| binary_with([0x2, 24, 0, 0, offset, 0]);

        check_bytes(&strings_at(4096)).expect("aligned");
        let error = check_bytes(&strings_at(4100)).expect_err("misaligned");
        assert_eq!(error.to_string(), "its string table isn't aligned to 8 bytes");
    }

    #[test]
    fn a_file_that_cannot_be_read_does_not_pass() {
        let whole = binary(&[(LOAD, "libSystem")]);

        for bytes in [&whole[..whole.len() - 1], b"\x7fELF", b""] {
            assert!(check_bytes(bytes).is_err(), "{bytes:?}");
        }
    }
}
