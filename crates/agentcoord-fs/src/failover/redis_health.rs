//! The state of Redis as short-lived commands have seen it, stored for the next command.

use agentcoord_core::Result;
use agentcoord_core::time::Reading;
use agentcoord_system::files::FileExt;

use crate::error::Fault;
use crate::namespace::Namespace;
use crate::open;

/// The state of Redis at the last check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RedisHealth {
    /// Time of the last check, in milliseconds of the boot clock.
    pub looked: u64,
    /// Since when Redis is healthy; none: it was not healthy.
    pub since: Option<u64>,
}

impl RedisHealth {
    /// Returns the state that a command has stored since this boot.
    #[must_use]
    pub fn read(namespace: &Namespace, now: &Reading) -> Option<Self> {
        let text = open::text(&namespace.files().redis_health).ok()??;
        let mut words = text.split_whitespace();
        words.next().filter(|boot_id| *boot_id == now.boot_id)?;
        let looked = words.next()?.parse().ok()?;
        Some(Self {
            looked,
            since: words.next().and_then(|word| word.parse().ok()),
        })
    }

    /// Stores the state for the next command.
    pub fn write(self, namespace: &Namespace, now: &Reading) -> Result<()> {
        let path = &namespace.files().redis_health;
        let since = self.since.map(|since| since.to_string()).unwrap_or_default();
        let text = format!("{} {} {since}\n", now.boot_id, self.looked);
        let file = open::file(path)?;
        let written = file.set_len(0).and_then(|()| file.write_all_at(text.as_bytes(), 0));
        Ok(written.map_err(Fault::io("write", path))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_dir::StateDir;

    #[test]
    fn health_is_read_by_later_commands_of_the_same_boot() {
        let dir = tempfile::tempdir().expect("a directory");
        let namespace = Namespace::open(&StateDir::open(dir.path()).expect("a state directory"), "n").expect("a name");
        let now = Reading {
            wall: 1,
            own_wall: 1,
            boot_id: "boot".into(),
            boot: 7,
        };
        assert_eq!(RedisHealth::read(&namespace, &now), None);
        for since in [None, Some(5)] {
            let health = RedisHealth { looked: 7, since };
            health.write(&namespace, &now).expect("writable");
            assert_eq!(RedisHealth::read(&namespace, &now), Some(health));
        }
        assert_eq!(
            RedisHealth::read(
                &namespace,
                &Reading {
                    boot_id: "another".into(),
                    ..now
                }
            ),
            None
        );
    }
}
