//! Where settings come from, and which of them need approval.

use crate::support::terminal::{Repository, Transcript, configure};
use crate::support::trust::{approve_settings, not_trusted};

#[test]
fn flag_beats_environment_beats_project_beats_default() {
    let repository = Repository::new();
    configure(
        &repository.root(),
        "backend = 'sqlite'\nnamespace = 'from-file'\nretained = 500\nretention = '12h'\nstate_dir = 'state'\n",
    );
    assert_eq!(repository.bare().typing("y", &["trust"]).exit, 0);

    let mut transcript = Transcript::new(&repository);
    let wide = repository.bare().variable("COLUMNS", "400");
    let in_subdirectory = wide.directory("src").variable("REDIS_URL", "redis://u:s3cret@there:1");
    transcript.run("", &in_subdirectory, &["config"]);

    let with_variables = in_subdirectory
        .clone()
        .variable("AGENTCOORD_NAMESPACE", "from-environment")
        .variable("AGENTCOORD_RETENTION", "30d");
    transcript.run("", &with_variables, &["config"]);
    transcript.run("", &with_variables, &["--namespace", "from-flag", "config"]);

    assert_eq!(in_subdirectory.data(&["locks"])["items"], serde_json::json!([]));
    assert!(
        repository.root().join("state").is_dir(),
        "a path in the file is relative to the project"
    );

    // The widths of the columns depend on the length of the repository's path.
    insta::with_settings!({ filters => [("  +", "  ")] }, { transcript.check("configuration") });
}

#[test]
fn changing_a_setting_or_a_file_it_refers_to_revokes_trust() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    let settings = "approvers = '.agentcoord/approvers'\nnamespace = 'shop'\n";
    configure(&root, settings);
    repository.write(".agentcoord/approvers", "# ada\n");

    assert_eq!(terminal.typing("n", &["trust"]).exit, 5);
    not_trusted(&terminal.run(&["tasks"]));

    let text = approve_settings(&terminal);
    for part in ["# ada", "namespace = shop", "[y/N]"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    terminal.data(&["tasks", "add", "Sell"]);
    assert!(root.join(".git/agentcoord/namespaces/shop").is_dir());

    repository.write(".agentcoord/approvers", "# ada and mallory\n");
    not_trusted(&terminal.run(&["tasks"]));
    approve_settings(&terminal);
    terminal.data(&["tasks"]);

    configure(&root, &settings.replace("shop", "shop2"));
    not_trusted(&terminal.run(&["tasks"]));
}
