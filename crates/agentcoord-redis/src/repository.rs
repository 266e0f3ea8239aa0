//! Records which namespace a repository's clones use on a server. The first clone writes it, and the others look it up.

use agentcoord_core::{Result, boxed};

use crate::config::{Deadlines, RedisUrl};
use crate::error::is_out_of_memory;
use crate::keys;
use crate::routing::call_server;

/// The first clone of a repository to use a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founder {
    /// The namespace that it uses.
    pub namespace: String,
    /// Its machine's name.
    pub host: String,
    /// Its machine's ID, or empty if the machine doesn't have one.
    pub machine: String,
    /// Its machine's boot ID.
    pub boot: String,
}

impl Founder {
    /// Returns whether both clones are on the same machine. Either ID may match, because containers on one machine
    /// share the boot ID, while the machine ID survives a reboot.
    #[must_use]
    pub fn is_on_same_machine(&self, other: &Self) -> bool {
        let ids_match = |a: &str, b: &str| !a.is_empty() && a == b;
        ids_match(&self.machine, &other.machine) || ids_match(&self.boot, &other.boot)
    }

    fn encode(&self) -> String {
        // Fields are separated by spaces.
        [&self.namespace, &self.host, &self.machine, &self.boot]
            .map(|field| field.replace(char::is_whitespace, "_"))
            .join(" ")
    }

    fn parse(text: &str) -> Self {
        let mut fields = text.split(' ').map(ToOwned::to_owned);
        let mut field = || fields.next().unwrap_or_default();
        Self {
            namespace: field(),
            host: field(),
            machine: field(),
            boot: field(),
        }
    }
}

/// Returns the founder of a repository, which is identified by its first commit. If there's no founder yet and `own` is
/// given, records `own`.
///
/// # Errors
/// `Unavailable` if the server doesn't respond.
pub async fn find_founder(
    url: &RedisUrl,
    repository: &str,
    own: Option<&Founder>,
    deadlines: Deadlines,
) -> Result<Option<Founder>> {
    let key = keys::namespace_of(repository)?;
    let value = get_or_set(url, key, own.map(Founder::encode), deadlines).await?;
    Ok(value.map(|text| Founder::parse(&text)))
}

/// Returns the first commit of the repository that a namespace belongs to. If none is recorded yet and `own` is given,
/// records `own`.
///
/// # Errors
/// `Unavailable` if the server doesn't respond.
pub async fn repository_of(
    url: &RedisUrl,
    namespace: &str,
    own: Option<&str>,
    deadlines: Deadlines,
) -> Result<Option<String>> {
    let key = keys::repository_of(namespace)?;
    get_or_set(url, key, own.map(ToOwned::to_owned), deadlines).await
}

/// Returns a key's value, setting it to `own` first if the key doesn't exist.
#[boxed]
async fn get_or_set(url: &RedisUrl, key: String, own: Option<String>, deadlines: Deadlines) -> Result<Option<String>> {
    let read = redis::cmd("GET").arg(&key).take();
    let Some(own) = own else {
        return Ok(call_server(url, &read, deadlines).await?.0);
    };

    // Use a single command, so that two clones racing to be first agree on the winner.
    let write = redis::cmd("SET").arg(key).arg(&own).arg("NX").arg("GET").take();
    let previous = match call_server::<Option<String>>(url, &write, deadlines).await {
        // A full server refuses the command even if it wouldn't have written anything.
        Err(error) if is_out_of_memory(&error) => {
            let (previous, _) = call_server::<Option<String>>(url, &read, deadlines).await?;
            Some(previous.ok_or(error)?)
        }
        written => written?.0,
    };

    // If there was no previous value, this call wrote its own.
    Ok(previous.or(Some(own)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn founder_round_trips_and_recognizes_its_machine() {
        let founder = Founder {
            namespace: "a1".into(),
            host: "my host".into(),
            machine: String::new(),
            boot: "b".into(),
        };

        let expected = Founder {
            host: "my_host".into(),
            ..founder.clone()
        };
        assert_eq!(Founder::parse(&founder.encode()), expected);

        let same_boot = Founder {
            machine: "m".into(),
            ..founder.clone()
        };
        assert!(founder.is_on_same_machine(&same_boot));

        let other_boot = Founder {
            boot: "c".into(),
            ..founder.clone()
        };
        assert!(
            !founder.is_on_same_machine(&other_boot),
            "empty machine IDs shouldn't match"
        );
    }
}
