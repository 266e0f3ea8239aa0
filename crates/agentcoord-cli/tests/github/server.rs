//! A mock GitHub: the part of the GraphQL API that `gh` needs for pull requests, on top of bare repositories.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

/// `gh` reserves this name for development servers, and talks plain HTTP to it.
pub(crate) const HOST: &str = "github.localhost";

/// The data of a response, or the message of a GraphQL error.
type Response = Result<Value, String>;

/// Runs as `gh`'s HTTP proxy, so it receives the requests for every host, and forwards none of them.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(crate) struct State {
    /// The directory that holds `OWNER/NAME.git`.
    root: PathBuf,
    pub(crate) pull_requests: Vec<PullRequest>,
    /// Requests that this mock doesn't implement, including any for another host.
    pub(crate) unexpected: Vec<String>,
    /// Allows only `SQUASH` or only `REBASE`, instead of every merge method.
    pub(crate) only_method: Option<&'static str>,
    pub(crate) has_merge_queue: bool,
    /// Reports that the merge needs a review, so that `gh` doesn't even ask for it.
    pub(crate) is_blocked: bool,
    /// The states of the required CI, of which each look at it takes one, until only the last is left.
    pub(crate) checks: Vec<Option<&'static str>>,
    /// The errors for the next merges, one each.
    pub(crate) merge_errors: Vec<&'static str>,
    /// The error for the next edit.
    pub(crate) edit_error: Option<&'static str>,
    /// A branch that someone else merges just before the next merge.
    pub(crate) rival: Option<&'static str>,
}

#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "tests set them one by one")]
pub(crate) struct PullRequest {
    pub(crate) repository: String,
    pub(crate) head: String,
    pub(crate) base: String,
    pub(crate) title: String,
    pub(crate) body: String,
    pub(crate) is_from_fork: bool,
    pub(crate) is_queued: bool,
    pub(crate) is_merged: bool,
    pub(crate) is_closed: bool,
    /// Once it's merged: the commit that its branch was at, and the one that it became.
    pub(crate) merged_commits: Option<[String; 2]>,
}

impl PullRequest {
    /// Returns its value of GitHub's `PullRequestState`.
    pub(crate) fn state(&self) -> &'static str {
        match (self.is_merged, self.is_closed) {
            (true, _) => "MERGED",
            (false, true) => "CLOSED",
            (false, false) => "OPEN",
        }
    }
}

impl Server {
    pub(crate) fn start(root: &Path) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(Mutex::new(State {
            root: root.to_owned(),
            ..State::default()
        }));

        let shared = Arc::clone(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = Arc::clone(&shared);
                // `gh` sends some requests in parallel, and reports a broken connection itself.
                std::thread::spawn(move || serve_request(&stream, &state));
            }
        });
        Self { address, state }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

fn serve_request(mut stream: &TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> = (&mut reader)
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .collect();
    let Some(request_line) = head.first() else {
        return Ok(());
    };

    if *request_line != format!("POST http://api.{HOST}/graphql HTTP/1.1") {
        state.lock().unwrap().unexpected.push(request_line.clone());
        return stream.write_all(b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\n");
    }

    let length = head
        .iter()
        .find_map(|line| line.strip_prefix("Content-Length: "))
        .unwrap();
    let request: Value = serde_json::from_reader(reader.take(length.parse().unwrap()))?;
    let body = match state
        .lock()
        .unwrap()
        .run_query(&text(&request["query"]), &request["variables"])
    {
        Ok(data) => json!({ "data": data }),
        Err(message) => json!({ "errors": [{ "message": message }] }),
    };
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n{body}"
    )
}

impl State {
    fn run_query(&mut self, query: &str, variables: &Value) -> Response {
        let input = &variables["input"];
        let owner = text(&variables["owner"]);
        let name = text(variables.get("repo").unwrap_or(&variables["name"]));
        let repository = format!("{owner}/{name}");

        if query.contains("createPullRequest(") {
            self.create_pull_request(input)
        } else if query.contains("updatePullRequest(") {
            if let Some(error) = self.edit_error.take() {
                return Err(error.to_owned());
            }
            self.pull_requests[parse_index(input)].body = text(&input["body"]);
            Ok(json!({ "updatePullRequest": { "__typename": "UpdatePullRequestPayload" } }))
        } else if query.contains("mergePullRequest(") {
            self.merge_pull_request(input)
        } else if query.contains("enablePullRequestAutoMerge(") {
            self.pull_requests[parse_index(input)].is_queued = true;
            Ok(json!({ "enablePullRequestAutoMerge": { "clientMutationId": "" } }))
        } else if query.contains("pullRequests(") {
            Ok(self.list_pull_requests(&repository, variables))
        } else if query.contains("query PullRequestProjectItems") {
            Ok(json!({ "repository": { "pullRequest": { "projectItems": { "nodes": [] } } } }))
        } else if query.contains("pullRequest(") {
            let index = variables["pr_number"].as_u64().unwrap() as usize - 1;
            let mut request = self.describe_pull_request(index);
            if query.contains("statusCheckRollup") {
                request["commits"] = self.look_at_checks(index)?;
            }
            Ok(json!({ "repository": { "pullRequest": request } }))
        } else if query.contains("__type(") {
            // `gh` inspects the schema, under aliases, to find out whether the server has merge queues.
            let aliases = query
                .split(['{', '}', ','])
                .filter_map(|field| field.split_once(": __type("));
            Ok(aliases
                .map(|(alias, _)| (alias.trim(), json!({ "fields": [{ "name": "isInMergeQueue" }] })))
                .collect())
        } else if query.contains("query RepositoryInfo") {
            Ok(json!({ "repository": {
                "id": repository,
                "name": name,
                "owner": { "login": owner },
                "defaultBranchRef": { "name": "main" },
                "viewerPermission": "WRITE",
            } }))
        } else {
            self.unexpected.push(query.to_owned());
            Err("the mock doesn't implement this query".to_owned())
        }
    }

    fn look_at_checks(&mut self, index: usize) -> Response {
        let request = &self.pull_requests[index];
        let head = self.open_repository(request).resolve_branch(&request.head)?;
        let rollup = self
            .checks
            .first()
            .copied()
            .flatten()
            .map(|state| json!({ "state": state }));
        if self.checks.len() > 1 {
            self.checks.remove(0);
        }
        Ok(json!({ "nodes": [{ "commit": { "oid": head, "statusCheckRollup": rollup } }] }))
    }

    fn list_pull_requests(&self, repository: &str, variables: &Value) -> Value {
        let states = variables["states"].as_array();
        let nodes: Vec<Value> = (0..self.pull_requests.len())
            .rev()
            .filter(|&index| self.pull_requests[index].repository == repository)
            .map(|index| self.describe_pull_request(index))
            .filter(|node| node["headRefName"] == variables["headRefName"])
            .filter(|node| states.is_none_or(|states| states.contains(&node["state"])))
            .collect();

        json!({ "repository": {
            "mergeCommitAllowed": self.allows("MERGE"),
            "squashMergeAllowed": self.allows("SQUASH"),
            "defaultBranchRef": { "name": "main" },
            "pullRequests": { "nodes": nodes },
        } })
    }

    fn describe_pull_request(&self, index: usize) -> Value {
        let request = &self.pull_requests[index];
        let number = index + 1;
        let lacks_checks = self.checks.first().is_some_and(|state| *state != Some("SUCCESS"));
        let owner = if request.is_from_fork {
            "stranger"
        } else {
            request.repository.split('/').next().unwrap()
        };

        json!({
            "id": index.to_string(),
            "number": number,
            "url": format!("http://{HOST}/{}/pull/{number}", request.repository),
            "state": request.state(),
            "body": request.body,
            "headRefName": request.head,
            "headRefOid": request.merged_commits.as_ref().map(|[head, _]| head),
            "mergeCommit": request.merged_commits.as_ref().map(|[_, merged]| json!({ "oid": merged })),
            "baseRefName": request.base,
            "headRepositoryOwner": { "login": owner },
            "isCrossRepository": request.is_from_fork,
            "mergeStateStatus": if self.is_blocked || lacks_checks { "BLOCKED" } else { "CLEAN" },
            "reviewDecision": self.is_blocked.then_some("REVIEW_REQUIRED"),
            "isMergeQueueEnabled": self.has_merge_queue,
            "isInMergeQueue": request.is_queued,
        })
    }

    fn create_pull_request(&mut self, input: &Value) -> Response {
        let request = PullRequest {
            repository: text(&input["repositoryId"]),
            head: text(&input["headRefName"]),
            base: text(&input["baseRefName"]),
            title: text(&input["title"]),
            body: text(&input["body"]),
            ..PullRequest::default()
        };
        if self.open_repository(&request).list_commits(&request)?.is_empty() {
            return Err(format!("No commits between {} and {}", request.base, request.head));
        }

        self.pull_requests.push(request);
        Ok(json!({ "createPullRequest": { "pullRequest": self.describe_pull_request(self.pull_requests.len() - 1) } }))
    }

    fn merge_pull_request(&mut self, input: &Value) -> Response {
        let index = parse_index(input);
        let request = self.pull_requests[index].clone();
        let repository = self.open_repository(&request);
        let method = text(&input["mergeMethod"]);

        if !self.merge_errors.is_empty() {
            return Err(self.merge_errors.remove(0).to_owned());
        }
        if !self.allows(&method) {
            return Err(format!("this repository doesn't allow the method {method}"));
        }
        // GitHub makes this field optional, but `land` must always send it.
        if input["expectedHeadOid"] != repository.resolve_branch(&request.head)? {
            return Err("Head branch was modified".to_owned());
        }

        if let Some(rival) = self.rival.take() {
            repository.merge(
                &PullRequest {
                    head: rival.to_owned(),
                    ..request.clone()
                },
                "MERGE",
            )?;
        }
        self.merge(index, &method)?;
        Ok(json!({ "mergePullRequest": { "clientMutationId": "" } }))
    }

    /// Merges a pull request, as a reviewer would on the website.
    pub(crate) fn merge(&mut self, index: usize, method: &str) -> Result<(), String> {
        let request = self.pull_requests[index].clone();
        let repository = self.open_repository(&request);
        repository.merge(&request, method)?;

        let commits = [
            repository.resolve_branch(&request.head)?,
            repository.resolve_branch(&request.base)?,
        ];
        self.pull_requests[index] = PullRequest {
            is_merged: true,
            merged_commits: Some(commits),
            ..request
        };
        Ok(())
    }

    fn allows(&self, method: &str) -> bool {
        self.only_method.is_none_or(|only| only == method)
    }

    fn open_repository(&self, request: &PullRequest) -> Repository {
        Repository(self.root.join(format!("{}.git", request.repository)))
    }
}

/// A bare repository on the server.
struct Repository(PathBuf);

impl Repository {
    fn merge(&self, request: &PullRequest, method: &str) -> Result<(), String> {
        let base = self.resolve_branch(&request.base)?;
        let head = self.resolve_branch(&request.head)?;
        let tree = self.run_git(&["merge-tree", "--write-tree", &base, &head])?;

        let merged = match method {
            "MERGE" => self.run_git(&["commit-tree", &tree, "-p", &base, "-p", &head, "-m", "merge"])?,
            "SQUASH" => self.run_git(&["commit-tree", &tree, "-p", &base, "-m", "squash"])?,
            // Like GitHub's rebase, this gives new ids even to commits that are already on top of the base.
            _ => self
                .list_commits(request)?
                .iter()
                .try_fold(base.clone(), |parent, commit| {
                    let tree = self.run_git(&["merge-tree", "--write-tree", &base, commit])?;
                    let message = self.run_git(&["log", "-1", "--format=%B", commit])?;
                    self.run_git(&["commit-tree", &tree, "-p", &parent, "-m", &message])
                })?,
        };
        self.run_git(&["update-ref", &format!("refs/heads/{}", request.base), &merged])
            .map(drop)
    }

    fn list_commits(&self, request: &PullRequest) -> Result<Vec<String>, String> {
        let range = format!("refs/heads/{}..refs/heads/{}", request.base, request.head);
        Ok(self
            .run_git(&["rev-list", "--reverse", &range])?
            .lines()
            .map(str::to_owned)
            .collect())
    }

    fn resolve_branch(&self, branch: &str) -> Result<String, String> {
        self.run_git(&["rev-parse", "--verify", &format!("refs/heads/{branch}")])
    }

    fn run_git(&self, arguments: &[&str]) -> Result<String, String> {
        let mut git = Command::new("git");
        git.env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("GIT_CONFIG_NOSYSTEM", "1");
        git.env("GIT_DIR", &self.0)
            .args(["-c", "user.name=GitHub", "-c", "user.email=github@example.invalid"]);

        let output = git.args(arguments).output().unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout).trim_end().to_owned();
        if output.status.success() {
            Ok(stdout)
        } else {
            Err(stdout + &String::from_utf8_lossy(&output.stderr))
        }
    }
}

/// A pull request's id is its index.
fn parse_index(input: &Value) -> usize {
    text(&input["pullRequestId"]).parse().unwrap()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
