//! Agents that register under another host name.

use serde_json::Value;

use crate::terminal::Repository;

#[test]
fn branch_is_unknown_for_an_agent_on_another_machine() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("near").data(&["agents", "register"]);

    let script = r#"hostname elsewhere && exec "$0" agents register"#;
    let mut remote = terminal.agent("remote").program("unshare");
    remote.args([
        "--uts",
        "--map-root-user",
        "sh",
        "-c",
        script,
        env!("CARGO_BIN_EXE_agentcoord"),
    ]);
    assert!(
        remote.status().unwrap().success(),
        "this test needs user namespaces, or root"
    );

    let agents = terminal.data(&["agents"])["items"].take();
    let branches = agents
        .as_array()
        .unwrap()
        .iter()
        .map(|agent| (&agent["name"], &agent["branch"]));
    assert_eq!(
        branches.collect::<Vec<_>>(),
        [(&"near".into(), &"main".into()), (&"remote".into(), &Value::Null)]
    );
}
