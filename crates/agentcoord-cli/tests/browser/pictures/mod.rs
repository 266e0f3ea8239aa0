//! The README's pictures, taken of the real program. `cargo xtask pictures` stores them in `docs/images/`.
//!
//! They're made in every run of the browser tests, so that the script behind them can't go stale.

mod recording;

use std::path::PathBuf;

use rustix::process::Signal;
use serde_json::json;

use self::recording::Recording;
use crate::charts::texts;
use crate::chromium::Chromium;
use crate::http::Server;
use crate::project::Project;
use crate::terminal::{Repository, Terminal};

/// Every version of a picture stays in the repository's history.
const MAX_PICTURE_BYTES: usize = 300_000;

const MIGRATION: &str = "@@ -4 +4 @@\n-  api_key TEXT\n+  api_key_hash TEXT NOT NULL\n";

/// Commits a plan, a check, and an agent whose first attempt at one task fails that check.
const TEAM_PROJECT: &str = r#"
put PLAN.md '- [ ] T1 Hash the API keys' '- [ ] T2 Add rate limiting' \
    '- [ ] T3 Document the API (depends on T1 and T2)'
put test.sh '! grep -qs broken ./*.txt'
put agent.sh 'file=$AGENTCOORD_TASK_ID.txt' 'result=working' \
    'case "$AGENTCOORD_TASK" in *"Add rate limiting"*) [ -e "$file" ] || result=broken ;; esac' \
    'echo "$result" > "$file"'
save plan
"#;

/// Returns the directory that `AGENTCOORD_PICTURES` names. Without it, the pictures are thrown away.
fn output_directory() -> Option<PathBuf> {
    std::env::var_os("AGENTCOORD_PICTURES").map(PathBuf::from)
}

fn save(name: &str, picture: &[u8]) {
    assert!(picture.len() < MAX_PICTURE_BYTES, "{name} has {} bytes", picture.len());

    if let Some(directory) = output_directory() {
        std::fs::write(directory.join(name), picture).unwrap();
    }
}

/// Creates a project with a few files and tasks, and returns a terminal in it.
fn create_project(repository: &Repository, tasks: &[&str]) -> Terminal {
    let root = repository.root().with_file_name("shop");
    std::fs::rename(repository.root(), &root).unwrap();
    for file in ["src/api.py", "src/auth.py", "src/cart.py", "schema.sql"] {
        std::fs::write(root.join(file), "").unwrap();
    }

    let terminal = repository.terminal().directory(root).variable("LOGNAME", "ada");
    for title in tasks {
        terminal.data(&["tasks", "add", title]);
    }
    terminal
}

#[test]
fn dashboard() {
    let repository = Repository::new();
    let work = [
        ("amber", "Hash the API keys", "schema.sql"),
        ("heron", "Add rate limiting to the API", "src/api.py"),
        ("finch", "Fix the rounding of cart totals", "src/cart.py"),
    ];
    let terminal = create_project(
        &repository,
        &[work[0].1, work[1].1, work[2].1, "Paginate the order history"],
    );

    for (name, title, file) in work {
        terminal.agent(name).data(&["tasks", "claim"]);
        terminal.agent(name).data(&["locks", "acquire", file, "-m", title]);
    }
    terminal.agent("wren").data(&["tasks", "claim"]);
    let _waiting = terminal
        .agent("wren")
        .start(&["locks", "acquire", "src/api.py", "--wait", "10m"]);
    terminal.until(&["status"], |status| status["locks"]["waiting"] == 1);
    terminal.agent("finch").data(&[
        "board",
        "post",
        "Round each line, or only the total?",
        "The tests allow either.",
        "--to",
        "@human",
    ]);
    std::fs::write(terminal.cwd().join("diff"), MIGRATION).unwrap();
    let request = [
        "approvals",
        "request",
        "migration",
        "Replace API keys with hashes",
        "--diff",
        "@diff",
    ];
    assert_eq!(terminal.agent("amber").run(&request).exit, 6);

    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open_scaled(&mut server, 1040, 720, 2);
    browser.click("//li/a[contains(., 'Replace API keys')]");
    browser.find("//li//pre[contains(., 'api_key_hash')]");
    browser.find("//tr[contains(., 'wren') and contains(., 'src/api.py')]");
    browser.script("document.activeElement.blur()");

    save("dashboard.png", &browser.screenshot());
}

#[test]
fn timeline() {
    let repository = Repository::new();
    let mut demo = vec!["demo", "--serve", "--address", "127.0.0.1:0"];
    // The bars are only wide enough to read at the demo's normal pace, which takes two minutes.
    if output_directory().is_none() {
        demo.push("--fast");
    }

    let mut server = Server::run(&repository.bare(), &demo);
    server.read_all_up_to("is waiting for you");
    let browser = Chromium::open_scaled(&mut server, 1200, 704, 2);
    browser.visit(&format!("http://{}/timeline", server.address));

    for total in ["13 Tasks done", "3 Landings", "1 Conflict", "1 Failed check"] {
        browser.find(&format!("//li[.='{total}']"));
    }
    assert_eq!(
        texts(&browser, ".lane .who"),
        json!(["agent-1", "agent-2", "agent-3", "releaser"])
    );

    save("timeline.png", &browser.screenshot());
    assert_eq!(server.stop(Signal::INT), 0);
}

#[test]
fn terminal() {
    let project = Project::new(TEAM_PROJECT).with_check("sh test.sh");
    let mut recording = Recording::new(project.person("repo"));

    recording.run("cat PLAN.md");
    recording.run("agentcoord team PLAN.md --yes -j 2 -- sh agent.sh");
    recording.run("agentcoord land team/plan");

    let svg = recording.to_svg();
    assert!(svg.contains("the check failed") && svg.contains("3 done"), "{svg}");
    save("terminal.svg", svg.as_bytes());
}
