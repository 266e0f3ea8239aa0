//! Clocks, ids, file systems and the user of this machine.

#[cfg_attr(target_os = "linux", path = "machine_linux.rs")]
#[cfg_attr(target_os = "macos", path = "machine_macos.rs")]
mod kernel;

pub use self::kernel::*;

/// The variable with the user's home directory.
pub const HOME: &str = "HOME";

/// The variables that can have the user's name.
pub const LOGIN: &[&str] = &["LOGNAME", "USER"];

/// Returns the number of the user whose rights this process has.
#[must_use]
pub fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Returns the name of this machine in its network.
#[must_use]
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
