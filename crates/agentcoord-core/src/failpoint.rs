//! Failpoints: named points during a request or a backend switch where a test can kill or pause the process.
//!
//! Only tests use them. With no hook installed, a failpoint costs a single load.

use std::sync::OnceLock;

static HOOK: OnceLock<fn(&'static str)> = OnceLock::new();

/// Every failpoint, in protocol order. See `docs/internals/failover.md`.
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

/// The failpoints in the upgrade of a SQLite database from an earlier release's format.
pub const UPGRADE_OF_FILES: [&str; 3] = ["upgrade/copied", "upgrade/converted", "upgrade/committed"];
/// The failpoints in the same upgrade on Redis.
pub const UPGRADE_OF_REDIS: [&str; 2] = ["upgrade/closed", "upgrade/written"];

/// Installs a hook that's called at every failpoint from now on. Only the first hook in a process takes effect.
pub fn hook(hook: fn(&'static str)) {
    // Installing a second hook would be a bug in the test, so keep the first.
    let _ = HOOK.set(hook);
}

/// Reports that a failpoint has been reached.
pub fn reached(name: &'static str) {
    if let Some(hook) = HOOK.get() {
        hook(name);
    }
}
