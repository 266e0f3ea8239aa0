//! People decide with signed votes.

use serde_json::json;

use crate::support::approvers::Project;

#[test]
fn two_of_three_approvers_decide_with_key_files() {
    let project = Project::new();
    let ada = project.person("ada");
    let bob = project.person("bob");
    let eve = project.person("eve");
    let id = project.request_approval(&["--quorum", "2"]);

    let first = ada.data(&["approve", &id]);
    assert_eq!(first["items"][0]["votes"][0]["by"], "human:ada");
    assert_eq!(
        (&first["items"][0]["votes"][0]["signed"], &first["items"][0]["status"]),
        (&json!(true), &json!("pending"))
    );
    assert_eq!(project.poll_approval(&id), 6);
    assert_eq!(ada.run(&["approve", &id]).exit, 5, "ada has voted");

    let shown = eve.run(&["approvals", "show", &id]).stdout;
    assert!(
        shown.contains("1 of 2") && shown.contains("yes from human:ada, just now, signed"),
        "{shown}"
    );

    bob.data(&["approve", &id]);
    assert_eq!(project.poll_approval(&id), 0);
    assert_eq!(project.poll_approval(&id), 5, "each approval is for one action");

    let other = project.request_approval(&[]);
    eve.data(&["reject", &other, "-m", "not on a Friday"]);
    assert_eq!(project.poll_approval(&other), 5);
}
