//! This machine's clocks, IDs, file systems and current user.

#[cfg_attr(target_os = "linux", path = "machine_linux.rs")]
#[cfg_attr(target_os = "macos", path = "machine_macos.rs")]
mod kernel;

pub use self::kernel::*;

/// The environment variable that holds the user's home directory.
pub const HOME: &str = "HOME";

/// The environment variables that may hold the user's name.
pub const LOGIN: &[&str] = &["LOGNAME", "USER"];

/// Returns this process's effective user ID.
#[must_use]
pub fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Returns this machine's hostname.
#[must_use]
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
