//! The lock that a command writes under. If that lock has been lost, the backend refuses the command's writes.

use std::str::FromStr;

use agentcoord::core::ids::Token;
use agentcoord_util::environment::Environment;

use crate::error::CallerError;
use crate::variables::{FENCING_TOKEN, LOCK};

/// A reference to a lock, as `--under-lock` takes it and `locks run` exports it: `ID` or `NAMESPACE/ID`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnderLock {
    namespace: Option<String>,
    id: Token,
}

impl UnderLock {
    /// The lock's id, unless it belongs to a different namespace.
    fn id_in(&self, namespace: &str) -> Option<Token> {
        self.namespace
            .as_ref()
            .is_none_or(|own| own == namespace)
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
            .map_err(|_| "expected a lock ID, as printed by `locks acquire -o id`")?;
        Ok(Self {
            namespace,
            id: Token(id),
        })
    }
}

/// Chooses between the lock that was named explicitly and the one exported by an enclosing `locks run`.
///
/// The exported lock only applies in its own namespace, because the inner command may use a different workspace.
pub(crate) fn choose_lock(
    explicit: Option<&UnderLock>,
    namespace: &str,
    environment: &Environment,
) -> Result<Option<Token>, CallerError> {
    let explicit = explicit.and_then(|lock| lock.id_in(namespace));

    // An explicit lock wins, with one exception: a script that passes its fencing token instead of an id means the
    // enclosing lock.
    let fencing_token = environment
        .variable(FENCING_TOKEN)
        .and_then(|token| token.parse().ok())
        .map(Token);
    if explicit.is_some_and(|id| Some(id) != fencing_token) {
        return Ok(explicit);
    }

    match read_exported_lock(environment)? {
        Some(exported) => Ok(exported.id_in(namespace)),
        None => Ok(explicit),
    }
}

fn read_exported_lock(environment: &Environment) -> Result<Option<UnderLock>, CallerError> {
    let Some(given) = environment.variable(LOCK) else {
        return Ok(None);
    };

    match given.parse::<UnderLock>() {
        Ok(lock) if lock.namespace.is_some() => Ok(Some(lock)),
        _ => Err(CallerError::InvalidLock { given }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(explicit: Option<&str>, variables: &[(&str, &str)]) -> Result<Option<u64>, CallerError> {
        let explicit = explicit.map(|text| text.parse().expect("a lock"));
        let chosen = choose_lock(
            explicit.as_ref(),
            "shop",
            &Environment::fixed(variables.iter().copied()),
        )?;
        Ok(chosen.map(|token| token.0))
    }

    #[test]
    fn explicit_lock_wins_unless_it_is_the_fencing_token_of_the_enclosing_one() -> Result<(), CallerError> {
        let enclosing = [(LOCK, "shop/7"), (FENCING_TOKEN, "9")];

        assert_eq!(choose(None, &enclosing)?, Some(7));
        assert_eq!(choose(Some("3"), &enclosing)?, Some(3));
        assert_eq!(choose(Some("9"), &enclosing)?, Some(7));
        Ok(())
    }

    #[test]
    fn exported_lock_applies_only_in_its_own_namespace() -> Result<(), CallerError> {
        assert_eq!(choose(None, &[(LOCK, "blog/7")])?, None);
        assert!(matches!(
            choose(None, &[(LOCK, "7")]),
            Err(CallerError::InvalidLock { .. })
        ));
        Ok(())
    }
}
