//! Redis's health as last observed by a short-lived command, saved for the next one.

use agentcoord_core::Result;
use agentcoord_core::time::Reading;
use agentcoord_system::files::FileExt;

use crate::error::Fault;
use crate::namespace::Namespace;
use crate::open;

/// Redis's health at the last check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RedisHealth {
    /// The time of the last check, in milliseconds on the boot clock.
    pub checked_at: u64,
    /// When Redis became healthy, or `None` if it was unhealthy.
    pub healthy_since: Option<u64>,
}

impl RedisHealth {
    /// Returns the saved health, if a command has saved it since the machine booted.
    #[must_use]
    pub fn read(namespace: &Namespace, now: &Reading) -> Option<Self> {
        let text = open::read_text(&namespace.files().redis_health).ok()??;
        let mut words = text.split_whitespace();
        if words.next()? != now.boot_id {
            return None;
        }

        Some(Self {
            checked_at: words.next()?.parse().ok()?,
            healthy_since: words.next().and_then(|word| word.parse().ok()),
        })
    }

    /// Forgets the saved health, which says nothing about the next outage or another server.
    #[doc(hidden)]
    pub fn clear(namespace: &Namespace) -> Result<()> {
        let path = &namespace.files().redis_health;
        Ok(open::file(path)?.set_len(0).map_err(Fault::io("write", path))?)
    }

    /// Saves the health for the next command.
    pub fn write(self, namespace: &Namespace, now: &Reading) -> Result<()> {
        let path = &namespace.files().redis_health;
        let since = self.healthy_since.map(|since| since.to_string()).unwrap_or_default();
        let text = format!("{} {} {since}\n", now.boot_id, self.checked_at);

        let file = open::file(path)?;
        file.set_len(0)
            .and_then(|()| file.write_all_at(text.as_bytes(), 0))
            .map_err(Fault::io("write", path))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_dir::StateDir;

    #[test]
    fn health_is_remembered_until_a_reboot() {
        let dir = tempfile::tempdir().expect("a directory");
        let namespace = Namespace::open(&StateDir::open(dir.path()).expect("a state directory"), "n").expect("a name");
        let now = Reading {
            wall: 1,
            own_wall: 1,
            boot_id: "boot".into(),
            boot: 7,
        };
        assert_eq!(RedisHealth::read(&namespace, &now), None);

        for healthy_since in [None, Some(5)] {
            let health = RedisHealth {
                checked_at: 7,
                healthy_since,
            };
            health.write(&namespace, &now).expect("writable");
            assert_eq!(RedisHealth::read(&namespace, &now), Some(health));
        }

        let after_reboot = Reading {
            boot_id: "another".into(),
            ..now
        };
        assert_eq!(RedisHealth::read(&namespace, &after_reboot), None);
    }
}
