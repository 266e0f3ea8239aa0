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
    /// The directory that this one was copied from, if [`load_or_create`] detected the copy just now.
    pub(super) copied_from: Option<PathBuf>,
}

impl HostId {
    fn new(id: Id) -> Self {
        Self { id, copied_from: None }
    }
}

/// A directory's location. `machine` and `boot` are the IDs of the machine and of its boot at the time.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Location {
    machine: String,
    inode: u64,
    device: u64,
    boot: String,
    path: PathBuf,
}

/// What has happened to a directory since its location was stored.
enum Change {
    /// It's exactly where it was.
    Unchanged,
    /// It has been moved, restored or mounted elsewhere, or the machine has rebooted.
    Moved,
    /// It's a copy of a directory that still exists.
    Copied { original: PathBuf },
    /// It came from another machine.
    FromOtherMachine,
}

/// Returns a state directory's ID, generating one if the directory is new.
///
/// A directory keeps its ID when it's moved, unless it moves to another machine. If it's a copy and the original still
/// exists, it gets a new ID and starts out empty, because a lock, claim or approval must not exist twice. The copied
/// data is set aside.
pub(super) fn load_or_create(dir: &Path) -> Result<HostId, Fault> {
    let file = layout::host_id_file(dir);
    let current = Location::read(dir)?;
    if let Some((id, stored)) = read_id_file(&file)?
        && stored == current
    {
        return Ok(HostId::new(id));
    }

    // Without the lock, two processes that both find no ID could write different ones.
    let _lock = file_lock::lock_directory(dir)?;
    let Some((id, stored)) = read_id_file(&file)? else {
        return store_new_id(&file, &current).map(HostId::new);
    };

    match stored.classify_change(&current) {
        Change::Unchanged => Ok(HostId::new(id)),
        Change::Moved => match open::replace(&file, &current.serialize(&id)) {
            Ok(()) => Ok(HostId::new(id)),
            // The location will be written by a later process, once there's disk space.
            Err(fault) if fault.is_disk_full() => Ok(HostId::new(id)),
            Err(fault) => Err(fault),
        },
        Change::Copied { original } => {
            set_aside(dir)?;
            Ok(HostId {
                id: store_new_id(&file, &current)?,
                copied_from: Some(original),
            })
        }
        Change::FromOtherMachine => store_new_id(&file, &current).map(HostId::new),
    }
}

fn store_new_id(file: &Path, location: &Location) -> Result<Id, Fault> {
    let id = Id::random();
    open::replace(file, &location.serialize(&id))?;
    Ok(id)
}

/// Returns the path that this machine last used to open a state directory. Returns `None` if the directory is a copy,
/// or another machine opened it last.
pub(crate) fn last_path(dir: &Path) -> Result<Option<PathBuf>, Fault> {
    let Some((_, location)) = read_id_file(&layout::host_id_file(dir))? else {
        return Ok(None);
    };
    if location.machine != to_field(machine_id()) {
        return Ok(None);
    }

    let is_copy = location.path.exists() && !open::is_same_directory(&location.path, dir);
    Ok(if is_copy { None } else { Some(location.path) })
}

/// Sets the copied data aside. The new ID is only written afterwards, so if the process is killed first, the next one
/// detects the copy again.
fn set_aside(dir: &Path) -> Result<(), Fault> {
    let aside = layout::set_aside_dir(dir, &Id::random());
    let moves = [
        (layout::default_namespace_file(dir), aside.with_extension("name")),
        (layout::namespaces_dir(dir), aside),
    ];

    for (from, to) in moves {
        match fs::rename(&from, to) {
            Err(e) if e.kind() != std::io::ErrorKind::NotFound => return Err(Fault::io("move", &from)(e)),
            _ => {}
        }
    }
    Ok(())
}

impl Location {
    fn read(dir: &Path) -> Result<Self, Fault> {
        let (device, inode) = files::id(dir).map_err(Fault::io("read the metadata of", dir))?;
        Ok(Self {
            machine: to_field(machine_id()),
            inode,
            device,
            boot: to_field(boot_id()),
            path: dir.to_owned(),
        })
    }

    /// Compares this stored location with the directory's current one.
    fn classify_change(&self, current: &Self) -> Change {
        if self == current {
            return Change::Unchanged;
        }
        if self.is_same(current) {
            return Change::Moved;
        }
        if let Some(original) = self.find_original(current) {
            return Change::Copied { original };
        }

        // The original is gone, as it is after a move to another file system or a restore from a backup.
        if self.machine == current.machine {
            Change::Moved
        } else {
            Change::FromOtherMachine
        }
    }

    /// Returns whether both are the same directory, perhaps under another path or after a reboot.
    ///
    /// Some file systems get a new device number on every mount, so device numbers are only compared within one boot.
    fn is_same(&self, current: &Self) -> bool {
        if self.inode != current.inode {
            return false;
        }

        if self.boot == current.boot {
            self.device == current.device
        } else {
            self.machine == current.machine && self.path == current.path
        }
    }

    /// Returns the original directory, if it's still at this location and isn't `current`.
    fn find_original(&self, current: &Self) -> Option<PathBuf> {
        let (device, inode) = files::id(&self.path).ok()?;
        let is_current = (device, inode) == (current.device, current.inode);
        if is_current {
            return None;
        }

        let is_directory = self.path.is_dir() && !self.path.is_symlink();
        let is_original = is_directory && inode == self.inode;
        is_original.then(|| self.path.clone())
    }

    /// Returns the contents of the ID file, which is one line: `<id> <machine> <inode> <device> <boot> <path in hex>`.
    fn serialize(&self, id: &Id) -> String {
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
        let path = decode_hex(words.next().unwrap_or_default())?;

        let location = Self {
            machine,
            inode,
            device,
            boot,
            path: path_of(&path),
        };
        Some((id, location))
    }
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let decode_byte = |pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    text.as_bytes().chunks(2).map(decode_byte).collect()
}

/// Converts a machine or boot ID to a single word for the ID file. A missing ID becomes `-`.
fn to_field(id: String) -> String {
    if id.is_empty() {
        "-".to_owned()
    } else {
        id.replace(char::is_whitespace, "")
    }
}

fn read_id_file(file: &Path) -> Result<Option<(Id, Location)>, Fault> {
    Ok(open::read_text(file)?.as_deref().and_then(Location::parse))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn location(machine: &str, inode: u64, device: u64, boot: &str, path: &str) -> Location {
        Location {
            machine: machine.into(),
            inode,
            device,
            boot: boot.into(),
            path: path.into(),
        }
    }

    #[test]
    fn directory_is_the_same_after_a_reboot_and_under_another_mount() {
        let original = location("m", 7, 1, "a", "/s");
        assert!(original.is_same(&location("m", 7, 1, "a", "/moved")));
        assert!(original.is_same(&location("container", 7, 1, "a", "/mounted")));
        assert!(original.is_same(&location("m", 7, 2, "b", "/s")));

        assert!(!original.is_same(&location("m", 7, 2, "a", "/s")));
        assert!(!original.is_same(&location("m", 8, 1, "a", "/s")));
        assert!(!original.is_same(&location("n", 7, 1, "b", "/s")));
    }

    #[test]
    fn location_round_trips() {
        let original = location("m", 7, 1, "a", "/with blanks\nand lines");
        let id = Id::random();
        assert_eq!(Location::parse(&original.serialize(&id)), Some((id, original)));
    }

    #[test]
    fn first_release_directory_keeps_its_id_on_the_same_machine() {
        let dir = tempfile::tempdir().expect("a directory");
        let id = Id::random();
        let current = Location::read(dir.path()).expect("a place");

        for (inode, boot) in [
            (current.inode, current.boot.as_str()),
            (current.inode, "another"),
            (1, "restored"),
        ] {
            let text = format!("{id} {} {inode} {} {boot}\n", current.machine, current.device);
            std::fs::write(layout::host_id_file(dir.path()), text).expect("writable");
            assert_eq!(load_or_create(dir.path()).expect("a host").id, id, "{boot}");
        }
    }
}
