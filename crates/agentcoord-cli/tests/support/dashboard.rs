//! Adds tasks and requests for the dashboard to show, and finds them on its pages.

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;

use super::terminal::{Repository, Terminal};

pub(crate) async fn connect(repository: &Repository) -> CoordinationClient {
    let session = CoordinationClient::session("desk").isolated().dir(repository.root());
    session.backend(BackendChoice::Sqlite).await.unwrap()
}

pub(crate) fn add(terminal: &Terminal, args: &[&str]) -> String {
    let said = terminal.run(&[&["-o", "id", "tasks", "add"], args].concat());
    said.expect_success().trim().to_owned()
}

pub(crate) fn list(terminal: &Terminal, flags: &[&str]) -> Vec<String> {
    let said = terminal.run(&[&["-o", "id", "tasks"], flags].concat());
    said.expect_success().lines().map(str::to_owned).collect()
}

/// Returns the IDs of the tasks that a page lists.
pub(crate) fn find_ids(page: &str) -> Vec<String> {
    let links = page.split("of-task\"><a href=\"/tasks/").skip(1);
    links.map(|rest| rest.split('"').next().unwrap().to_owned()).collect()
}

/// Returns the target of the link with this text.
pub(crate) fn find_link(page: &str, text: &str) -> Option<String> {
    let (before, _) = page.split_once(&format!("\">{text}</a>"))?;
    Some(before.rsplit_once("href=\"")?.1.replace("&amp;", "&"))
}

/// Makes an agent request an approval, and returns its ID and digest.
pub(crate) fn request_approval(terminal: &Terminal, description: &str) -> (String, String) {
    let output = terminal
        .agent("ann")
        .run(&["-o", "id", "approvals", "request", "deploy", description]);
    let id = output.stdout.trim().to_owned();
    let digest = terminal.data(&["approvals", "show", &id])["approval"]["digest"]
        .as_str()
        .unwrap()
        .to_owned();
    (id, digest)
}
