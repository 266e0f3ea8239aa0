//! The properties that must hold after every landing, checked with plain git.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::PermissionsExt;

use walkdir::WalkDir;

use super::git::Repo;
use super::model::{self, Change};
use super::world::World;

/// An error describes the property that was violated.
pub(super) type Verdict = Result<(), String>;

pub(super) fn require(holds: bool, describe_fault: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(describe_fault()) }
}

/// Where main is, here and on the remote.
pub(super) struct Tips {
    pub(super) local: String,
    remote: Option<String>,
}

impl Tips {
    pub(super) fn read(world: &World) -> Self {
        Self {
            local: world.person.resolve("main"),
            remote: world.remote.as_ref().map(|remote| remote.resolve("main")),
        }
    }
}

/// Checks that main has only moved forward, is green, and has exactly the changes that `land` reported.
pub(super) fn verify_main(world: &World, old: &Tips) -> Verdict {
    let new = Tips::read(world);
    let has_moved = new.local != old.local;

    if has_moved {
        require(world.person.is_ancestor(&old.local, &new.local), || {
            "main lost commits".to_owned()
        })?;
        verify_fresh_clone(world)?;
    }

    let differences = model::diff_facts(&world.main, &model::read_facts(&world.person, "main"));
    require(differences.is_empty(), || {
        format!("main has the wrong content (before = expected): {differences:?}")
    })?;

    let expected_remote = if has_moved {
        Some(&new.local)
    } else {
        old.remote.as_ref()
    };
    let is_in_sync = new.remote.is_none() || [expected_remote, Some(&new.local)].contains(&new.remote.as_ref());
    require(is_in_sync, || "the remote's main differs from the local one".to_owned())
}

fn verify_fresh_clone(world: &World) -> Verdict {
    let clone = world.sandbox.repo("clone");
    world.person.run(&[
        "clone",
        "--template=",
        "--recurse-submodules",
        "--branch=main",
        ".",
        "../clone",
    ]);

    let is_green = world.sandbox.passes_check(&clone);
    fs::remove_dir_all(&clone.dir).unwrap();
    require(is_green, || "main is red in a fresh clone".to_owned())
}

/// Checks that these commits kept their messages, and that git's display settings didn't leak into any message.
pub(super) fn verify_messages(world: &World, changes: &[Change]) -> Verdict {
    let log = world.person.run(&["log", "-z", "--format=%B", "main"]);
    require(!log.contains("fake gpg") && !log.contains('\x1b'), || {
        format!("a commit message is garbled: {log:?}")
    })?;

    let lost = changes
        .iter()
        .find(|change| !log.split('\0').any(|message| message == change.message));
    require(lost.is_none() || world.has_squashed, || {
        format!("a commit lost its message: {lost:?}")
    })
}

/// Checks that every change that hasn't landed is still on its branch.
pub(super) fn verify_branches(world: &World) -> Verdict {
    for agent in world.agents.iter().filter(|agent| !agent.pending.is_empty()) {
        let facts = model::read_facts(&agent.checkout, &agent.branch);
        let lost = model::diff_facts(&facts, &model::apply_changes(&facts, &agent.pending));
        require(lost.is_empty(), || {
            format!(
                "a change is neither on main nor on its branch, {}: {lost:?}",
                agent.branch
            )
        })?;
    }
    Ok(())
}

/// The state of a checkout, excluding the contents of its submodule.
pub(super) struct Snapshot {
    pub(super) commit: String,
    /// The full name of the branch, or `HEAD` if it's detached.
    pub(super) branch: String,
    pub(super) operation: Option<&'static str>,
    /// Modified, untracked and ignored files.
    pub(super) unsaved: BTreeSet<OsString>,
    /// The permissions and the content or link target of each file.
    files: BTreeMap<OsString, (u32, Vec<u8>)>,
}

impl Snapshot {
    pub(super) fn take(checkout: &Repo) -> Self {
        let mut files = BTreeMap::new();
        let walk = WalkDir::new(&checkout.dir).into_iter();

        for entry in walk.filter_entry(|entry| entry.file_name() != ".git" && entry.file_name() != "lib") {
            let entry = entry.unwrap();
            let content = match entry.file_type() {
                kind if kind.is_dir() => continue,
                kind if kind.is_symlink() => fs::read_link(entry.path()).unwrap().into_os_string().into_vec(),
                _ => fs::read(entry.path()).unwrap(),
            };
            let executable_bit = entry.path().symlink_metadata().unwrap().permissions().mode() & 0o100;
            files.insert(
                entry.path().strip_prefix(&checkout.dir).unwrap().into(),
                (executable_bit, content),
            );
        }

        let head = checkout.run(&["rev-parse", "HEAD", "--symbolic-full-name", "HEAD"]);
        let (commit, branch) = head.split_once('\n').unwrap();
        Self {
            commit: commit.to_owned(),
            branch: branch.to_owned(),
            operation: checkout.find_open_operation(),
            unsaved: checkout.list_unsaved(),
            files,
        }
    }
}

/// Checks that files changed only by following HEAD, and never if they held unsaved work.
pub(super) fn verify_checkout(checkout: &Repo, before: &Snapshot, after: &Snapshot) -> Verdict {
    let name = checkout.dir.file_name().unwrap().display();
    require(before.operation == after.operation, || {
        format!(
            "a checkout's open operation changed, {name}: {:?} became {:?}",
            before.operation, after.operation
        )
    })?;

    let has_moved = before.commit != after.commit;
    let followed = if has_moved {
        checkout.list_differences(&before.commit, &after.commit)
    } else {
        BTreeSet::new()
    };

    for path in before.files.keys().chain(after.files.keys()) {
        let may_change = followed.contains(path) && !before.unsaved.contains(path);
        let is_same = before.files.get(path) == after.files.get(path);
        require(is_same || may_change, || {
            format!("a file in a checkout was changed, {name}: {path:?}")
        })?;
    }

    require(after.unsaved.is_subset(&before.unsaved), || {
        format!("a checkout no longer matches its HEAD, {name}: {:?}", after.unsaved)
    })
}
