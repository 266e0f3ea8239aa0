//! Tests an installation by running what a coding agent would run. Every call blocks.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use agentcoord_system::programs::{USES_POWERSHELL, startable};
use agentcoord_util::environment::Environment;

use super::detect::hooks_can_find_agentcoord;
use crate::integrations::{HookCall, Integration, find_agentcoord_script};

/// The `PATH` of a coding agent that was launched from the desktop, rather than from the user's shell.
const DESKTOP_PATH: &str = "/usr/bin:/bin";

/// Returns the version of the `agentcoord` that hooks run, or `None` if they can't find one.
pub fn installed_version(environment: &Environment) -> Option<String> {
    // Look for it the way hooks do. That this process is running proves nothing about what they'll find.
    let call = "agentcoord -o id version";
    let mut command = if USES_POWERSHELL {
        without_shell(call, environment)
    } else {
        in_sh(&format!("{} && {call}", find_agentcoord_script()))
    };

    let output = command.output().ok()?;
    hooks_can_find_agentcoord(environment).then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Returns the path of `agentcoord`, if it's somewhere that coding agents launched from the desktop don't look.
pub fn path_hidden_from_desktop() -> Option<String> {
    if USES_POWERSHELL {
        return None;
    }
    let script = format!("{} && command -v agentcoord", find_agentcoord_script());

    // If `sh` can't run, there's no path to report.
    let from_desktop = in_sh(&script).env("PATH", DESKTOP_PATH).output().ok()?;
    if from_desktop.status.success() {
        return None;
    }

    let from_shell = in_sh(&script).output().ok()?;
    Some(String::from_utf8(from_shell.stdout).ok()?.trim().to_owned())
}

/// Calls a coding agent's hook with an event that changes nothing, and returns whether it succeeded silently.
pub fn hook_accepts_sample_event(integration: &Integration, cwd: &Path, environment: &Environment) -> bool {
    let mut command = if integration.needs_sh() {
        in_sh(&integration.installed_command(HookCall::SelfTest))
    } else {
        without_shell(&integration.bare_command(HookCall::SelfTest), environment)
    };
    command
        .current_dir(cwd)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let event = integration.sample_event(&cwd.to_string_lossy());

    let result = command.spawn().and_then(|mut hook| {
        // Dropping stdin closes it, which marks the end of the event.
        if let Some(mut stdin) = hook.stdin.take() {
            stdin.write_all(event.to_string().as_bytes())?;
        }
        hook.wait_with_output()
    });
    result
        .inspect_err(|error| tracing::debug!(name = integration.name, %error, "could not call the hook"))
        .is_ok_and(|output| output.status.success() && output.stdout.is_empty())
}

fn in_sh(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    command
}

/// Builds a command the way PowerShell would run it, looking only on `PATH`.
fn without_shell(command_line: &str, environment: &Environment) -> Command {
    let mut words = command_line.split(' ');
    let executable = startable(words.next().unwrap_or_default(), &environment.search_path());

    let mut command = Command::new(executable);
    command.args(words);
    command
}
