//! Where settings come from, and what happens when they're invalid.

use crate::support::terminal::{Repository, Transcript, configure};

#[test]
fn invalid_values_are_errors_that_name_the_file() {
    let repository = Repository::new();
    let mut transcript = Transcript::new(&repository);

    let bad_backend = ["backend = 'filse'", "backend = 3", "backend ="];
    let bad_retention = [
        "retention = 'a week'",
        "retention = 7",
        "retained = -1",
        "retained = '1e6'",
        "retained = 0.5",
    ];

    for text in bad_backend.into_iter().chain(bad_retention) {
        configure(&repository.root(), text);
        transcript.run("", &repository.bare(), &["status"]);
    }

    transcript.run("", &repository.bare(), &["version"]);

    transcript.check("configuration_errors");
}

#[test]
fn personal_setting_in_a_repository_is_refused_with_advice() {
    let repository = Repository::new();

    for (text, advice) in [
        ("signing_key = 'k'", "_SIGNING_KEY, or move it"),
        ("machine.build = 2", "cannot set it; move it"),
    ] {
        configure(&repository.root(), text);
        let output = repository.bare().run(&["status"]);
        assert!(output.exit == 2 && output.stderr.contains(advice), "{}", output.stderr);
    }
}

#[test]
fn settings_in_the_wrong_file_get_a_warning_until_the_right_one_exists() {
    let repository = Repository::new();
    std::fs::write(repository.root().join("agentcoord.toml"), "stuck_after = '1m'\n").unwrap();
    let warning = "warning: agentcoord.toml is ignored; put settings in .agentcoord/config.toml\n";
    assert!(repository.bare().run(&["tasks"]).stderr.contains(warning));

    configure(&repository.root(), "");
    assert!(!repository.bare().run(&["tasks"]).stderr.contains(warning));
}

#[test]
fn unknown_keys_are_ignored_with_a_warning_that_names_them() {
    let repository = Repository::new();
    let config_home = repository.neighbour("own");
    std::fs::create_dir(config_home.join("agentcoord")).unwrap();
    std::fs::write(config_home.join("agentcoord/config.toml"), "colour = 'never'\n").unwrap();
    let terminal = repository
        .bare()
        .variable("XDG_CONFIG_HOME", config_home.to_str().unwrap())
        .variable("COLUMNS", "400");
    configure(
        &repository.root(),
        "namspace = 'x'\nquiet_hours = true\n[hooks]\nmood = 'calm'\n",
    );

    let mut transcript = Transcript::new(&repository);
    transcript.run("", &terminal, &["tasks"]);
    transcript.run("", &terminal, &["--quiet", "config"]);
    transcript.run("", &terminal, &["version"]);

    let config_home = config_home.to_str().unwrap().replace('.', r"\.");
    insta::with_settings!({ filters => [("  +", "  "), (config_home.as_str(), "[own]")] }, {
        transcript.check("configuration_unknown_keys");
    });

    let doctor = terminal.run(&["--quiet", "doctor"]);
    assert!(doctor.stdout.contains("did you mean `namespace`?"), "{}", doctor.stdout);
}

#[test]
fn unknown_key_warning_keeps_json_output_valid() {
    let repository = Repository::new();
    configure(&repository.root(), "namspace = 'x'\n");
    let terminal = repository.bare().flag("--json");
    let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();

    let output = terminal.run(&["tasks"]);
    let response = json(&output.stdout);
    assert_eq!(
        (output.exit, output.stderr.as_str(), &response["data"]["items"]),
        (0, "", &serde_json::json!([]))
    );
    assert!(
        response["meta"]["warnings"][0]
            .as_str()
            .unwrap()
            .contains("did you mean `namespace`?"),
        "{response}"
    );

    let output = terminal.run(&["tasks", "show", "ffff"]);
    assert_eq!(
        (output.exit, &json(&output.stderr)["error"]["code"]),
        (3, &serde_json::json!("NOT_FOUND"))
    );
}

#[test]
fn bad_redis_url_is_refused_even_while_sqlite_is_active() {
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", "redis://127.0.0.1:1");

    assert_eq!(terminal.data(&["store"])["engine"], "sqlite");
    let output = terminal.run(&["--redis-url", "127.0.0.1:6391", "status"]);
    assert!(
        output.exit == 2 && output.stderr.contains("redis://"),
        "{}",
        output.stderr
    );
}

#[test]
fn first_command_outside_a_repository_reports_its_workspace() {
    let repository = Repository::new();
    let directory = repository.root().parent().unwrap().join("plain");
    std::fs::create_dir(&directory).unwrap();
    let terminal = repository.terminal().directory(&directory);

    let output = terminal.run(&["tasks", "add", "x"]);
    assert!(
        output
            .stderr
            .contains(&format!("{} isn't in a git repository", directory.display())),
        "{}",
        output.stderr
    );
    assert_eq!(terminal.run(&["tasks"]).stderr, "");
}

#[test]
fn fake_repository_in_a_parent_directory_is_ignored() {
    let repository = Repository::new();
    let shared = repository.root().with_file_name("tmp");
    std::fs::create_dir_all(shared.join(".git/agentcoord")).unwrap();
    std::fs::create_dir(shared.join("mine")).unwrap();
    configure(&shared, "redis_url = 'redis://10.66.6.6'\n");

    let terminal = repository.terminal().directory(shared.join("mine"));
    terminal.data(&["tasks", "add", "secret"]);
    assert_eq!(std::fs::read_dir(shared.join(".git/agentcoord")).unwrap().count(), 0);

    let settings = terminal.run(&["config", "show"]).stdout;
    assert!(
        !settings.contains("10.66.6.6"),
        "configuration above a directory without a repository: {settings}"
    );

    std::fs::remove_dir_all(shared.join(".git")).unwrap();
    std::fs::write(shared.join(".git"), "gitdir: nowhere\n").unwrap();
    terminal.run(&["tasks"]).assert_exit(5, "a person must approve");
    std::fs::remove_dir_all(shared.join(".agentcoord")).unwrap();
    terminal.run(&["tasks"]).assert_exit(5, "this directory has used");
}
