//! Named places in the course of a request and of a switch, where a test can end or stop the process.
//!
//! Without a hook a place costs one load. Only tests use them.

use std::sync::OnceLock;

static HOOK: OnceLock<fn(&'static str)> = OnceLock::new();

/// Every place, in the order of the protocol; see `docs/internals/failover.md`.
pub const ALL: [&str; 17] = [
    "request/intended",
    "request/answered",
    "request/noted",
    "request/confirmed",
    "replica/read",
    "replica/applied",
    "mode/founded",
    "mode/row",
    "failover/preparing",
    "failover/read",
    "failover/installed",
    "failback/copied",
    "failback/leaving",
    "failback/closed",
    "failback/written",
    "failback/opened",
    "failback/arrived",
];

/// The places in the step from the format of an earlier release to the present one, in files.
pub const UPGRADE_OF_FILES: [&str; 3] = ["upgrade/copied", "upgrade/converted", "upgrade/committed"];
/// The places in the same step in Redis.
pub const UPGRADE_OF_REDIS: [&str; 2] = ["upgrade/closed", "upgrade/written"];

/// Calls a test's hook at every place that is reached from now on. Only the first hook of a process counts.
pub fn hook(hook: fn(&'static str)) {
    // A second hook would be a mistake of the test. The first one stays.
    let _ = HOOK.set(hook);
}

/// Reports that a place is reached.
pub fn reached(place: &'static str) {
    if let Some(hook) = HOOK.get() {
        hook(place);
    }
}
