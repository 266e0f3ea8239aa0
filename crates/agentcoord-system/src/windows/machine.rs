//! Clocks, ids, file systems and the user of this machine.

use std::io::Result;
use std::path::{Component, Path, Prefix};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use sysinfo::{MemoryRefreshKind, System};
use windows_sys::Win32::System::Registry::REG_OPTION_VOLATILE;
use windows_sys::Win32::System::WindowsProgramming::DRIVE_REMOTE;
use winreg::RegKey;
use winreg::enums::{HKEY_CURRENT_USER, HKEY_LOCAL_MACHINE, KEY_READ, KEY_WOW64_64KEY};

use super::calls;

/// The variable with the user's home directory. Only Git Bash sets `HOME`, and all shells must find the same files.
pub const HOME: &str = "USERPROFILE";

/// The variables that can have the user's name.
pub const LOGIN: &[&str] = &["USERNAME"];

/// Returns the time since the boot, including the time in which the machine slept.
#[must_use]
pub fn boot_clock() -> Duration {
    calls::uptime()
}

/// Returns the id of the origin of the boot clock.
#[must_use]
pub fn boot_clock_id() -> String {
    boot_id()
}

/// Returns an id of this boot; empty when the registry cannot be written.
///
/// Windows has none that every user can read. The first process makes a key that the next boot does not have. The time at
/// which the key was made is the id.
#[must_use]
pub fn boot_id() -> String {
    let user = RegKey::predef(HKEY_CURRENT_USER);
    let key = user.create_subkey_with_options_flags(r"Software\AgentCoord\Boot", REG_OPTION_VOLATILE, KEY_READ);
    let made = key
        .and_then(|(key, _)| key.query_info())
        .map(|info| info.last_write_time);
    made.map_or(String::new(), |time| {
        format!("{:08x}{:08x}", time.dwHighDateTime, time.dwLowDateTime)
    })
}

/// Returns the id of this installation; empty when it has none.
#[must_use]
pub fn machine_id() -> String {
    let machine = RegKey::predef(HKEY_LOCAL_MACHINE);
    let key = machine.open_subkey_with_flags(r"SOFTWARE\Microsoft\Cryptography", KEY_READ | KEY_WOW64_64KEY);
    key.and_then(|key| key.get_value("MachineGuid")).unwrap_or_default()
}

/// Returns the id of the space in which process numbers are unique. There is only one.
#[must_use]
pub fn pid_namespace() -> u64 {
    0
}

/// Returns the size of the memory in bytes; 0 when it is unknown.
#[must_use]
pub fn memory() -> u64 {
    let mut system = System::new();
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
    system.total_memory()
}

/// Returns the time as files are dated.
#[must_use]
pub fn file_clock() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns 0: users have no numbers.
#[must_use]
pub fn user() -> u32 {
    0
}

/// Returns the name of this machine in its network.
#[must_use]
pub fn host_name() -> String {
    System::host_name().unwrap_or_default()
}

/// Returns the name of the file system on which a path lies, unless it is one for disks of this machine. Only there do
/// file locks and shared memory reach all processes that see the files.
pub fn foreign_file_system(path: &Path) -> Result<Option<String>> {
    let path = path.canonicalize()?;
    let Some(Component::Prefix(prefix)) = path.components().next() else {
        return Ok(None);
    };
    Ok(match prefix.kind() {
        Prefix::UNC(server, _) | Prefix::VerbatimUNC(server, _) => Some(match server.to_string_lossy().as_ref() {
            "wsl.localhost" | "wsl$" => "a disk of WSL".to_owned(),
            server => format!("a share of {server}"),
        }),
        Prefix::Disk(letter) | Prefix::VerbatimDisk(letter) => {
            let root = format!(r"{}:\", char::from(letter));
            (calls::drive_type(root.as_ref()) == DRIVE_REMOTE).then(|| "a network drive".to_owned())
        }
        _ => None,
    })
}
