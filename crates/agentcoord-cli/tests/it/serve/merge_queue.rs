//! The dashboard's merge queue. The browser tests cover the rest.

use crate::support::http::Server;
use crate::support::project::Project;

#[test]
fn failure_is_shown_in_full_with_its_output_until_it_is_cancelled() {
    let check = format!("echo the $((6 * 7))nd test; test ! -e bug # {}", "long ".repeat(25));
    let project = Project::new("branch ann").with_check(&check);
    project.expect("ann", 8, "change bug yes; land");

    let server = Server::start(&project.person("repo"), &[]);
    let page = server.get("/merge-queue").body;
    assert!(
        page.contains("Waiting for a fix") && page.contains("(exit code 1)"),
        "{page}"
    );
    let name = page.split_once("href=\"/output/").unwrap().1.split('"').next().unwrap();
    assert!(server.get(&format!("/output/{name}")).body.contains("the 42nd test"));
    assert!(server.get("/output/submissions.json").body.contains("has been pruned"));

    project.sh("ann", "agentcoord land --cancel");
    let page = server.get("/merge-queue?range=8h").body;
    assert!(!page.contains("Waiting for a fix"), "{page}");
}
