//! The name of a lock, as `--under-lock` takes it and `locks run` exports it: `ID`, or `NAMESPACE/ID`.

use std::str::FromStr;

/// A lock, and its namespace where that is named.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnderLock {
    namespace: Option<String>,
    id: u64,
}

impl UnderLock {
    /// Returns whether it names a namespace, as the variable must: a command below a lock may use another workspace.
    pub(crate) fn has_namespace(&self) -> bool {
        self.namespace.is_some()
    }

    /// Returns the id of the lock if it can be one of this namespace.
    pub(crate) fn id_in(&self, namespace: &str) -> Option<u64> {
        self.namespace
            .as_ref()
            .is_none_or(|its| its == namespace)
            .then_some(self.id)
    }
}

impl FromStr for UnderLock {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (namespace, id) = match text.rsplit_once('/') {
            Some((namespace, id)) => (Some(namespace.to_owned()), id),
            None => (None, text),
        };
        let id = id
            .parse()
            .map_err(|_| "it must be the id of a lock, such as `locks acquire -o id` prints it")?;
        Ok(Self { namespace, id })
    }
}
