//! Converts a workspace from an earlier release's format in another process. That can take longer than a hook is
//! allowed to run, and a hook that's killed each time would never finish.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::settings::{Overrides, Settings};
use agentcoord_system::signals;
use agentcoord_util::environment::Environment;

use super::watchdog::Watchdog;
use crate::context::error::HookError;
use crate::context::new_runtime;

/// A hook starts `agentcoord hook --convert DIRECTORY`, which is expected to call [`run_conversion`].
pub const CONVERSION_FLAG: &str = "--convert";

/// How long a hook waits for the conversion. That's enough for most workspaces, and leaves time to handle the event.
const MAX_CONVERSION_WAIT: Duration = Duration::from_millis(1_500);

/// Starts converting a directory's workspace, and returns whether that process has exited in time for this hook.
pub(super) fn convert_in_background(executable: &Path, directory: &Path) -> bool {
    let mut command = Command::new(executable);
    command
        .args(["hook", CONVERSION_FLAG])
        .arg(directory)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());

    // Codex kills a hook's whole process group.
    signals::in_new_group(&mut command);

    match signals::in_background(&mut command).spawn() {
        Ok(mut child) => Watchdog::spawn(move || child.wait())
            .wait(MAX_CONVERSION_WAIT)
            .is_some(),
        Err(error) => {
            // The next hook will try again.
            tracing::debug!(%error, "could not start the conversion");
            false
        }
    }
}

/// Opens a directory's workspace as any command would, which converts it unless it's on a shared server.
pub fn run_conversion(directory: &Path, environment: &Environment) -> Result<(), HookError> {
    let settings = Settings::resolve(&Overrides::in_dir(directory).for_hooks(), environment)?;
    let config = settings.connection_config()?;

    new_runtime()?.block_on(async {
        let connection = Connection::open(config, ProcessLifetime::OneShot).await?;
        Ok(connection.finish_upgrade().await?)
    })
}
