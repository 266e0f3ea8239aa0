//! A state directory's identity. It's a random ID that's stored along with the directory's location, so that a copy is
//! never mistaken for the original.

use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_core::ids::Id;
use agentcoord_core::op::hex;
use agentcoord_system::files::{self, path_of};
use agentcoord_system::machine::{boot_id, machine_id};

use crate::error::Fault;
use crate::ipc::file_lock;
use crate::{layout, open};

/// A state directory's identity.
#[derive(Clone, Debug)]
pub(super) struct HostId {
    pub(super) id: Id,
    /// The directory that this one was copied from, if [`settle`] detected the copy just now.
    pub(super) copied_from: Option<PathBuf>,
}

/// A directory's location.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Place {
    machine: String,
    inode: u64,
    device: u64,
    boot: String,
    path: PathBuf,
}

/// Returns a state directory's ID, generating one if the directory is new.
///
/// A directory keeps its ID when it's moved, unless it moves to another machine. If it's a copy and the original still
/// exists, it gets a new ID and starts out empty, because a lock, claim or approval must not exist twice. The copied
/// data is set aside.
pub(super) fn settle(dir: &Path) -> Result<HostId, Fault> {
    let file = layout::host(dir);
    let here = Place::of(dir)?;
    let known = |id| HostId { id, copied_from: None };
    if let Some((id, _)) = read(&file)?.filter(|(_, place)| *place == here) {
        return Ok(known(id));
    }
    // Without the lock, two processes that both find no ID could write different ones.
    let _lock = file_lock::lock_directory(dir)?;
    let stored = read(&file)?;
    let old = stored.as_ref().map(|(id, _)| id.clone());
    let host = match stored {
        Some((id, place)) if place == here => return Ok(known(id)),
        Some((id, place)) if place.is_same(&here) => known(id),
        Some((id, place)) => match place.original(&here) {
            Some(original) => {
                set_aside(dir)?;
                HostId {
                    id: Id::random(),
                    copied_from: Some(original),
                }
            }
            None if place.machine == here.machine => known(id),
            None => known(Id::random()),
        },
        None => known(Id::random()),
    };
    match open::replace(&file, &here.spell(&host.id)) {
        // The location will be written by a later process, once there's disk space.
        Err(fault) if fault.is_disk_full() && old.as_ref() == Some(&host.id) => {}
        written => written?,
    }
    Ok(host)
}

/// Returns the path that this machine last used to open a state directory. Returns `None` if the directory is a copy,
/// or another machine opened it last.
pub(crate) fn last_path(dir: &Path) -> Result<Option<PathBuf>, Fault> {
    let of_this_machine = |(_, place): (Id, Place)| Some(place.path).filter(|_| place.machine == word(machine_id()));
    let path = read(&layout::host(dir))?.and_then(of_this_machine);
    Ok(path.filter(|path| !path.exists() || open::is_one_directory(path, dir)))
}

/// Sets the copied data aside. The new ID is only written afterwards, so if the process is killed first, the next one
/// detects the copy again.
fn set_aside(dir: &Path) -> Result<(), Fault> {
    let (namespaces, own) = (layout::namespaces(dir), layout::own_namespace(dir));
    let aside = layout::copied(dir, &Id::random());
    for (from, to) in [(own, aside.with_extension("name")), (namespaces, aside)] {
        match fs::rename(&from, to) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => return Err(Fault::io("move", &from)(e)),
            _ => {}
        }
    }
    Ok(())
}

impl Place {
    fn of(dir: &Path) -> Result<Self, Fault> {
        let (device, inode) = files::id(dir).map_err(Fault::io("read the metadata of", dir))?;
        let (machine, boot) = (word(machine_id()), word(boot_id()));
        Ok(Self {
            machine,
            inode,
            device,
            boot,
            path: dir.to_owned(),
        })
    }

    /// Returns whether both are the same directory, perhaps under another path or after a reboot.
    ///
    /// Some file systems get a new device number on every mount, so device numbers are only compared within one boot.
    fn is_same(&self, now: &Self) -> bool {
        let is_seen = self.boot == now.boot && self.device == now.device;
        let is_back = self.boot != now.boot && self.machine == now.machine && self.path == now.path;
        self.inode == now.inode && (is_seen || is_back)
    }

    /// Returns the original directory, if it's still at this location and isn't `here`.
    fn original(&self, here: &Self) -> Option<PathBuf> {
        let (device, inode) = files::id(&self.path).ok()?;
        let is_here = (device, inode) == (here.device, here.inode);
        let is_directory = self.path.is_dir() && !self.path.is_symlink();
        (inode == self.inode && is_directory && !is_here).then(|| self.path.clone())
    }

    fn spell(&self, id: &Id) -> String {
        let Self {
            machine,
            inode,
            device,
            boot,
            path,
        } = self;
        // A path can contain any byte except NUL.
        let path = hex(path.as_os_str().as_encoded_bytes());
        format!("{id} {machine} {inode} {device} {boot} {path}\n")
    }

    fn parse(text: &str) -> Option<(Id, Self)> {
        let mut words = text.split_ascii_whitespace();
        let id = words.next()?.parse().ok()?;
        let machine = words.next()?.to_owned();
        let inode = words.next()?.parse().ok()?;
        let device = words.next()?.parse().ok()?;
        let boot = words.next()?.to_owned();
        // The first release didn't store the path.
        let path = words.next().unwrap_or_default();
        let path = path
            .as_bytes()
            .chunks(2)
            .map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok());
        let path = path.collect::<Option<Vec<u8>>>()?;
        Some((
            id,
            Self {
                machine,
                inode,
                device,
                boot,
                path: path_of(&path),
            },
        ))
    }
}

/// Converts an ID to its stored form.
fn word(id: String) -> String {
    if id.is_empty() {
        "-".to_owned()
    } else {
        id.replace(char::is_whitespace, "")
    }
}

fn read(file: &Path) -> Result<Option<(Id, Place)>, Fault> {
    Ok(open::text(file)?.as_deref().and_then(Place::parse))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(machine: &str, inode: u64, device: u64, boot: &str, path: &str) -> Place {
        Place {
            machine: machine.into(),
            inode,
            device,
            boot: boot.into(),
            path: path.into(),
        }
    }

    #[test]
    fn directory_is_the_same_after_a_reboot_and_under_another_mount() {
        let made = place("m", 7, 1, "a", "/s");
        assert!(made.is_same(&place("m", 7, 1, "a", "/moved")));
        assert!(made.is_same(&place("container", 7, 1, "a", "/mounted")));
        assert!(made.is_same(&place("m", 7, 2, "b", "/s")));
        assert!(!made.is_same(&place("m", 7, 2, "a", "/s")));
        assert!(!made.is_same(&place("m", 8, 1, "a", "/s")));
        assert!(!made.is_same(&place("n", 7, 1, "b", "/s")));
    }

    #[test]
    fn place_survives_its_spelling() {
        let made = place("m", 7, 1, "a", "/with blanks\nand lines");
        let id = Id::random();
        assert_eq!(Place::parse(&made.spell(&id)), Some((id, made)));
    }

    #[test]
    fn directory_of_the_first_release_keeps_its_id_on_its_machine() {
        let dir = tempfile::tempdir().expect("a directory");
        let id = Id::random();
        let here = Place::of(dir.path()).expect("a place");
        for (inode, boot) in [
            (here.inode, here.boot.as_str()),
            (here.inode, "another"),
            (1, "restored"),
        ] {
            let text = format!("{id} {} {inode} {} {boot}\n", here.machine, here.device);
            std::fs::write(layout::host(dir.path()), text).expect("writable");
            assert_eq!(settle(dir.path()).expect("a host").id, id, "{boot}");
        }
    }
}
