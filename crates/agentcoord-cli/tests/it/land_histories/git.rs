//! Plain git, unaffected by the hostile settings that `land` has to cope with.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// A directory in which to run git: a checkout or a bare repository.
#[derive(Clone)]
pub(super) struct Repo {
    pub(super) dir: PathBuf,
    pub(super) config: PathBuf,
}

/// A file in a tree, or one stage of a conflicted file in the index.
pub(super) struct Entry {
    pub(super) path: OsString,
    pub(super) mode: String,
    pub(super) id: String,
    pub(super) stage: String,
}

impl Repo {
    pub(super) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.dir).stdin(Stdio::null()).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap());
        command
            .env("GIT_CONFIG_GLOBAL", &self.config)
            .env("GIT_CONFIG_NOSYSTEM", "1");
        command
    }

    pub(super) fn attempt(&self, args: &[impl AsRef<OsStr>]) -> Output {
        self.command("git").args(args).output().unwrap()
    }

    pub(super) fn succeeds(&self, args: &[&str]) -> bool {
        self.attempt(args).status.success()
    }

    pub(super) fn read_bytes(&self, args: &[impl AsRef<OsStr>]) -> Vec<u8> {
        let output = self.attempt(args);
        let args: Vec<_> = args.iter().map(AsRef::as_ref).collect();
        assert!(
            output.status.success(),
            "git {args:?} failed in {}: {output:?}",
            self.dir.display()
        );
        output.stdout
    }

    pub(super) fn run(&self, args: &[&str]) -> String {
        String::from_utf8_lossy(&self.read_bytes(args)).trim_end().to_owned()
    }

    pub(super) fn resolve(&self, revision: &str) -> String {
        self.run(&["rev-parse", revision])
    }

    pub(super) fn is_ancestor(&self, ancestor: &str, descendant: &str) -> bool {
        self.succeeds(&["merge-base", "--is-ancestor", ancestor, descendant])
    }

    pub(super) fn read_blob(&self, id: &str) -> Vec<u8> {
        self.read_bytes(&["cat-file", "blob", id])
    }

    /// Stages a path as it is in the checkout, even if it's ignored or deleted.
    pub(super) fn stage(&self, path: &OsStr) {
        self.read_bytes(&[
            "update-index".as_ref(),
            "--add".as_ref(),
            "--remove".as_ref(),
            "--".as_ref(),
            path,
        ]);
    }

    pub(super) fn stage_submodule(&self, commit: &str) {
        self.run(&["update-index", "--add", "--cacheinfo", &format!("160000,{commit},lib")]);
    }

    /// Checks out the commit of the submodule that the index names, if the project has a submodule.
    pub(super) fn update_submodule(&self) {
        if self.dir.join(".gitmodules").exists() {
            self.run(&["submodule", "update", "--init"]);
        }
    }

    pub(super) fn list_tree(&self, revision: &str) -> Vec<Entry> {
        parse_entries(&self.read_bytes(&["ls-tree", "-rz", revision]))
    }

    pub(super) fn list_conflicts(&self) -> Vec<Entry> {
        parse_entries(&self.read_bytes(&["ls-files", "-z", "--unmerged"]))
    }

    pub(super) fn list_differences(&self, from: &str, to: &str) -> BTreeSet<OsString> {
        let output = self.read_bytes(&["diff-tree", "-r", "-z", "--name-only", from, to]);
        split_records(&output)
            .map(|path| OsStr::from_bytes(path).to_owned())
            .collect()
    }

    /// Returns the modified, untracked and ignored files.
    pub(super) fn list_unsaved(&self) -> BTreeSet<OsString> {
        let output = self.read_bytes(&[
            "status",
            "-z",
            "-uall",
            "--ignored",
            "--no-renames",
            "--ignore-submodules",
        ]);
        split_records(&output)
            .map(|record| OsStr::from_bytes(&record[3..]).to_owned())
            .collect()
    }

    /// Returns `"rebase"` or `"merge"` if one is open.
    pub(super) fn find_open_operation(&self) -> Option<&'static str> {
        let dot_git = self.dir.join(".git");
        let git_dir = match std::fs::read_to_string(&dot_git) {
            Ok(link) => self.dir.join(Path::new(link.trim_start_matches("gitdir: ").trim_end())),
            Err(_) => dot_git,
        };

        let markers = [
            ("rebase-merge", "rebase"),
            ("rebase-apply", "rebase"),
            ("MERGE_HEAD", "merge"),
        ];
        markers
            .into_iter()
            .find(|(marker, _)| git_dir.join(marker).exists())
            .map(|(_, operation)| operation)
    }
}

fn split_records(output: &[u8]) -> impl Iterator<Item = &[u8]> {
    output.split(|byte| *byte == 0).filter(|record| !record.is_empty())
}

fn parse_entries(output: &[u8]) -> Vec<Entry> {
    let parse_entry = |record: &[u8]| {
        let tab = record.iter().position(|byte| *byte == b'\t').unwrap();
        let fields: Vec<_> = str::from_utf8(&record[..tab]).unwrap().split(' ').collect();
        let path = OsStr::from_bytes(&record[tab + 1..]).to_owned();

        // `ls-files` prints the mode, id and stage, and `ls-tree` prints the mode, type and id.
        let (id, stage) = if fields[2].len() == 1 {
            (fields[1], fields[2])
        } else {
            (fields[2], "0")
        };
        Entry {
            path,
            mode: fields[0].to_owned(),
            id: id.to_owned(),
            stage: stage.to_owned(),
        }
    };
    split_records(output).map(parse_entry).collect()
}
