//! The connection options given to a session's builder, and how they combine with the user's settings.

use std::path::PathBuf;
use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_util::environment::Environment;

use crate::approver::Approvers;
use crate::backend::config::{BackendChoice, Config, Durability};
use crate::settings::{Key, Overrides, Settings, keys};

/// The settings that a session uses. The others can't keep it from opening, even if they're invalid or unapproved.
const SESSION_KEYS: &[Key] = &[
    keys::APPROVERS,
    keys::BACKEND,
    keys::DETECTION,
    keys::DURABILITY,
    keys::NAMESPACE,
    keys::REDIS_URL,
    keys::RETAINED,
    keys::RETENTION,
    keys::RETURN_AFTER,
    keys::REVOKED_APPROVERS,
    keys::STATE_DIR,
];

/// The options that a program has set explicitly. They always take precedence.
#[derive(Clone, Default)]
pub(super) struct ConnectionOptions {
    pub(super) dir: PathBuf,
    pub(super) environment: Environment,
    pub(super) ignores_files: bool,
    pub(super) state_dir: Option<PathBuf>,
    pub(super) namespace: Option<String>,
    pub(super) redis_url: Option<String>,
    pub(super) backend: Option<BackendChoice>,
    pub(super) durability: Option<Durability>,
    pub(super) approvers: Option<Approvers>,
    pub(super) session_ttl: Option<Duration>,
    pub(super) patience: Option<Duration>,
    pub(super) detection: Option<Duration>,
    pub(super) return_after: Option<Duration>,
}

impl ConnectionOptions {
    /// Fills in the remaining options from the same settings that the CLI uses.
    pub(super) fn over_settings(&self) -> Result<(Config, Settings)> {
        let settings = Settings::resolve(&self.to_overrides(), &self.environment)?;
        let mut config = self.apply_to(settings.connection_config()?);

        if let Some(adopted) = settings.adopted_redis() {
            adopted.log_once();
        }

        // Choosing other approvers doesn't bring revoked keys back.
        if let Some(approvers) = &mut config.approvers
            && approvers.revoked_keys.is_none()
        {
            approvers.revoked_keys = settings.key_list(keys::REVOKED_APPROVERS);
        }
        Ok((config, settings))
    }

    /// A setting that's overridden doesn't need approval, just as with a command-line flag.
    fn to_overrides(&self) -> Overrides {
        let state_dir = self.state_dir.as_ref().map(|dir| dir.display().to_string());
        let backend = self.backend.map(|backend| backend.word().to_owned());

        let mut overrides = Overrides::in_dir(&self.dir)
            .with(keys::STATE_DIR, state_dir, "state_dir")
            .with(keys::NAMESPACE, self.namespace.clone(), "namespace")
            .with(keys::REDIS_URL, self.redis_url.clone(), "redis_url")
            .with(keys::BACKEND, backend, "backend");

        if self.ignores_files {
            overrides = overrides.without_files();
        }
        for &key in keys::ALL.iter().filter(|key| !SESSION_KEYS.contains(key)) {
            overrides = overrides.without(key);
        }

        // `apply_to` sets these afterwards, which saves converting them to text.
        for (key, is_given) in [
            (keys::APPROVERS, self.approvers.is_some()),
            (keys::DETECTION, self.detection.is_some()),
            (keys::DURABILITY, self.durability.is_some()),
            (keys::RETURN_AFTER, self.return_after.is_some()),
        ] {
            if is_given {
                overrides = overrides.without(key);
            }
        }
        overrides
    }

    fn apply_to(&self, base: Config) -> Config {
        Config {
            state_dir: self.state_dir.clone().unwrap_or(base.state_dir),
            approvers: self.approvers.clone().or(base.approvers),
            durability: self.durability.unwrap_or(base.durability),
            session_ttl: self.session_ttl.unwrap_or(base.session_ttl),
            patience: self.patience.unwrap_or(base.patience),
            detection: self.detection.unwrap_or(base.detection),
            return_after: self.return_after.unwrap_or(base.return_after),
            ..base
        }
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_core::Error;

    use super::*;
    use crate::approver::KeyList;
    use crate::settings::testing::Project;

    fn options(project: &Project) -> ConnectionOptions {
        ConnectionOptions {
            dir: project.root.clone(),
            environment: project.environment(&[]),
            ..ConnectionOptions::default()
        }
    }

    #[test]
    fn approved_settings_apply_to_a_session() -> Result<()> {
        let project = Project::new("namespace = 'team'\napprovers = 'keys'\ndetection = '3s'\ndurability = 'power'");
        project.write("keys", "");
        project.approve();

        let (config, _) = options(&project).over_settings()?;
        assert_eq!(config.namespace.as_deref(), Some("team"));
        assert_eq!(config.detection, Duration::from_secs(3));
        assert_eq!(config.durability, Durability::Power);
        assert!(config.approvers.is_some());
        Ok(())
    }

    #[test]
    fn settings_that_a_session_does_not_use_need_no_approval() -> Result<()> {
        let project = Project::new("stuck_after = 'soon'\n[hooks]\nwake = '5m'\n[team]\nprompt = 'Be brief'");
        options(&project).over_settings()?;
        Ok(())
    }

    #[test]
    fn unapproved_setting_is_refused_unless_an_option_replaces_it() -> Result<()> {
        let project = Project::new("namespace = 'team'\ndetection = '3s'\ndurability = 'process'");
        let with_variable = ConnectionOptions {
            environment: project.environment(&[("AGENTCOORD_NAMESPACE", "from-variable")]),
            ..options(&project)
        };

        let refused = with_variable.over_settings();
        assert!(
            matches!(
                refused,
                Err(Error::Refused {
                    policy: "not_trusted",
                    ..
                })
            ),
            "{refused:?}"
        );

        // The option is below the minimum that settings allow.
        let explicit = ConnectionOptions {
            namespace: Some("mine".to_owned()),
            detection: Some(Duration::from_millis(5)),
            durability: Some(Durability::Power),
            ..with_variable
        };
        let (config, _) = explicit.over_settings()?;
        assert_eq!(config.namespace.as_deref(), Some("mine"));
        assert_eq!(config.detection, Duration::from_millis(5));
        assert_eq!(config.durability, Durability::Power);
        Ok(())
    }

    #[test]
    fn explicit_approvers_keep_the_revoked_keys_from_the_settings() -> Result<()> {
        let project = Project::new("approvers = 'keys'\nrevoked_approvers = 'revoked'");
        project.write("keys", "");
        project.write("revoked", "a key");
        project.approve();

        let allowed_signers = KeyList::File(project.root.join("other-keys"));
        let approvers = Approvers {
            allowed_signers: allowed_signers.clone(),
            revoked_keys: None,
        };
        let explicit = ConnectionOptions {
            approvers: Some(approvers),
            ..options(&project)
        };

        let revoked_keys = Some(KeyList::Read(project.root.join("revoked"), b"a key".to_vec()));
        let (config, _) = explicit.over_settings()?;
        assert_eq!(
            config.approvers,
            Some(Approvers {
                allowed_signers,
                revoked_keys
            })
        );
        Ok(())
    }
}
