//! Tests of the timeline, the merge queue and the task graph.

mod graph;
mod merge_queue;
mod timeline;

use agentcoord::monitoring::outcome::{Landing, LandingResult, Outcome, Refusal};
use serde_json::{Value, json};

use crate::chromium::Chromium;
use crate::http::Server;
use crate::recorder::Recorder;
use crate::terminal::{Repository, Terminal};
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen};

/// Adds a task that waits for the tasks in `after`, and returns its ID.
fn add_task(terminal: &Terminal, title: &str, after: &[&str]) -> String {
    let mut words = vec!["-o", "id", "tasks", "add", title];
    words.extend(after.iter().flat_map(|id| ["--depends-on", id]));

    let said = terminal.run(&words);
    assert_eq!(said.exit, 0, "{}", said.stderr);
    said.stdout.trim().to_owned()
}

fn landing(branch: &str, task: Option<&str>, result: LandingResult) -> Outcome {
    let landing = Landing {
        branch: branch.to_owned(),
        target: "main".to_owned(),
        task: task.map(str::to_owned),
    };
    Outcome::LandingFinished {
        landing,
        result,
        millis: 5_000,
        evidence: agentcoord::monitoring::outcome::Evidence::default(),
    }
}

fn refusal(path: &str, holder: &str) -> Outcome {
    Outcome::Refused(Refusal {
        paths: vec![path.to_owned()],
        holder: holder.to_owned(),
        lock: Some(agentcoord::core::ids::Token(1)),
        command: None,
    })
}

/// Returns the text of each element that matches a CSS selector.
pub(crate) fn texts(browser: &Chromium, selector: &str) -> Value {
    browser.script(&format!(
        "return [...document.querySelectorAll('{selector}')].map(element => element.textContent)"
    ))
}

#[test]
fn empty_workspace_says_what_will_appear() {
    let repository = Repository::new();
    let mut server = Server::start(&repository.terminal(), &[]);
    let browser = Chromium::open(&mut server, 390, 844);

    for (view, headline) in [
        ("Timeline", "No activity in the last hour"),
        ("Task graph", "No tasks yet"),
        ("Merge queue", "The queue is empty"),
    ] {
        browser.click(&format!("(//nav|//footer)/a[.='{view}']"));
        browser.find(&format!("//h1[.='{view}']"));

        assert_eq!(texts(&browser, ".empty strong, .trouble, .note"), json!([headline]));
        assert_nothing_is_wider_than_the_screen(&browser);
    }
}

#[test]
fn hostile_text_is_only_text() {
    let name = "<img src=x onerror=window.ran=1>";
    let evil = format!(
        "\u{202e}\"'><script>window.ran=1</script>{name}<b id=page>{}",
        "W".repeat(100)
    );
    let repository = Repository::new();
    let terminal = repository.terminal();

    let first = add_task(&terminal, &evil, &[]);
    add_task(&terminal, &evil, &[&first]);
    terminal.agent(name).data(&["tasks", "claim"]);

    let recorder = Recorder::open(&repository.root());
    let text = format!("\n\u{1b}[2J{evil}");
    let conflict = LandingResult::Conflict {
        paths: vec![text.clone()],
    };
    let build = Outcome::Built {
        command: text.clone(),
        millis: 9_000,
    };
    recorder.record(name, landing(&text, Some(&first), conflict));
    recorder.record(
        &text,
        landing(&evil, Some(&text), LandingResult::Landed { commit: text.clone() }),
    );
    recorder.record(&text, refusal(&text, &text));
    recorder.record(name, build);

    let mut server = Server::start(&terminal, &[]);
    for (width, height) in SCREENS {
        let browser = Chromium::open(&mut server, width, height);

        for path in [
            "timeline",
            "merge-queue",
            "graph",
            "graph?task=<script>window.ran=1</script>",
        ] {
            browser.visit(&format!("http://{}/{path}", server.address));
            browser.find("//main[contains(., '<script>window.ran=1')]");

            // Focusing a mark copies its text into the tooltip.
            let damage = r"
                const shown = [...document.querySelectorAll('.mark')].map(mark => (mark.focus(), document.body.innerHTML));
                return [window.ran, document.querySelectorAll('img, b[id], body script, .trouble').length,
                        /[\u202e\u001b]/.test(shown.join() + document.body.innerHTML)]";
            assert_eq!(browser.script(damage), json!([null, 0, false]), "{path}");
            assert_nothing_is_wider_than_the_screen(&browser);
        }
    }
}
