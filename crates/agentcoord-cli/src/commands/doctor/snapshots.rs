//! Checks which uncommitted work could be restored.

use agentcoord::settings::{HookMode, Settings};
use agentcoord_hooks::{are_snapshots_on, open_snapshots};
use agentcoord_snapshots::{Gap, GapReason};
use agentcoord_views::output::text::count;

use super::view::Check;

const SUBJECT: &str = "restore";

/// Takes a snapshot, and reports what it has left out.
pub(super) fn check_snapshots(settings: &Settings) -> Vec<Check> {
    if !are_snapshots_on(settings) || settings.hook_mode() == HookMode::Off {
        return vec![Check::good(SUBJECT, "snapshots are turned off")];
    }
    let Some(snapshots) = open_snapshots(settings) else {
        return vec![Check::good(SUBJECT, "no snapshots are taken outside a git repository")];
    };

    let mut coverage = match snapshots.refresh() {
        Ok(coverage) => coverage,
        Err(error) => return vec![Check::warning(SUBJECT, format!("snapshots don't work: {error}"))],
    };
    if let Err(error) = snapshots.check_git() {
        coverage
            .gaps
            .retain(|gap| !matches!(gap.reason, GapReason::Uncompared(_)));
        coverage.gaps.push(Gap {
            root: settings.root.clone(),
            reason: GapReason::Uncompared(error.to_string()),
            files: Vec::new(),
            is_news: false,
            is_doomed: false,
        });
    }
    if coverage.gaps.is_empty() {
        let files = count(coverage.files as u64, "uncommitted file");
        return vec![Check::good(SUBJECT, format!("{files} saved; ignored files never are"))];
    }

    let checks = coverage.gaps.iter().map(|gap| {
        let next_step = match gap.reason {
            GapReason::TooLarge | GapReason::TooMany => Some("commit those files, or ignore them if they're generated"),
            GapReason::Slow => Some("ignore generated files, or turn on git's core.fsmonitor"),
            GapReason::Uncompared(_) => Some("check that git works here, and is version 2.34 or newer"),
            GapReason::Repository | GapReason::OutOfTime | GapReason::Failed(_) | GapReason::Unlisted(_) => None,
        };
        Check::warning(SUBJECT, gap.to_string()).with_next_step(next_step.map(str::to_owned))
    });
    checks.collect()
}
