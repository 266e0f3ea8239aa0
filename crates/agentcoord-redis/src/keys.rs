//! The names of all keys and channels. No other file spells one out.
//!
//! All of a namespace's keys share the hash tag `{namespace}`, so every script can run on a cluster.

use agentcoord_core::engine::Channel;
use agentcoord_core::table::Table;
use agentcoord_core::{Error, Result};

/// The key names of one namespace in one generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Keys {
    /// The prefix of every key in the namespace.
    prefix: String,
    /// The prefix of every key in the generation.
    root: String,
}

/// What a key holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stored {
    /// A record, by table name and key. The table name may come from an earlier release.
    Record(String, String),
    /// A blob, by name.
    Blob(String),
}

/// Returns a key that doesn't belong to any generation.
fn key(namespace: &str, name: &str) -> Result<String> {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if namespace.is_empty() || namespace.len() > 128 || !namespace.chars().all(plain) {
        return Err(Error::invalid(
            "namespace",
            namespace,
            "1 to 128 letters, digits, dots, hyphens and underscores",
        ));
    }
    Ok(format!("ac:{{{namespace}}}:{name}"))
}

/// Returns the key of the meta record, which identifies the active generation.
pub(crate) fn meta(namespace: &str) -> Result<String> {
    key(namespace, "meta")
}

/// Returns the key that [`probe_server`](crate::probe_server) writes.
pub(crate) fn probe(namespace: &str) -> Result<String> {
    key(namespace, "probe")
}

/// Returns the lock key that a machine holds while it converts the namespace from an earlier release's format.
pub(crate) fn upgrade(namespace: &str) -> Result<String> {
    key(namespace, "upgrade")
}

/// Given the meta record's key, returns the key that stores a substitute run ID for a server that hides its own.
pub(crate) fn run(meta: &str) -> String {
    format!("{}run", meta.trim_end_matches("meta"))
}

/// Returns the key that records which namespace a repository's clones use.
pub(crate) fn repository(first_commit: &str) -> Result<String> {
    key(first_commit, "namespace")
}

pub(crate) fn repository_of(namespace: &str) -> Result<String> {
    key(namespace, "repository")
}

/// Returns a pattern that matches all of a namespace's keys, in every generation.
pub(crate) fn all(namespace: &str) -> Result<String> {
    key(namespace, "*")
}

impl Keys {
    pub(crate) fn new(namespace: &str, generation: &str) -> Result<Self> {
        Ok(Self {
            prefix: key(namespace, "")?,
            root: key(namespace, generation)?,
        })
    }

    pub(crate) fn meta(&self) -> String {
        format!("{}meta", self.prefix)
    }

    /// Returns the key of the hash that holds the shared state, replay slots and pulses.
    pub(crate) fn hot(&self) -> String {
        format!("{}:hot", self.root)
    }

    pub(crate) fn index(&self) -> String {
        format!("{}:index", self.root)
    }

    pub(crate) fn events(&self) -> String {
        format!("{}:events", self.root)
    }

    /// Returns the keys passed to every script, in the order that the prelude expects.
    pub(crate) fn of_script(&self) -> [String; 5] {
        [self.meta(), self.hot(), self.index(), self.events(), self.root.clone()]
    }

    pub(crate) fn record(&self, table: Table, key: &str) -> String {
        format!("{}:{}:{key}", self.root, table.name())
    }

    /// Returns the field of a record that is stored in the hot hash.
    pub(crate) fn field(table: Table, key: &str) -> String {
        format!("{}/{key}", table.name())
    }

    pub(crate) fn blob(&self, name: &str) -> String {
        format!("{}:blob:{name}", self.root)
    }

    /// Returns whether one of the namespace's keys belongs to another generation. Keys without a generation don't.
    pub(crate) fn is_of_another_generation(&self, key: &str) -> bool {
        let rest = key.strip_prefix(&self.prefix);
        let generation = rest
            .and_then(|rest| rest.split_once(':'))
            .map(|(generation, _)| generation);
        let is_generation = generation.is_some_and(|g| !g.is_empty() && g.bytes().all(|b| b.is_ascii_digit()));
        is_generation && !key.starts_with(&format!("{}:", self.root))
    }

    pub(crate) fn pattern(&self) -> String {
        format!("{}:*", self.root)
    }

    pub(crate) fn parse(&self, key: &str) -> Option<Stored> {
        let (kind, name) = key.strip_prefix(&self.root)?.strip_prefix(':')?.split_once(':')?;
        match kind {
            "blob" => Some(Stored::Blob(name.to_owned())),
            table => Some(Stored::Record(table.to_owned(), name.to_owned())),
        }
    }

    /// Parses a field name from the hot hash. Returns `None` for the shared state.
    pub(crate) fn parse_field(field: &str) -> Option<(String, String)> {
        let (table, key) = field.split_once('/')?;
        Some((table.to_owned(), key.to_owned()))
    }

    /// Returns the prefix of wake-up channels, to which the client or approval is appended.
    pub(crate) fn wake_prefix(&self) -> String {
        format!("{}wake:", self.prefix)
    }

    pub(crate) fn channel(&self, channel: &Channel) -> String {
        self.wake_prefix() + &channel.name()
    }
}

/// The field of the hot hash that holds the shared state.
pub(crate) const STATE: &str = "state";
/// The field of the hot hash that marks a generation from its first write until it becomes active.
pub(crate) const BEGUN: &str = "begun";
/// The field of a stream entry that holds the event.
pub(crate) const EVENT: &str = "e";
/// The field of a stream entry that holds the state after the event.
pub(crate) const EVENT_STATE: &str = "s";
/// The fields of the meta record, in the order of [`crate::Meta`].
pub(crate) const META_FIELDS: [&str; 7] = ["epoch", "instance", "generation", "owner", "schema", "closed", "run"];
/// The fields of the meta record that every call checks.
pub(crate) const FENCE_FIELDS: [&str; 3] = ["epoch", "instance", "closed"];
/// The field of the meta record that tests use to freeze the wall clock.
pub(crate) const FREEZE_WALL: &str = "freeze_wall";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_keys_carry_the_hash_tag() {
        let keys = Keys::new("shop", "1").expect("a namespace");
        for key in keys
            .of_script()
            .into_iter()
            .chain([keys.record(Table::Lock, "7"), keys.blob("task/x/payload")])
        {
            assert!(key.starts_with("ac:{shop}:"), "{key}");
        }
    }

    #[test]
    fn keys_are_read_back_as_they_were_written() {
        let keys = Keys::new("shop", "1").expect("a namespace");
        let record = keys.record(Table::Key, "task/a:b");
        assert_eq!(
            keys.parse(&record),
            Some(Stored::Record("key".to_owned(), "task/a:b".to_owned()))
        );
        assert_eq!(
            keys.parse(&keys.blob("task/x/payload")),
            Some(Stored::Blob("task/x/payload".to_owned()))
        );
        assert_eq!(keys.parse(&keys.hot()), None);
        assert_eq!(
            Keys::parse_field(&Keys::field(Table::Ring, "c/7")),
            Some(("ring".to_owned(), "c/7".to_owned()))
        );
        assert_eq!(Keys::parse_field(STATE), None);
    }

    #[test]
    fn keys_of_other_generations_are_told_from_all_others() {
        let keys = Keys::new("shop", "12").expect("a namespace");
        let other = Keys::new("shop", "1").expect("a namespace");
        assert!(keys.is_of_another_generation(&other.hot()));
        assert!(other.is_of_another_generation(&keys.index()));
        for kept in [
            keys.hot(),
            keys.meta(),
            probe("shop").expect("a name"),
            "ac:{shop2}:1:hot".to_owned(),
        ] {
            assert!(!keys.is_of_another_generation(&kept), "{kept}");
        }
    }

    #[test]
    fn a_namespace_cannot_break_out_of_its_hash_tag() {
        for name in ["", "a}b", "a{b", "a:b", "a b", "a\0b"] {
            assert!(
                matches!(Keys::new(name, "1"), Err(Error::Invalid { field: "namespace", .. })),
                "{name:?}"
            );
        }
    }
}
