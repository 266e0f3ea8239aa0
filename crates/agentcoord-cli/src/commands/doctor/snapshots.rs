//! Checks which uncommitted work could be restored.

use agentcoord::settings::{HookMode, Settings};
use agentcoord_hooks::are_snapshots_on;
use agentcoord_snapshots::{GapReason, Snapshots};

use super::view::Check;
use crate::output::text::count;

const SUBJECT: &str = "restore";

/// Takes a snapshot, and reports what it has left out.
pub(super) fn check_snapshots(settings: &Settings) -> Vec<Check> {
    if !are_snapshots_on(settings) || settings.hook_mode() == HookMode::Off {
        return vec![Check::good(SUBJECT, "snapshots are turned off")];
    }
    let Some(snapshots) = Snapshots::open(&settings.state_dir, &settings.root) else {
        return vec![Check::good(SUBJECT, "no snapshots are taken outside a git repository")];
    };

    let coverage = match snapshots.refresh() {
        Ok(coverage) => coverage,
        Err(error) => return vec![Check::warning(SUBJECT, format!("snapshots don't work: {error}"))],
    };
    if coverage.gaps.is_empty() {
        let files = count(coverage.files as u64, "uncommitted file");
        return vec![Check::good(SUBJECT, format!("{files} saved; ignored files never are"))];
    }

    let checks = coverage.gaps.iter().map(|gap| {
        let next_step = match gap.reason {
            GapReason::TooLarge | GapReason::TooMany => Some("commit those files, or ignore them if they're generated"),
            GapReason::Slow => Some("ignore generated files, or turn on git's core.fsmonitor"),
            GapReason::Repository | GapReason::OutOfTime | GapReason::Failed(_) | GapReason::Unlisted(_) => None,
        };
        Check::warning(SUBJECT, gap.to_string()).with_next_step(next_step.map(str::to_owned))
    });
    checks.collect()
}
