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
pub(crate) enum KeyKind {
    /// A record, by table name and key. The table name may come from an earlier release.
    Record(String, String),
    /// A blob, by name.
    Blob(String),
}

/// Returns a key that doesn't belong to any generation.
fn namespace_key(namespace: &str, name: &str) -> Result<String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if namespace.is_empty() || namespace.len() > 128 || !namespace.chars().all(is_allowed) {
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
    namespace_key(namespace, "meta")
}

/// Returns the key that [`probe_server`](crate::probe_server) attempts to write.
pub(crate) fn probe(namespace: &str) -> Result<String> {
    namespace_key(namespace, "probe")
}

/// Returns the lock key that a machine holds while it converts the namespace from an earlier release's format.
pub(crate) fn upgrade(namespace: &str) -> Result<String> {
    namespace_key(namespace, "upgrade")
}

/// Given the meta record's key, returns the key that stores a substitute run ID for a server that hides its own.
pub(crate) fn run_id(meta_key: &str) -> String {
    format!("{}run", meta_key.trim_end_matches("meta"))
}

/// Returns the key that records which namespace a repository's clones use.
pub(crate) fn namespace_of(first_commit: &str) -> Result<String> {
    namespace_key(first_commit, "namespace")
}

/// Returns the key that records which repository a namespace belongs to.
pub(crate) fn repository_of(namespace: &str) -> Result<String> {
    namespace_key(namespace, "repository")
}

/// Returns the key that exists if a namespace is used outside git.
pub(crate) fn outside_git(namespace: &str) -> Result<String> {
    namespace_key(namespace, "outside-git")
}

/// A pattern that matches the meta record of every namespace.
pub(crate) const ALL_META: &str = "ac:{*}:meta";

/// Returns the namespace that a meta record's key belongs to.
pub(crate) fn parse_meta(key: &str) -> Option<&str> {
    key.strip_prefix("ac:{")?.strip_suffix("}:meta")
}

/// Returns a pattern that matches all of a namespace's keys, in every generation.
pub(crate) fn all(namespace: &str) -> Result<String> {
    namespace_key(namespace, "*")
}

impl Keys {
    pub(crate) fn new(namespace: &str, generation: &str) -> Result<Self> {
        Ok(Self {
            prefix: namespace_key(namespace, "")?,
            root: namespace_key(namespace, generation)?,
        })
    }

    pub(crate) fn generation(&self) -> &str {
        &self.root[self.prefix.len()..]
    }

    /// Returns the key names of another generation of the same namespace.
    pub(crate) fn with_generation(&self, generation: &str) -> Self {
        Self {
            prefix: self.prefix.clone(),
            root: format!("{}{generation}", self.prefix),
        }
    }

    pub(crate) fn meta(&self) -> String {
        format!("{}meta", self.prefix)
    }

    /// Returns the key of the hash that holds the shared state, replay slots and heartbeats.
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
    pub(crate) fn script_keys(&self) -> [String; 5] {
        [self.meta(), self.hot(), self.index(), self.events(), self.root.clone()]
    }

    pub(crate) fn record(&self, table: Table, key: &str) -> String {
        self.record_in(table.name(), key)
    }

    /// Like [`Keys::record`], for a table that may be an earlier release's.
    pub(crate) fn record_in(&self, table: &str, key: &str) -> String {
        format!("{}:{table}:{key}", self.root)
    }

    /// Returns the field of a record that is stored in the hot hash.
    pub(crate) fn field(table: Table, key: &str) -> String {
        format!("{}/{key}", table.name())
    }

    pub(crate) fn blob(&self, name: &str) -> String {
        format!("{}:blob:{name}", self.root)
    }

    /// Returns the key of a task's stream. With a colon instead of the slash, a snapshot would take it for a record.
    pub(crate) fn stream(&self, task: &str) -> String {
        format!("{}:stream/{task}", self.root)
    }

    /// Returns whether one of the namespace's keys belongs to this generation.
    pub(crate) fn contains(&self, key: &str) -> bool {
        key.strip_prefix(&self.root).is_some_and(|rest| rest.starts_with(':'))
    }

    /// Returns whether one of the namespace's keys belongs to another generation. Keys without a generation don't.
    pub(crate) fn is_in_other_generation(&self, key: &str) -> bool {
        let Some((generation, _)) = key.strip_prefix(&self.prefix).and_then(|rest| rest.split_once(':')) else {
            return false;
        };

        let is_generation = !generation.is_empty() && generation.bytes().all(|byte| byte.is_ascii_digit());
        is_generation && !self.contains(key)
    }

    pub(crate) fn pattern(&self) -> String {
        format!("{}:*", self.root)
    }

    pub(crate) fn parse(&self, key: &str) -> Option<KeyKind> {
        let (kind, name) = key.strip_prefix(&self.root)?.strip_prefix(':')?.split_once(':')?;
        match kind {
            "blob" => Some(KeyKind::Blob(name.to_owned())),
            table => Some(KeyKind::Record(table.to_owned(), name.to_owned())),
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
pub(crate) const STATE_FIELD: &str = "state";
/// The field of the hot hash that marks a generation from its first write until it becomes active.
pub(crate) const BEGUN_FIELD: &str = "begun";
/// The field of a stream entry that holds the event.
pub(crate) const EVENT_FIELD: &str = "e";
/// The field of a stream entry that holds the state after the event.
pub(crate) const EVENT_STATE_FIELD: &str = "s";
/// The fields of the meta record, in the order of [`crate::Meta`].
pub(crate) const META_FIELDS: [&str; 7] = ["epoch", "instance", "generation", "owner", "schema", "closed", "run"];
/// The fields of the meta record that name the generation that an earlier release wrote, and give its schema number.
pub(crate) const EARLIER_FIELDS: [&str; 2] = ["earlier", "earlier_schema"];
/// The fields of the meta record that say why it's closed.
pub(crate) const CLOSING_FIELDS: [&str; 2] = ["attempt", "leaving"];
/// The fields of the meta record that every call checks.
pub(crate) const FENCE_FIELDS: [&str; 3] = ["epoch", "instance", "closed"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_keys_have_the_hash_tag() {
        let keys = Keys::new("shop", "1").expect("a namespace");
        let data_keys = [keys.record(Table::Lock, "7"), keys.blob("task/x/payload")];

        for key in keys.script_keys().into_iter().chain(data_keys) {
            assert!(key.starts_with("ac:{shop}:"), "{key}");
        }
    }

    #[test]
    fn keys_round_trip() {
        let keys = Keys::new("shop", "1").expect("a namespace");
        let record = keys.record(Table::Key, "task/a:b");

        assert_eq!(
            keys.parse(&record),
            Some(KeyKind::Record("key".to_owned(), "task/a:b".to_owned()))
        );
        assert_eq!(
            keys.parse(&keys.blob("task/x/payload")),
            Some(KeyKind::Blob("task/x/payload".to_owned()))
        );
        assert_eq!(keys.parse(&keys.hot()), None);
        assert_eq!(
            Keys::parse_field(&Keys::field(Table::Ring, "c/7")),
            Some(("ring".to_owned(), "c/7".to_owned()))
        );
        assert_eq!(Keys::parse_field(STATE_FIELD), None);
    }

    #[test]
    fn keys_of_other_generations_are_recognized() {
        let keys = Keys::new("shop", "12").expect("a namespace");
        let other = Keys::new("shop", "1").expect("a namespace");

        assert!(keys.is_in_other_generation(&other.hot()));
        assert!(other.is_in_other_generation(&keys.index()));

        for kept in [
            keys.hot(),
            keys.meta(),
            probe("shop").expect("a name"),
            "ac:{shop2}:1:hot".to_owned(),
        ] {
            assert!(!keys.is_in_other_generation(&kept), "{kept}");
        }
    }

    #[test]
    fn namespace_cannot_escape_its_hash_tag() {
        for name in ["", "a}b", "a{b", "a:b", "a b", "a\0b"] {
            assert!(
                matches!(Keys::new(name, "1"), Err(Error::Invalid { field: "namespace", .. })),
                "{name:?}"
            );
        }
    }
}
