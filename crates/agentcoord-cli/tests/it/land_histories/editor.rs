//! Writes the project's files: the first commit, the edits, and the resolutions of conflicts.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};

use agentcoord_testkit::random::Random;

use super::generator::{Edit, Project, Shared};
use super::git::{Entry, Repo};
use super::model::{self, Change, Key, LISTS};

pub(super) fn shared_path(file: Shared) -> &'static OsStr {
    OsStr::from_bytes(match file {
        Shared::Text => b"settings.conf",
        Shared::Crlf => b"windows.ini",
        Shared::Script => b"run.sh",
        Shared::Binary => b"logo.png",
        Shared::Symlink => b"current",
        // Other systems reject names that aren't UTF-8.
        Shared::OddName if cfg!(target_os = "linux") => b"caf\xe9 [menu].conf",
        Shared::OddName => b"cafe [menu].conf",
        Shared::Ignored => b"local.env",
        Shared::Lockfile => b"deps.lock",
        Shared::Submodule => b"lib.version",
    })
}

/// Everything it writes is unique, so the oracle can tell whose version of a file survived.
pub(super) struct Editor {
    random: Random,
    library: Repo,
    /// Added files that nobody has removed or renamed yet.
    spare_files: Vec<String>,
}

impl Editor {
    pub(super) fn new(seed: u64, library: Repo) -> Self {
        Self {
            random: Random::new(!seed),
            library,
            spare_files: Vec::new(),
        }
    }

    fn invent_word(&mut self) -> String {
        (0..9)
            .map(|_| char::from(b"abcdefghijklmnopqrstuvwxyz"[self.random.below(26)]))
            .collect()
    }

    /// Stages the files of the first commit.
    pub(super) fn stage_project(&mut self, repo: &Repo, project: &Project) {
        stage_text(repo, ".gitignore", "/build/\n/deps/\n/local.env\n");
        stage_text(repo, LISTS[0], "# Changelog\n\n- Start the project\n");
        stage_text(repo, LISTS[1], "# News\r\n\r\n- Open for business\r\n");
        self.add_file(repo);

        let mut files = vec![
            Shared::Text,
            Shared::Crlf,
            Shared::Script,
            Shared::Binary,
            Shared::Symlink,
            Shared::OddName,
        ];
        if project.has_setup {
            files.push(Shared::Lockfile);
        }
        if project.has_submodule {
            fs::create_dir(&self.library.dir).unwrap();
            self.library.run(&["init"]);
            self.library
                .run(&["commit", "--allow-empty", "-m", "Start the library"]);

            let url = self.library.dir.display();
            stage_text(
                repo,
                ".gitmodules",
                &format!("[submodule \"lib\"]\npath = lib\nurl = {url}\n"),
            );
            files.push(Shared::Submodule);
        }

        for file in files {
            self.stage_rewrite(repo, file);
        }
    }

    pub(super) fn stage_edit(&mut self, repo: &Repo, edit: Edit) {
        let exists = |file| repo.dir.join(shared_path(file)).symlink_metadata().is_ok();
        let is_executable = |name| repo.dir.join(name).metadata().unwrap().permissions().mode() & 0o100 != 0;
        let spare_file = self.spare_files.iter().rposition(|name| repo.dir.join(name).exists());

        match (edit, spare_file) {
            (Edit::Rewrite(file), _) if exists(file) || file == Shared::Ignored => self.stage_rewrite(repo, file),
            (Edit::Delete(file), _) if exists(file) => stage_removal(repo, shared_path(file)),
            (Edit::AddEntry { crlf }, _) => {
                let name = LISTS[usize::from(crlf)];
                let list = fs::read_to_string(repo.dir.join(name)).unwrap();
                let ending = if crlf { "\r\n" } else { "\n" };
                stage_text(
                    repo,
                    name,
                    &format!("{list}- {} {}{ending}", self.invent_word(), self.invent_word()),
                );
            }
            (Edit::MakeExecutable(name), _) if !is_executable(name) => {
                fs::set_permissions(repo.dir.join(name), fs::Permissions::from_mode(0o755)).unwrap();
                repo.stage(name.as_ref());
            }
            (Edit::RemoveFile, Some(index)) => stage_removal(repo, self.spare_files.remove(index).as_ref()),
            (Edit::RenameFile, Some(index)) => {
                let name = self.spare_files.remove(index);
                repo.run(&["mv", &name, &format!("moved-{name}")]);
            }
            (Edit::AddHazard(prefix), _) => {
                let word = self.invent_word();
                stage_text(repo, &format!("{prefix}-{word}.hazard"), &word);
            }
            _ => self.add_file(repo),
        }
    }

    fn add_file(&mut self, repo: &Repo) {
        let name = format!("file-{}", self.invent_word());
        stage_text(repo, &name, &name);
        self.spare_files.push(name);
    }

    /// Gives a shared file new content without staging it, and returns the word that makes it unique.
    pub(super) fn rewrite(&mut self, repo: &Repo, file: Shared) -> String {
        let path = repo.dir.join(shared_path(file));
        let word = self.invent_word();

        match file {
            Shared::Symlink => {
                if path.is_symlink() {
                    fs::remove_file(&path).unwrap();
                }
                symlink(&word, path).unwrap();
            }
            Shared::Binary => fs::write(path, format!("\0{word}")).unwrap(),
            Shared::Crlf => fs::write(path, format!("value={word}\r\n")).unwrap(),
            _ => fs::write(path, format!("value={word}\n")).unwrap(),
        }
        word
    }

    fn stage_rewrite(&mut self, repo: &Repo, file: Shared) {
        let word = self.rewrite(repo, file);
        repo.stage(shared_path(file));

        // The library's versions are siblings, so git can never merge two of them by fast-forwarding.
        if file == Shared::Submodule {
            self.library.run(&["checkout", "-b", &word, "main"]);
            stage_text(&self.library, "version", &format!("value={word}\n"));
            self.library.run(&["commit", "-m", &word]);

            repo.stage_submodule(&self.library.resolve("HEAD"));
            repo.update_submodule();
        }
    }
}

pub(super) fn stage_text(repo: &Repo, name: &str, text: &str) {
    fs::write(repo.dir.join(name), text).unwrap();
    repo.stage(name.as_ref());
}

pub(super) fn stage_removal(repo: &Repo, path: &OsStr) {
    if repo.dir.join(path).symlink_metadata().is_ok() {
        fs::remove_file(repo.dir.join(path)).unwrap();
    }
    repo.stage(path);
}

/// Writes and stages one version of a file. A regular file keeps the mode that it has in the checkout.
pub(super) fn stage_version(repo: &Repo, entry: &Entry) {
    let path = repo.dir.join(&entry.path);
    match entry.mode.as_str() {
        "160000" => return repo.stage_submodule(&entry.id),
        "120000" => {
            fs::remove_file(&path).unwrap();
            symlink(OsStr::from_bytes(&repo.read_blob(&entry.id)), path).unwrap();
        }
        _ => fs::write(path, repo.read_blob(&entry.id)).unwrap(),
    }
    repo.stage(&entry.path);
}

/// Resolves the open conflicts, keeping the branch's pending changes and otherwise whatever main has.
pub(super) fn resolve_conflicts(repo: &Repo, pending: &[Change]) {
    let updates = model::squash_changes(pending);
    let entries = repo.list_conflicts();
    let paths: BTreeSet<&OsString> = entries.iter().map(|entry| &entry.path).collect();
    let (main_stage, branch_stage) = if repo.find_open_operation() == Some("rebase") {
        ("2", "3")
    } else {
        ("3", "2")
    };

    for path in paths {
        let find_stage = |stage| entries.iter().find(|entry| entry.path == *path && entry.stage == stage);

        if model::is_list(path) {
            let read_stage = |stage| String::from_utf8(repo.read_blob(&find_stage(stage).unwrap().id)).unwrap();
            let mut list = read_stage(main_stage);
            for line in read_stage(branch_stage).split_inclusive('\n') {
                let key = Key::Line(path.clone(), line.to_owned());
                if updates.iter().any(|update| update.key == key) && !list.contains(line) {
                    list += line;
                }
            }
            stage_text(repo, path.to_str().unwrap(), &list);
            continue;
        }

        let is_pending = updates.iter().any(|update| update.key == Key::Content(path.clone()));
        match find_stage(if is_pending { branch_stage } else { main_stage }) {
            Some(entry) => stage_version(repo, entry),
            None => stage_removal(repo, path),
        }
    }
    repo.update_submodule();
}
