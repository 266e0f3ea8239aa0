//! Looks up who has locked a file for writing in this checkout.

use std::collections::BTreeMap;

use agentcoord::core::boxed;
use agentcoord::core::ids::Token;
use agentcoord::core::lock::{LockMode, LockPath};
use agentcoord::internal::Spelling;
use agentcoord_caller::{Invocation, LockOwner, is_agent, is_in_owner_chain};

use super::agent_locks::applies_in_checkout;
use super::finished_turns::FinishedTurns;
use crate::error::Result;

/// An agent that holds a lock.
#[derive(Clone, Debug)]
pub(super) struct Holder {
    pub(super) name: String,
    pub(super) lock: Token,
}

/// The holders of the locks in one checkout, apart from the caller. For a person, they also exclude the agents that
/// have finished their turn.
pub(super) struct Holders {
    /// The agents that are unrelated to the caller.
    others: BTreeMap<LockPath, Holder>,
    /// The agents below the caller, such as its subagents. It may commit their files.
    relatives: BTreeMap<LockPath, Holder>,
    spelling: Spelling,
}

impl Holders {
    #[boxed]
    pub(super) async fn list(invocation: &Invocation, owner: Option<&LockOwner>) -> Result<Self> {
        let settings = invocation.settings();
        let store = invocation.store().await?;
        let owner_path = match owner {
            Some(owner) => Some(owner.usable_locks(&store).await?.0),
            None => None,
        };
        let checkout_id = agentcoord::internal::checkout(&settings.root, &settings.state_dir)?;

        let finished_turns = if is_agent(settings) {
            FinishedTurns::default()
        } else {
            FinishedTurns::read(&store).await?
        };

        let mut others = BTreeMap::new();
        let mut relatives = BTreeMap::new();
        for (path, state) in store.locks().list().await? {
            for lock in state.holders {
                if lock.mode != LockMode::Exclusive || !applies_in_checkout(&lock, &checkout_id) {
                    continue;
                }

                let holders = match &owner_path {
                    // The caller's own locks and its ancestors' never stand in its way.
                    Some(own) if own.starts_with(&lock.owner) => continue,
                    Some(own) if is_in_owner_chain(&lock, own) => &mut relatives,
                    // A person may commit the work of an agent that has finished its turn.
                    _ if finished_turns.includes(&lock) => continue,
                    _ => &mut others,
                };
                holders.entry(path.clone()).or_insert(Holder {
                    name: lock.record.name,
                    lock: lock.record.number,
                });
            }
        }

        let spelling = Spelling::of(&settings.root);
        Ok(Self {
            others,
            relatives,
            spelling,
        })
    }

    /// Finds the unrelated agent that holds a file.
    pub(super) fn find_other(&self, file: &str) -> Option<&Holder> {
        find_holder(file, &self.others, &self.spelling)
    }

    /// Finds the agent below the caller that holds a file.
    pub(super) fn find_relative(&self, file: &str) -> Option<&Holder> {
        find_holder(file, &self.relatives, &self.spelling)
    }
}

/// Finds who has locked a file, either itself or through a directory that it's in.
fn find_holder<'a>(file: &str, holders: &'a BTreeMap<LockPath, Holder>, spelling: &Spelling) -> Option<&'a Holder> {
    // Nobody can have locked a file whose name isn't a valid lock path.
    let path = LockPath::parse(file).ok()?;

    // Git may spell the file differently from its lock.
    let spellings = if spelling.is_ambiguous(&path) {
        spelling.adopt(&[path], &holders.keys().cloned().collect::<Vec<_>>())
    } else {
        vec![path]
    };
    let mut covering = spellings.iter().flat_map(LockPath::covering);
    covering.find_map(|path| holders.get(&path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_on_a_directory_covers_the_files_in_it() {
        let holders = [
            ("src/", "finch"),
            ("src/a.rs", "wren"),
            ("README.md", "wren"),
            ("u\u{308}/", "lark"),
        ]
        .map(|(path, holder)| {
            (
                LockPath::parse(path).expect("a valid path"),
                Holder {
                    name: holder.to_owned(),
                    lock: Token(1),
                },
            )
        });
        let holders = BTreeMap::from(holders);
        let dir = tempfile::tempdir().expect("a directory");
        let spelling = Spelling::of(dir.path());

        for (file, expected) in [
            ("README.md", Some("wren")),
            ("src/a.rs", Some("finch")),
            ("src/deep/b.rs", Some("finch")),
            ("\u{fc}/a.rs", Some("lark")),
            ("src.rs", None),
            ("docs/README.md", None),
        ] {
            let holder = find_holder(file, &holders, &spelling);
            assert_eq!(holder.map(|holder| holder.name.as_str()), expected, "{file}");
        }
    }
}
