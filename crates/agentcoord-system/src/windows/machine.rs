//! This machine's clocks, IDs, file systems and current user.

use std::io::Result;
use std::path::{Component, Path, Prefix};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use sysinfo::{MemoryRefreshKind, System};
use windows_sys::Win32::System::Registry::REG_OPTION_VOLATILE;
use windows_sys::Win32::System::WindowsProgramming::DRIVE_REMOTE;
use winreg::RegKey;
use winreg::enums::{HKEY_CURRENT_USER, HKEY_LOCAL_MACHINE, KEY_READ, KEY_WOW64_64KEY};

use super::calls;

/// The environment variable that holds the user's home directory. Only Git Bash sets `HOME`, and every shell must find
/// the same files.
pub const HOME: &str = "USERPROFILE";

/// The environment variables that may hold the user's name.
pub const LOGIN: &[&str] = &["USERNAME"];

/// Returns the time since boot, including time spent asleep.
#[must_use]
pub fn boot_clock() -> Duration {
    calls::uptime()
}

/// Returns an ID for the boot clock's origin.
#[must_use]
pub fn boot_clock_id() -> String {
    boot_id()
}

/// Returns an ID for this boot, or an empty string if the registry isn't writable.
///
/// Windows has no boot ID that every user can read. Instead, the first process creates a volatile registry key, which
/// doesn't survive a reboot, and the key's creation time is the ID.
#[must_use]
pub fn boot_id() -> String {
    let user = RegKey::predef(HKEY_CURRENT_USER);
    let key = user.create_subkey_with_options_flags(r"Software\AgentCoord\Boot", REG_OPTION_VOLATILE, KEY_READ);

    let created_at = key
        .and_then(|(key, _)| key.query_info())
        .map(|info| info.last_write_time);
    created_at.map_or(String::new(), |time| {
        format!("{:08x}{:08x}", time.dwHighDateTime, time.dwLowDateTime)
    })
}

/// Returns this installation's ID, or an empty string if it has none.
#[must_use]
pub fn machine_id() -> String {
    let machine = RegKey::predef(HKEY_LOCAL_MACHINE);
    let key = machine.open_subkey_with_flags(r"SOFTWARE\Microsoft\Cryptography", KEY_READ | KEY_WOW64_64KEY);
    key.and_then(|key| key.get_value("MachineGuid")).unwrap_or_default()
}

/// Returns the ID of this process's PID namespace. Windows only has one.
#[must_use]
pub fn pid_namespace() -> u64 {
    0
}

/// Returns the total memory in bytes, or 0 if it's unknown.
#[must_use]
pub fn memory() -> u64 {
    let mut system = System::new().expect("sysinfo supports this system");
    system.refresh_memory_specifics(MemoryRefreshKind::nothing().with_ram());
    system.total_memory()
}

/// Returns the time on the clock that's used for file timestamps.
#[must_use]
pub fn file_clock() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Always returns 0, because Windows has no numeric user IDs.
#[must_use]
pub fn user() -> u32 {
    0
}

/// Returns this machine's hostname.
#[must_use]
pub fn host_name() -> String {
    System::host_name().unwrap_or_default()
}

/// Returns the name of the file system that holds `path`, or `None` if it's a local disk. Only on a local disk do file
/// locks and shared memory work across all processes that can see the files.
pub fn foreign_file_system(path: &Path) -> Result<Option<String>> {
    let path = path.canonicalize()?;
    let Some(Component::Prefix(prefix)) = path.components().next() else {
        return Ok(None);
    };

    Ok(match prefix.kind() {
        Prefix::UNC(server, _) | Prefix::VerbatimUNC(server, _) => Some(match server.to_string_lossy().as_ref() {
            "wsl.localhost" | "wsl$" => "a WSL disk".to_owned(),
            server => format!("a network share on {server}"),
        }),
        Prefix::Disk(letter) | Prefix::VerbatimDisk(letter) => {
            let root = format!(r"{}:\", char::from(letter));
            (calls::drive_type(root.as_ref()) == DRIVE_REMOTE).then(|| "a network drive".to_owned())
        }
        _ => None,
    })
}
