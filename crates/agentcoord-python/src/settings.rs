//! Warns a program if it's ignoring settings that the CLI and the hooks follow.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;

use agentcoord::backend::Connection;
use agentcoord::settings::{Key, find_ignored_settings};
use agentcoord_system::fork::PerProcess;
use agentcoord_util::environment::Environment;

use crate::runtime::lock;

/// The warnings that this process has already logged.
static LOGGED: PerProcess<Mutex<BTreeSet<String>>> = PerProcess::new();

/// Logs a warning, once per process, if the settings would have made a difference. The keys in `explicit` were
/// given as arguments, so opting in wouldn't change them.
pub(crate) async fn warn_about_ignored_settings(connection: &Connection, dir: &Path, explicit: &[Key]) {
    let mut ignored = find_ignored_settings(connection, dir, &Environment::process()).await;
    ignored.retain(|setting| !explicit.contains(&setting.key));
    if ignored.is_empty() {
        return;
    }

    // The values are left out, because a URL can contain a password.
    let names: Vec<String> = ignored
        .iter()
        .map(|setting| format!("`{}` ({})", setting.key, setting.origin))
        .collect();
    let warning = format!(
        "this session ignores {}, so it may not share its locks, approval rules or durability with the agentcoord \
         command and the hooks; pass use_settings=True to follow the settings, or use_settings=False to silence this \
         warning",
        names.join(" and ")
    );

    if lock(LOGGED.get_or_init(Mutex::default)).insert(warning.clone()) {
        tracing::warn!("{warning}");
    }
}
