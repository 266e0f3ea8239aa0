//! Reads, writes and lists commits.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::UNIX_EPOCH;

use agentcoord_system::files::path_of;

use crate::command::{Git, Interrupt};
use crate::error::{GitError, Result};
use crate::id::{CommitId, TreeId};
use crate::path::RepoPath;

const DESCRIBE: [&str; 5] = [
    "rev-list",
    "-1",
    "--no-commit-header",
    "--encoding=UTF-8",
    "--format=%h %s (%an)",
];

/// The content of a commit. Names and messages are bytes, because they needn't be UTF-8.
#[derive(Clone, Debug)]
pub struct Commit {
    /// Its files.
    pub tree: TreeId,
    /// Its parents, in order.
    pub parents: Vec<CommitId>,
    /// Its message, in the commit's own encoding.
    pub message: Vec<u8>,
    /// Whether it had a signature when it was read. Writing a commit drops the signature.
    pub is_signed: bool,
    /// `Name <email> seconds zone`.
    author: Vec<u8>,
    committer: Vec<u8>,
    encoding: Option<Vec<u8>>,
}

impl Commit {
    /// Creates a commit without an author, for use as an input to a merge.
    pub fn synthetic(tree: TreeId, parents: Vec<CommitId>, message: &str) -> Self {
        // Git searches for a merge base by date. If this commit looked old, it would read the whole history first.
        let now = UNIX_EPOCH.elapsed().map_or(0, |elapsed| elapsed.as_secs());
        let nobody = format!("agentcoord <agentcoord> {now} +0000").into_bytes();
        let message = format!("{message}\n").into_bytes();
        Self {
            tree,
            parents,
            message,
            is_signed: false,
            author: nobody.clone(),
            committer: nobody,
            encoding: None,
        }
    }

    /// Replaces the message with UTF-8 text.
    pub fn set_message(&mut self, message: &str) {
        self.message = format!("{}\n", message.trim_end()).into_bytes();
        self.encoding = None;
    }

    /// Returns whether two commits have the same author, author date and message, as a rebased commit and its original do.
    pub fn has_same_origin(&self, other: &Self) -> bool {
        self.author == other.author && self.message.trim_ascii() == other.message.trim_ascii()
    }

    /// Returns the committer's email address.
    pub fn committer_email(&self) -> &[u8] {
        Identity::parse(&self.committer).email
    }

    /// Parses a commit object: header lines such as `tree ID`, an empty line, and the message.
    fn parse(object: &[u8]) -> Result<Self> {
        let headers_end = object
            .windows(2)
            .position(|pair| pair == b"\n\n")
            .unwrap_or(object.len());
        let values = |name: &'static [u8]| {
            object[..headers_end]
                .split(|byte| *byte == b'\n')
                .filter_map(move |line| line.strip_prefix(name))
        };
        let required = |name| values(name).next().ok_or_else(|| GitError::unexpected(object));

        Ok(Self {
            tree: TreeId::parse(required(b"tree ")?)?,
            parents: values(b"parent ").map(CommitId::parse).collect::<Result<_>>()?,
            message: object.get(headers_end + 2..).unwrap_or_default().to_vec(),
            is_signed: values(b"gpgsig").next().is_some(),
            author: required(b"author ")?.to_vec(),
            committer: required(b"committer ")?.to_vec(),
            encoding: values(b"encoding ").next().map(<[u8]>::to_vec),
        })
    }

    fn to_object(&self) -> Vec<u8> {
        let mut headers: Vec<(&str, &[u8])> = vec![("tree", self.tree.as_str().as_bytes())];
        headers.extend(self.parents.iter().map(|parent| ("parent", parent.as_str().as_bytes())));
        headers.extend([("author", &self.author[..]), ("committer", &self.committer[..])]);
        headers.extend(self.encoding.as_deref().map(|encoding| ("encoding", encoding)));

        let mut object: Vec<u8> = headers
            .into_iter()
            .flat_map(|(name, value)| [name.as_bytes(), b" ", value, b"\n"].concat())
            .collect();
        object.push(b'\n');
        object.extend(&self.message);
        object
    }
}

/// An author or a committer.
struct Identity<'a> {
    name: &'a [u8],
    email: &'a [u8],
    /// The seconds since the Unix epoch and the time zone, such as `1700000000 +0100`.
    date: &'a [u8],
}

impl<'a> Identity<'a> {
    /// Parses `Name <email> seconds zone`. Any part that's missing is empty.
    fn parse(line: &'a [u8]) -> Self {
        let mut parts = line.splitn(3, |byte| b"<>".contains(byte)).map(<[u8]>::trim_ascii);
        Self {
            name: parts.next().unwrap_or_default(),
            email: parts.next().unwrap_or_default(),
            date: parts.next().unwrap_or_default(),
        }
    }
}

/// A commit's place in the history.
#[derive(Clone, Debug)]
pub struct Revision {
    /// The commit.
    pub id: CommitId,
    /// Its parents, in order.
    pub parents: Vec<CommitId>,
}

impl Git {
    /// Reads a commit.
    pub fn read_commit(&self, id: &CommitId) -> Result<Commit> {
        Commit::parse(&self.command(["cat-file", "commit"]).arg(id).memoized().run()?)
    }

    /// Stores a commit as it is. The same content always gives the same id.
    pub fn write_commit(&self, commit: &Commit) -> Result<CommitId> {
        let write = self.command(["hash-object", "-t", "commit", "-w", "--stdin"]);
        CommitId::parse(write.stdin(commit.to_object()).run()?)
    }

    /// Stores a commit with the user's signature, keeping its author, committer and dates.
    pub fn write_signed_commit(&self, commit: &Commit, interrupt: &Interrupt) -> Result<CommitId> {
        let os_string = |bytes: &[u8]| -> OsString { path_of(bytes).into() };
        // The `@` tells git that the number is a Unix time.
        let unix_date = |date: &[u8]| os_string(&[b"@", date].concat());

        let encoding = String::from_utf8_lossy(commit.encoding.as_deref().unwrap_or(b"UTF-8"));
        let author = Identity::parse(&commit.author);
        let committer = Identity::parse(&commit.committer);
        let git = self
            .with_config(&[&format!("i18n.commitEncoding={encoding}")])
            .with_env("GIT_AUTHOR_NAME", os_string(author.name))
            .with_env("GIT_AUTHOR_EMAIL", os_string(author.email))
            .with_env("GIT_AUTHOR_DATE", unix_date(author.date))
            .with_env("GIT_COMMITTER_NAME", os_string(committer.name))
            .with_env("GIT_COMMITTER_EMAIL", os_string(committer.email))
            .with_env("GIT_COMMITTER_DATE", unix_date(committer.date));

        let parents = commit.parents.iter().flat_map(|parent| ["-p", parent.as_str()]);
        let sign = git.command(["commit-tree", "-S", commit.tree.as_str()]).args(parents);
        CommitId::parse(sign.stdin(commit.message.clone()).until(interrupt).run()?)
    }

    /// Returns the email address that the user commits with.
    pub fn committer_email(&self) -> Result<Vec<u8>> {
        let line = self.command(["var", "GIT_COMMITTER_IDENT"]).run()?;
        Ok(Identity::parse(&line).email.to_vec())
    }

    /// Lists the commits reachable from `tip` but not from `excluded`, parents first.
    pub fn rev_list<'a>(
        &self,
        tip: &CommitId,
        excluded: impl IntoIterator<Item = &'a CommitId>,
    ) -> Result<Vec<Revision>> {
        let range: String = excluded.into_iter().map(|commit| format!("^{commit}\n")).collect();
        // If the tip itself is excluded, there's no need to ask git.
        if range.contains(tip.as_str()) {
            return Ok(Vec::new());
        }
        let list = self.command([
            "rev-list",
            "--reverse",
            "--topo-order",
            "--parents",
            tip.as_str(),
            "--stdin",
        ]);

        // Each line has a commit's id, followed by its parents' ids.
        let revision = |line: &str| {
            let mut ids = line.split(' ').map(CommitId::parse).collect::<Result<Vec<_>>>()?;
            Ok(Revision {
                id: ids.remove(0),
                parents: ids,
            })
        };
        list.stdin(range).memoized().text()?.lines().map(revision).collect()
    }

    /// Returns the `commits` that are in the history of `tip`. The others needn't exist.
    pub fn filter_ancestors<'a>(
        &self,
        commits: impl IntoIterator<Item = &'a CommitId>,
        tip: &CommitId,
    ) -> Result<BTreeSet<CommitId>> {
        let ids: String = commits.into_iter().map(|commit| format!("{commit}\n")).collect();
        let list = |option: &str| -> Result<BTreeSet<CommitId>> {
            let list = self.command(["rev-list", "--ignore-missing", option, "--stdin"]);
            list.stdin(ids.clone()).text()?.lines().map(CommitId::parse).collect()
        };

        let existing = list("--no-walk")?;
        let outside_history = list(&format!("^{tip}"))?;
        Ok(existing.difference(&outside_history).cloned().collect())
    }

    /// Returns the messages of some commits as UTF-8, in the given order.
    pub fn messages<'a>(&self, commits: impl IntoIterator<Item = &'a CommitId>) -> Result<String> {
        let ids: String = commits.into_iter().map(|commit| format!("{commit}\n")).collect();
        let options = [
            "rev-list",
            "--no-walk=unsorted",
            "--no-commit-header",
            "--encoding=UTF-8",
            "--format=%B",
        ];
        self.command(options).arg("--stdin").stdin(ids).memoized().text()
    }

    /// Describes a commit as `id subject (author)`.
    pub fn describe(&self, commit: &CommitId) -> Result<String> {
        self.command(DESCRIBE).arg(commit).arg("--").text()
    }

    /// Describes the last commit in the history of `tip` that changed a path.
    pub fn describe_last_change(&self, tip: &CommitId, path: &RepoPath) -> Result<String> {
        self.command(DESCRIBE).arg(tip).paths([path]).text()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_and_missing_commits_are_not_ancestors() -> Result<()> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let git = Git::at(dir.path()).with_config(&["user.name=t", "user.email=t@t", "commit.gpgSign=false"]);
        git.command(["init"]).run()?;
        let commit = || {
            git.without_hooks()
                .command(["commit", "--allow-empty", "-m", "step"])
                .run()?;
            git.resolve_head()
        };
        let [first, tip, later] = [commit()?, commit()?, commit()?];
        let missing = CommitId::parse("1".repeat(tip.as_str().len()))?;

        let found = git.filter_ancestors([&first, &tip, &later, &missing], &tip)?;

        assert_eq!(found, BTreeSet::from([first, tip]));
        Ok(())
    }

    #[test]
    fn rewriting_a_commit_drops_only_its_signature() {
        let start = format!(
            "tree {0}\nparent {0}\nauthor A <a@b> 1 +0100\ncommitter C <c@d> 2 +0000\n",
            "a".repeat(40)
        );
        let rest = b"encoding ISO-8859-1\n\n#42 caf\xe9\n\nparent in the message\n";
        let signed = [start.as_bytes(), b"gpgsig BEGIN\n parent x\n \n END\n", rest].concat();

        let commit = Commit::parse(&signed).expect("a valid commit");

        assert!(commit.is_signed);
        assert_eq!(commit.committer_email(), b"c@d");
        assert_eq!(commit.to_object(), [start.as_bytes(), rest].concat());
    }
}
