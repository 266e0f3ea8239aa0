//! What a call is about to destroy is copied, or the call is refused.

use serde_json::{Value, json};

use crate::support::conversation::{refused, told};
use crate::support::scene::{Scene, last_word, shown};

const LARGE: &str = "head -c 9000000 /dev/zero";
const COMMIT: &str = "git -c user.name=Ada -c user.email=ada@example.com commit -qm Idea";

fn create_scene() -> Scene {
    let scene = Scene::new();
    scene.sh("printf '%s\\n' .env .claude .vscode node_modules build '*.log' '*.local' > .gitignore");
    scene.sh("echo KEY= > .env.example; git add .gitignore .env.example; git commit -qm Ignore");
    scene
}

#[test]
fn ignored_file_comes_back_from_the_printed_command() {
    let scene = create_scene();
    let agent = scene.claude("one");
    let patch = json!({"command": "*** Begin Patch\n*** Delete File: .env\n*** End Patch"});

    for way in [
        "cp .env.example .env",
        "echo PORT=1 > .env",
        "rm .env",
        "find . -name '.en[v]' -delete",
        "find . -type f -name .env -exec rm {} +",
        "git clean -fdx -e .claude",
        "git clean -fX",
        "apply_patch",
        "Write",
    ] {
        scene.sh("echo KEY=first-secret > .env");
        let response = match way {
            "Write" => agent.overwrite(".env", "KEY=second-secret\n").unwrap(),
            "apply_patch" => {
                agent.tool("PreToolUse", way, patch.clone());
                scene.sh("rm .env");
                agent.tool("PostToolUse", way, patch.clone())
            }
            _ => agent.run(way),
        };
        assert!(!scene.has_copy_of("second-secret"), "{way}");
        assert!(shown(&response).contains(".env was erased"), "{way}: {response}");

        scene.terminal.data(&["restore", last_word(shown(&response))]);
        assert_eq!(scene.read(".env"), "KEY=first-secret\n", "{way}");
    }
}

#[test]
fn copy_of_an_ignored_file_is_only_shown_to_people() {
    let scene = create_scene();
    scene.sh("echo KEY=first-secret > .env");
    let agent = scene.claude("one");
    agent.run("cp .env.example .env");
    let id = scene.find_loss();
    let shell = scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "one");
    assert!(
        scene
            .terminal
            .run(&["restore", &id, "--diff"])
            .stdout
            .contains("first-secret")
    );

    // A conflict mustn't put the secret in a file that git doesn't ignore.
    scene.sh("echo KEY=second-secret > .env");
    assert!(scene.terminal.run(&["restore", &id]).text().contains("--overwrite"));
    assert!(!scene.path(".env.restored").exists());
    scene.terminal.data(&["restore", &id, "--overwrite"]);
    agent.run("uniq a.rs");

    scene.sh("echo KEY=third-secret > .env");
    for version in scene.terminal.data(&["restore", "--history", ".env"])["items"]
        .as_array()
        .unwrap()
    {
        let diff = shell
            .run(&["restore", version["id"].as_str().unwrap(), "--diff", "--overwrite"])
            .text();
        assert!(diff.contains(".env") && !diff.contains("secret"), "{diff}");
    }
}

#[test]
fn ignored_directory_is_listed_without_an_alarm() {
    let scene = create_scene();
    scene.sh("mkdir .vscode; echo mine > .vscode/settings.json");

    assert_eq!(scene.claude("one").run("rm -rf .vscode"), Value::Null);
    scene.restore_latest();
    assert_eq!(scene.read(".vscode/settings.json"), "mine\n");
}

#[test]
fn call_that_would_erase_what_cannot_be_copied_is_refused() {
    let scene = create_scene();
    scene.sh(&format!("mkdir data; {LARGE} > data/labels.csv; {LARGE} >> a.rs"));
    scene.sh(&format!(
        "git init -q spike; cd spike; echo idea > idea.py; git add .; {COMMIT}; git tag v1"
    ));
    scene.sh("git clone -q . fork.local; echo mine >> fork.local/a.rs");
    scene.sh(&format!(
        "git clone -q . vendor/fork; echo mine >> vendor/fork/a.rs; {LARGE} > db.local"
    ));
    let agent = scene.claude("one");
    assert_eq!(agent.run("mv data/labels.csv data/moved.csv"), Value::Null);

    for (command, victim) in [
        ("git clean -fd", "data/moved.csv"),
        ("rm -r data", "data/moved.csv"),
        ("cp b.rs data/moved.csv", "data/moved.csv"),
        ("git reset --hard", "a.rs"),
        ("rm -rf spike", "spike"),
        ("rm -rf spike/.git", "spike"),
        ("git clean -ffd spike", "spike"),
        ("rm -rf fork.local", "fork.local"),
        ("rm -rf vendor", "vendor/fork"),
        ("rm -f db.local", "db.local"),
    ] {
        assert!(
            refused(&agent.shell("PreToolUse", command)).contains(victim),
            "{command}"
        );
    }
    assert_eq!(agent.overwrite("data/moved.csv", "new\n"), None);
}

#[test]
fn harmless_removals_are_neither_refused_nor_reported() {
    let scene = create_scene();
    scene.sh(&format!(
        "mkdir -p node_modules/a build dist; echo dependency > node_modules/a/a.js; {LARGE} > dist/app"
    ));
    scene.sh(&format!(
        "{LARGE} > node_modules/a/b.bin; echo output > build/a.js; echo started > debug.log"
    ));
    scene.sh(&format!(
        "echo KEY=1 > .env; git clone -q . pushed; {LARGE} > big.bin; git add big.bin; {COMMIT}"
    ));
    scene.sh(&format!("{LARGE} | tee app.local > huge.log; chmod +x app.local"));
    let agent = scene.claude("one");

    for command in [
        "find . -name '*.orig' -delete",
        "rm app.local huge.log",
        "rm -rf node_modules",
        "rm -rf build dist debug.log",
        "rm -rf pushed",
        "[ -f .env ] || cp .env.example .env",
        &format!("{LARGE} > own.bin; echo first > notes.local"),
        "uniq a.rs",
        "rm own.bin; echo second > notes.local",
        "echo more >> big.bin",
        "git checkout -q big.bin",
        &format!("git init -q trial && cd trial && echo a > a && git add a && {COMMIT}"),
        "rm -rf trial",
    ] {
        assert_eq!(agent.shell("PreToolUse", command), Value::Null, "{command}");
        scene.sh(command);
        assert_eq!(agent.shell("PostToolUse", command), Value::Null, "{command}");
    }
    agent.overwrite("scratch.local", "first\n").unwrap();
    assert_eq!(told(&agent.run("rm scratch.local")), "");
    assert!(agent.overwrite("big.bin", "committed, so it's safe\n").is_some());

    assert_eq!(scene.list_losses(), [] as [Value; 0]);
    assert!(!scene.has_copy_of("dependency"));
}
