//! Talks to GitHub through `gh`, always naming the repository and the pull request, so that `gh` never has to guess.

use agentcoord_git::{CommitId, Git, GitError, Interrupt};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::readiness::{self, Status};
use crate::error::{LandError, Result};

const QUERY: &str = "query($owner: String!, $repo: String!, $headRefName: String!) {
  repository(owner: $owner, name: $repo) {
    mergeCommitAllowed squashMergeAllowed
    pullRequests(headRefName: $headRefName, first: 50, orderBy: {field: CREATED_AT, direction: DESC}) {
      nodes { number state body baseRefName isCrossRepository headRefOid mergeCommit { oid } }
    }
  }
}";

/// The repository that a remote pushes to.
#[derive(Debug)]
pub(crate) struct GitHub {
    git: Git,
    host: String,
    owner: String,
    name: String,
}

/// A repository's merge settings, and the pull requests of one branch.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Listing {
    merge_commit_allowed: Option<bool>,
    squash_merge_allowed: Option<bool>,
    pull_requests: Nodes,
}

#[derive(Debug, Deserialize)]
struct Nodes {
    nodes: Vec<Node>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Node {
    number: u64,
    state: String,
    #[serde(default)]
    body: String,
    base_ref_name: String,
    #[serde(default)]
    is_cross_repository: bool,
    head_ref_oid: Option<CommitId>,
    merge_commit: Option<Object>,
}

#[derive(Debug, Deserialize)]
struct Object {
    oid: CommitId,
}

impl Listing {
    /// Finds the open pull request into `base`. Forks can have branches of the same name.
    pub(crate) fn find_open(&self, base: &str) -> Option<u64> {
        let is_ours = |node: &&Node| node.state == "OPEN" && node.base_ref_name == base && !node.is_cross_repository;
        self.pull_requests.nodes.iter().find(is_ours).map(|node| node.number)
    }

    /// Returns whether an open pull request has this description. GitHub may change its line endings.
    pub(super) fn has_description(&self, number: u64, text: &str) -> bool {
        self.find(number, "OPEN")
            .is_some_and(|node| node.body.trim().lines().eq(text.trim().lines()))
    }

    /// Finds the pull request whose branch is at `head`, or was when it was merged or closed.
    pub(crate) fn find_at(&self, head: &CommitId) -> Option<u64> {
        let mut nodes = self.pull_requests.nodes.iter();
        let found = nodes.find(|node| node.head_ref_oid.as_ref() == Some(head));
        found.map(|node| node.number)
    }

    /// Returns whether a pull request was closed without being merged.
    pub(crate) fn is_closed(&self, number: u64) -> bool {
        self.find(number, "CLOSED").is_some()
    }

    /// Finds the commit that a pull request was merged as.
    pub(crate) fn find_merge(&self, number: u64) -> Option<&CommitId> {
        Some(&self.find(number, "MERGED")?.merge_commit.as_ref()?.oid)
    }

    /// Returns whether a pull request was merged while its branch was at `head`.
    pub(super) fn was_merged_at(&self, head: &CommitId) -> bool {
        let mut nodes = self.pull_requests.nodes.iter();
        nodes.any(|node| node.state == "MERGED" && node.head_ref_oid.as_ref() == Some(head))
    }

    fn find(&self, number: u64, state: &str) -> Option<&Node> {
        let mut nodes = self.pull_requests.nodes.iter();
        nodes.find(|node| node.number == number && node.state == state)
    }

    /// Returns gh's flag for a method that the repository allows. We prefer a merge, then a squash, then a rebase.
    pub(super) fn merge_method(&self) -> &'static str {
        match (self.merge_commit_allowed, self.squash_merge_allowed) {
            (Some(false), Some(false)) => "--rebase",
            (Some(false), _) => "--squash",
            _ => "--merge",
        }
    }
}

impl GitHub {
    /// Works out which repository on GitHub a remote stands for.
    pub(crate) fn for_remote(git: &Git, remote: &str, interrupt: &Interrupt) -> Result<Self> {
        // Git's `insteadOf` setting rewrites URLs. It may redirect a real URL to a mirror, so the configured URL comes
        // first. But it may also expand an abbreviation, and then only the expanded URL names the server.
        let configured = parse_configured_url(git, remote)?;
        let expanded = git.command(["remote", "get-url", "--push", "--", remote]).text()?;
        let parsed = configured.or_else(|| parse_url(&expanded));

        let git = git.with_env("GH_PROMPT_DISABLED", "1").in_own_process_group();
        let [host, owner, name] = match parsed {
            Some(repository) if expanded.starts_with("http") => repository,
            // Any other URL goes through SSH, where the host may be an alias.
            Some([alias, owner, name]) => [resolve_ssh_alias(&git, alias, interrupt), owner, name],
            // With a mirror or a remote helper, only gh's own settings can say which repository is meant.
            None => ask_gh_for_repository(&git, remote, interrupt)?,
        };
        Ok(Self { git, host, owner, name })
    }

    /// Lists a branch's pull requests, newest first.
    pub(crate) fn list(&self, branch: &str, interrupt: &Interrupt) -> Result<Listing> {
        self.query(QUERY, ["--raw-field", &format!("headRefName={branch}")], interrupt)
    }

    /// Finds out what a pull request is waiting for.
    pub(super) fn read_status(&self, number: u64, interrupt: &Interrupt) -> Result<Status> {
        self.query(readiness::QUERY, ["--field", &format!("pr_number={number}")], interrupt)
    }

    /// Runs a query on the repository, with gh's arguments for one more variable.
    fn query<T: DeserializeOwned>(&self, query: &str, variable: [&str; 2], interrupt: &Interrupt) -> Result<T> {
        let request = self
            .git
            .tool("gh", ["api", "graphql", "--hostname", &self.host])
            .args(["--raw-field", &format!("query={query}")])
            .args(["--raw-field", &format!("owner={}", self.owner)])
            .args(["--raw-field", &format!("repo={}", self.name)])
            .args(variable);
        let response = request.until(interrupt).run().map_err(explain)?;

        let unexpected =
            |error: serde_json::Error| LandError::PullRequest(format!("unexpected response from gh: {error}"));
        let mut response: serde_json::Value = serde_json::from_slice(&response).map_err(unexpected)?;
        serde_json::from_value(response["data"]["repository"].take()).map_err(unexpected)
    }

    /// Opens a pull request from the branch `head` into the branch `base`.
    pub(super) fn create(&self, [head, base]: [&str; 2], title: &str, body: &str, interrupt: &Interrupt) -> Result<()> {
        let create = self.git.tool(
            "gh",
            [
                "pr",
                "create",
                "--repo",
                &self.full_name(),
                "--head",
                head,
                "--base",
                base,
            ],
        );
        create
            .args(["--title", title, "--body-file", "-"])
            .stdin(body)
            .until(interrupt)
            .run()
            .map(drop)
            .map_err(explain)
    }

    pub(super) fn set_description(&self, number: u64, body: &str, interrupt: &Interrupt) -> Result<()> {
        let edit = self.git.tool("gh", ["pr", "edit", &number.to_string()]);
        let edit = edit.args(["--repo", &self.full_name(), "--body-file", "-"]);
        edit.stdin(body).until(interrupt).run().map(drop).map_err(explain)
    }

    /// Asks for a merge, which GitHub refuses if the branch is no longer at `head`.
    pub(super) fn merge(&self, number: u64, method: &str, head: &CommitId, interrupt: &Interrupt) -> Result<()> {
        let merge = self.git.tool(
            "gh",
            ["pr", "merge", &number.to_string(), "--repo", &self.full_name(), method],
        );
        merge
            .arg("--match-head-commit")
            .arg(head)
            .supervised(interrupt)
            .run()
            .map(drop)
            .map_err(explain)
    }

    pub(crate) fn link_to(&self, number: u64) -> String {
        format!("https://{}/pull/{number}", self.full_name())
    }

    pub(super) fn full_name(&self) -> String {
        format!("{}/{}/{}", self.host, self.owner, self.name)
    }
}

/// Turns a failure of `gh` into an error for the agent.
fn explain(error: GitError) -> LandError {
    match error {
        GitError::NotInstalled { .. } => {
            let advice = "install it from cli.github.com, or give up with `agentcoord land --cancel`";
            LandError::PullRequest(format!("--pr needs gh, which isn't on the PATH; {advice}"))
        }
        GitError::Failed { command, message, .. } => {
            // gh suggests its own flags, one of which bypasses the server's rules. That's no advice to give an agent.
            let reasons: Vec<&str> = message.lines().filter(|line| !line.contains("add the `--")).collect();
            LandError::PullRequest(format!("{command}: {}", reasons.join("\n")))
        }
        error => error.into(),
    }
}

/// The host, the owner and the name of a repository, such as `["github.com", "acme", "shop"]`.
type Repository = [String; 3];

/// Parses the URL that a remote pushes to, as it's written in git's configuration. Returns `None` if that names no
/// server, as with the abbreviation `gh:acme/shop`, whose "host" has no dot.
fn parse_configured_url(git: &Git, remote: &str) -> Result<Option<Repository>> {
    let push_url = git.config(&format!("remote.{remote}.pushurl"))?;
    let fetch_url = git.config(&format!("remote.{remote}.url"))?;

    // Git pushes to the URL that it fetches from, unless there's one for pushing.
    let Some(url) = push_url.or(fetch_url) else {
        return Ok(None);
    };
    Ok(parse_url(&url).filter(|[host, ..]| host.contains('.')))
}

fn ask_gh_for_repository(git: &Git, remote: &str, interrupt: &Interrupt) -> Result<Repository> {
    let view = git.tool("gh", ["repo", "view", "--json", "url", "--jq", ".url"]);
    let url = view.until(interrupt).text().map_err(explain)?;

    let unknown = || LandError::PullRequest(format!("the URL of {remote} doesn't name a GitHub repository"));
    parse_url(&url).ok_or_else(unknown)
}

/// Splits a remote URL into the host, the owner and the repository. It accepts both `ssh://git@host:22/acme/shop` and
/// the short form `git@host:acme/shop.git`, but not a local path.
fn parse_url(url: &str) -> Option<Repository> {
    let (authority, path) = match url.split_once("://") {
        Some((_, rest)) => rest.split_once('/')?,
        // A slash before the first colon makes it a local path.
        None => url.split_once(':').filter(|(authority, _)| !authority.contains('/'))?,
    };

    // The authority has the form `[user@]host[:port]`.
    let address = authority.rsplit_once('@').map_or(authority, |(_user, address)| address);
    let host = address.split_once(':').map_or(address, |(host, _port)| host);
    if host.is_empty() {
        return None;
    }

    let path = path.trim_matches('/');
    let (owner, name) = path.strip_suffix(".git").unwrap_or(path).split_once('/')?;
    (!name.contains('/')).then(|| [host, owner, name].map(str::to_owned))
}

/// People with several GitHub accounts give the server other names in their SSH configuration.
fn resolve_ssh_alias(git: &Git, host: String, interrupt: &Interrupt) -> String {
    // This only prints the configuration. Without ssh, there are no aliases.
    let settings = git
        .tool("ssh", ["-G", "--", &host])
        .until(interrupt)
        .text()
        .unwrap_or_default();
    let real = settings
        .lines()
        .find_map(|line| line.strip_prefix("hostname "))
        .unwrap_or(&host);
    if real == "ssh.github.com" {
        "github.com".to_owned()
    } else {
        real.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_remote_url_names_the_same_repository() {
        for url in [
            "git@github.com:acme/shop.git",
            "ssh://git@github.com:22/acme/shop",
            "https://user:token@github.com/acme/shop.git/",
        ] {
            assert_eq!(
                parse_url(url),
                Some(["github.com", "acme", "shop"].map(str::to_owned)),
                "{url}"
            );
        }
        for url in ["../server", "/srv/a:b/shop", "file:///acme/shop"] {
            assert_eq!(parse_url(url), None, "{url}");
        }
    }
}
