//! Finds the settings that a session is missing out on because it hasn't opted in to them.

use std::path::Path;

use agentcoord_redis::RedisUrl;
use agentcoord_system::files::real;
use agentcoord_util::environment::Environment;

use super::keys;
use super::resolved::Settings;
use super::setting::{Origin, Setting};
use super::sources::Overrides;
use crate::backend::config::{BackendChoice, Durability};
use crate::backend::connection::Connection;

/// Lists the settings in `dir` that name a different workspace from the one `connection` uses, or that ask for
/// approvers or more durability.
///
/// Unapproved values count too, since the CLI will use them once they're approved. Settings that can't be read are
/// skipped: the session doesn't depend on them, and the CLI reports the problem.
pub async fn find_ignored_settings(connection: &Connection, dir: &Path, environment: &Environment) -> Vec<Setting> {
    let Ok(settings) = Settings::read(&Overrides::in_dir(dir), environment) else {
        return Vec::new();
    };
    let Ok(opened) = connection.opened().await else {
        return Vec::new();
    };

    let config = connection.config();
    let redis_in_use = opened.serving.redis.as_deref();

    let differs = |setting: &Setting, value: &str| match setting.key {
        keys::APPROVERS => config.approvers.is_none(),
        keys::DURABILITY => {
            Durability::from_name(value) == Some(Durability::Power) && config.durability != Durability::Power
        }
        keys::NAMESPACE => value != connection.namespace(),
        keys::REDIS_URL => RedisUrl::parse(value).is_ok_and(|url| redis_in_use != Some(&url.to_string())),
        keys::BACKEND => BackendChoice::from_name(value) == Some(BackendChoice::Sqlite) && redis_in_use.is_some(),
        keys::STATE_DIR if setting.origin != Origin::Default => {
            let configured = setting.to_path(&settings.cwd, environment);
            configured.and_then(|dir| real(&dir).ok()) != real(&config.state_dir).ok()
        }
        _ => false,
    };

    let all = settings.all().iter();
    all.filter(|setting| setting.value.as_deref().is_some_and(|value| differs(setting, value)))
        .cloned()
        .collect()
}
