//! The sources of settings.

use crate::terminal::{Repository, Transcript, configure};

#[test]
fn flag_beats_environment_beats_project_beats_default() {
    let repository = Repository::new();
    configure(
        &repository.root(),
        "backend = 'files'\nnamespace = 'from-file'\nretained = 500\nretention = '12h'\nstate_dir = 'state'\n",
    );
    assert_eq!(repository.bare().typing("y", &["trust"]).exit, 0);
    let mut transcript = Transcript::new(&repository);
    let wide = repository.bare().variable("COLUMNS", "400");
    let below = wide.directory("src").variable("REDIS_URL", "redis://u:s3cret@there:1");
    transcript.run("", &below, &["config"]);
    let variable = below
        .clone()
        .variable("AGENTCOORD_NAMESPACE", "from-environment")
        .variable("AGENTCOORD_RETENTION", "30d");
    transcript.run("", &variable, &["config"]);
    transcript.run("", &variable, &["--namespace", "from-flag", "config"]);
    assert_eq!(below.data(&["locks"])["items"], serde_json::json!([]));
    assert!(
        repository.root().join("state").is_dir(),
        "a path in the file is relative to the project"
    );
    // The widths of the columns depend on the length of the repository's path.
    insta::with_settings!({ filters => [("  +", "  ")] }, { transcript.check("configuration") });
}

#[test]
fn invalid_values_are_errors_that_name_the_file() {
    let repository = Repository::new();
    let mut transcript = Transcript::new(&repository);
    let bad = ["backend = 'filse'", "backend = 3", "backend ="];
    let bad_retention = [
        "retention = 'a week'",
        "retention = 7",
        "retained = -1",
        "retained = '1e6'",
        "retained = 0.5",
    ];
    for text in bad.into_iter().chain(bad_retention) {
        configure(&repository.root(), text);
        transcript.run("", &repository.bare(), &["status"]);
    }
    transcript.run("", &repository.bare(), &["version"]);
    transcript.check("configuration_errors");
}

#[test]
fn personal_setting_in_a_repository_is_refused_with_its_variable_if_it_has_one() {
    let repository = Repository::new();
    for (text, advice) in [
        ("signing_key = 'k'", "_SIGNING_KEY, or move it"),
        ("machine.build = 2", "cannot set it; move it"),
    ] {
        configure(&repository.root(), text);
        let said = repository.bare().run(&["status"]);
        assert!(said.exit == 2 && said.stderr.contains(advice), "{}", said.stderr);
    }
}

#[test]
fn unknown_keys_are_ignored_with_a_warning_that_names_them() {
    let repository = Repository::new();
    let own = repository.neighbour("own");
    std::fs::create_dir(own.join("agentcoord")).unwrap();
    std::fs::write(own.join("agentcoord/config.toml"), "colour = 'never'\n").unwrap();
    let terminal = repository
        .bare()
        .variable("XDG_CONFIG_HOME", own.to_str().unwrap())
        .variable("COLUMNS", "400");
    configure(
        &repository.root(),
        "namspace = 'x'\nquiet_hours = true\n[hooks]\nmood = 'calm'\n",
    );
    let mut transcript = Transcript::new(&repository);
    transcript.run("", &terminal, &["tasks"]);
    transcript.run("", &terminal, &["--quiet", "config"]);
    transcript.run("", &terminal, &["version"]);
    let own = own.to_str().unwrap().replace('.', r"\.");
    insta::with_settings!({ filters => [("  +", "  "), (own.as_str(), "[own]")] }, { transcript.check("configuration_unknown_keys") });
    let doctor = terminal.run(&["--quiet", "doctor"]);
    assert!(doctor.stdout.contains("did you mean `namespace`?"), "{}", doctor.stdout);
}

#[test]
fn unknown_key_leaves_json_as_it_is() {
    let repository = Repository::new();
    configure(&repository.root(), "namspace = 'x'\n");
    let terminal = repository.bare().flag("--json");
    let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
    let said = terminal.run(&["tasks"]);
    let answer = json(&said.stdout);
    assert_eq!(
        (said.exit, said.stderr.as_str(), &answer["data"]["items"]),
        (0, "", &serde_json::json!([]))
    );
    assert!(
        answer["meta"]["warnings"][0]
            .as_str()
            .unwrap()
            .contains("did you mean `namespace`?"),
        "{answer}"
    );
    let said = terminal.run(&["tasks", "show", "ffff"]);
    assert_eq!(
        (said.exit, &json(&said.stderr)["error"]["code"]),
        (3, &serde_json::json!("NOT_FOUND"))
    );
}

#[test]
fn bad_redis_url_is_refused_also_where_files_serve() {
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", "redis://127.0.0.1:1");
    assert_eq!(terminal.data(&["store"])["engine"], "files");
    let said = terminal.run(&["--redis-url", "127.0.0.1:6391", "status"]);
    assert!(said.exit == 2 && said.stderr.contains("redis://"), "{}", said.stderr);
}

#[test]
fn first_command_outside_of_a_repository_names_its_workspace() {
    let repository = Repository::new();
    let place = repository.root().parent().unwrap().join("plain");
    std::fs::create_dir(&place).unwrap();
    let terminal = repository.terminal().directory(&place);
    let said = terminal.run(&["tasks", "add", "x"]);
    assert!(
        said.stderr
            .contains(&format!("{} isn't in a git repository", place.display())),
        "{}",
        said.stderr
    );
    assert_eq!(terminal.run(&["tasks"]).stderr, "");
}

#[test]
fn fake_repository_in_a_parent_directory_is_ignored() {
    let place = Repository::new();
    let shared = place.root().with_file_name("tmp");
    std::fs::create_dir_all(shared.join(".git/agentcoord")).unwrap();
    std::fs::create_dir(shared.join("mine")).unwrap();
    configure(&shared, "redis_url = 'redis://10.66.6.6'\n");
    let terminal = place.terminal().directory(shared.join("mine"));
    terminal.data(&["tasks", "add", "secret"]);
    assert_eq!(std::fs::read_dir(shared.join(".git/agentcoord")).unwrap().count(), 0);
    let settings = terminal.run(&["config", "show", "--origin"]).stdout;
    assert!(
        !settings.contains("10.66.6.6"),
        "configuration above a directory without a repository: {settings}"
    );
    std::fs::remove_dir_all(shared.join(".git")).unwrap();
    std::fs::write(shared.join(".git"), "gitdir: nowhere\n").unwrap();
    assert_eq!(terminal.data(&["tasks"])["items"][0]["title"], "secret");
}
