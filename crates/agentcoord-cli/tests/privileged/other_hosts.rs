//! Agents that register under another host name.

use serde_json::Value;

use crate::terminal::Repository;

#[test]
fn branch_of_an_agent_on_another_machine_is_unknown() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("near").data(&["agents", "register"]);
    let script = r#"hostname elsewhere && exec "$0" agents register"#;
    let mut far = terminal.agent("remote").program("unshare");
    far.args([
        "--uts",
        "--map-root-user",
        "sh",
        "-c",
        script,
        env!("CARGO_BIN_EXE_agentcoord"),
    ]);
    assert!(
        far.status().unwrap().success(),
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
