//! Which namespace the clones of a repository use on a server: the first clone writes it, and the others find it.

use agentcoord_core::{Result, boxed};

use crate::config::{Deadlines, RedisUrl};
use crate::keys;
use crate::wire::call_server;

/// The first clone of a repository on a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founder {
    /// The namespace that it uses.
    pub namespace: String,
    /// Name of its machine.
    pub host: String,
    /// Id of its machine; empty when the machine has none.
    pub machine: String,
    /// Id of the boot of its machine.
    pub boot: String,
}

impl Founder {
    /// Returns whether both are on one machine. Containers of a machine share the boot, a reboot keeps the id.
    #[must_use]
    pub fn is_beside(&self, other: &Self) -> bool {
        let same = |a: &str, b: &str| !a.is_empty() && a == b;
        same(&self.machine, &other.machine) || same(&self.boot, &other.boot)
    }

    fn spell(&self) -> String {
        let Self {
            namespace,
            host,
            machine,
            boot,
        } = self;
        // Blanks separate the fields.
        [namespace, host, machine, boot]
            .map(|word| word.replace(char::is_whitespace, "_"))
            .join(" ")
    }

    fn parse(text: &str) -> Self {
        let mut words = text.split(' ').map(ToOwned::to_owned);
        let mut word = || words.next().unwrap_or_default();
        Self {
            namespace: word(),
            host: word(),
            machine: word(),
            boot: word(),
        }
    }
}

/// Returns the founder of a repository, which is named by its first commit. The first call with `own` writes it.
///
/// # Errors
/// `Unavailable` when the server does not answer.
pub async fn founder(
    url: &RedisUrl,
    repository: &str,
    own: Option<&Founder>,
    deadlines: Deadlines,
) -> Result<Option<Founder>> {
    let known = first(url, keys::repository(repository)?, own.map(Founder::spell), deadlines).await?;
    Ok(known.map(|text| Founder::parse(&text)))
}

/// Returns the first commit of the repository that a namespace belongs to. The first call with `own` writes it.
///
/// # Errors
/// `Unavailable` when the server does not answer.
pub async fn repository_of(
    url: &RedisUrl,
    namespace: &str,
    own: Option<&str>,
    deadlines: Deadlines,
) -> Result<Option<String>> {
    first(
        url,
        keys::repository_of(namespace)?,
        own.map(ToOwned::to_owned),
        deadlines,
    )
    .await
}

/// Returns the text of a key, and writes it when there is none.
#[boxed]
async fn first(url: &RedisUrl, key: String, own: Option<String>, deadlines: Deadlines) -> Result<Option<String>> {
    let command = match &own {
        // One command, so that two clones that come first agree.
        Some(own) => redis::cmd("SET").arg(key).arg(own).arg("NX").arg("GET").take(),
        None => redis::cmd("GET").arg(key).take(),
    };
    let (earlier, _) = call_server::<Option<String>>(url, &command, deadlines).await?;
    // Without an earlier text, this call has written its own.
    Ok(earlier.or(own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn founder_survives_its_spelling_and_knows_its_machine() {
        let word = ToOwned::to_owned;
        let here = Founder {
            namespace: "a1".into(),
            host: "my host".into(),
            machine: String::new(),
            boot: word("b"),
        };
        assert_eq!(
            Founder::parse(&here.spell()),
            Founder {
                host: word("my_host"),
                ..here.clone()
            }
        );
        assert!(here.is_beside(&Founder {
            machine: word("m"),
            ..here.clone()
        }));
        assert!(
            !here.is_beside(&Founder {
                boot: word("c"),
                ..here.clone()
            }),
            "no machine has no id"
        );
    }
}
