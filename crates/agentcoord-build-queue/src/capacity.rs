//! The slots that a machine has, and the workspace with their locks.

use std::thread::available_parallelism;
use std::time::Duration;

use agentcoord::process::memory;
use agentcoord::settings::Settings;

use crate::context::{Context, SLOTS};
use crate::error::CliError;
use crate::flags::Options;

/// The name of the slots for builds and tests.
pub(crate) const BUILD: &str = "build";
/// Cores and memory that one build needs.
const CORES: usize = 4;
const MEMORY: u64 = 8 << 30;

/// Returns the name of the slots that a command line asks for; none when it names files.
///
/// # Errors
/// `INVALID` for several names, or for files beside one: they are in different stores.
pub(crate) fn named(paths: &[String]) -> Result<Option<&str>, CliError> {
    let mut names = paths.iter().filter_map(|path| path.strip_prefix(SLOTS));
    let Some(name) = names.next() else { return Ok(None) };
    let fits = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    if name.is_empty() || !name.chars().all(fits) {
        let allowed = "letters, digits, dots and dashes after @machine/, such as @machine/build";
        return Err(CliError::invalid(format!(
            "`{SLOTS}{name}` is no name of slots (allowed: {allowed})"
        )));
    }
    if paths.len() > 1 {
        let message = format!("{SLOTS}{name} belongs to the machine, and the other names to this repository");
        return Err(CliError::invalid(message).next(
            "one inside the other",
            format!("agentcoord locks run FILE -- agentcoord locks run {SLOTS}{name} -- COMMAND"),
        ));
    }
    Ok(Some(name))
}

/// Returns the number of slots of a name; 0 is off.
pub(crate) fn number(settings: &Settings, name: &str) -> usize {
    let default = || match name {
        BUILD => {
            let by_memory = usize::try_from(memory() / MEMORY).unwrap_or(usize::MAX);
            available_parallelism().map_or(1, |cores| (cores.get() / CORES).min(by_memory).max(1))
        }
        _ => 1,
    };
    settings.slot_count(name).unwrap_or_else(default)
}

/// The longest wait for a turn. The programs of coding agents wait longer for their hooks.
pub(crate) const LONGEST: Duration = Duration::from_secs(30 * 60);

pub(crate) fn context(settings: &Settings) -> Context {
    Context::collecting(settings.for_machine(), Options::default())
}
