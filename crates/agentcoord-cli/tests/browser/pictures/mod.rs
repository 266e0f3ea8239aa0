//! The README's pictures, taken of the real program. `cargo xtask pictures` stores them in `docs/images/`.
//!
//! They're made in every run of the browser tests, so that the script behind them can't go stale.

mod help_desk;
mod recording;

use std::path::PathBuf;

use rustix::process::Signal;
use serde_json::json;

use self::recording::Recording;
use crate::charts::texts;
use crate::chromium::Chromium;
use crate::http::Server;
use crate::project::Project;
use crate::terminal::Repository;

/// Every version of a picture stays in the repository's history.
const MAX_PICTURE_BYTES: usize = 300_000;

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

#[tokio::test(flavor = "multi_thread")]
async fn dashboard() {
    let repository = Repository::new();
    let root = repository.root().with_file_name("help-desk");
    std::fs::rename(repository.root(), &root).unwrap();
    let mut server = Server::start(&repository.terminal().directory(&root), &[]);
    let _workers = help_desk::start(&root).await;

    let browser = Chromium::open_scaled(&mut server, 1040, 748, 2);
    browser.find("//h1[.='1 incident and 1 request need you']");
    browser.find("//li[contains(., 'step send failed') and not(contains(., 'in send'))]");
    browser.find("//li[contains(., 'Refund $240')]");
    browser.find("//figcaption[contains(., '184 done')]");
    browser.find("//tr[td[1]='email']/td[@data-label='dead'][.='3']");
    browser.find("//tr[td[1]='reply']/td[@data-label='active'][.='8']");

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
