//! Tests of the timeline.

use agentcoord::monitoring::outcome::{LandingResult, Outcome};
use serde_json::json;

use super::{add_task, landing, refusal, texts};
use crate::chromium::Chromium;
use crate::http::Server;
use crate::recorder::Recorder;
use crate::terminal::Repository;
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen};

/// The code of the left arrow key in WebDriver.
const ARROW_LEFT: &str = "\u{e012}";

fn mark(agent: &str, kind: &str) -> String {
    format!("//*[@class='lane'][*[.='{agent}']]//*[contains(@class, 'mark is-{kind}')]")
}

fn wait_for_tooltip(browser: &Chromium, text: &str) {
    browser.find(&format!("//*[@id='tooltip'][not(@hidden)][contains(., '{text}')]"));
}

#[test]
fn lanes_fill_as_things_happen_and_a_tap_shows_the_details() {
    for (width, height) in SCREENS {
        let repository = Repository::new();
        let terminal = repository.terminal();
        let mut server = Server::start(&terminal, &[]);
        let recorder = Recorder::open(&repository.root());
        let browser = Chromium::open(&mut server, width, height);
        browser.visit(&format!("http://{}/timeline", server.address));
        browser.find("//*[@class='empty']");

        let task = add_task(&terminal, "Rotate the keys", &[]);
        terminal.agent("ann").data(&["tasks", "claim"]);
        browser.find(&format!(
            "{}[contains(@class, 'ongoing')][.='Rotate the keys']",
            mark("ann", "task")
        ));

        let wait = Outcome::WaitedForSlot {
            command: "make".to_owned(),
            millis: 20_000,
        };
        recorder.record("cy", wait);
        for _ in 0..3 {
            recorder.record("bob", refusal("src/keys.rs", "ann"));
        }
        for (agent, result) in [
            (
                "ann",
                LandingResult::Landed {
                    commit: "1a2b3c4d5e".to_owned(),
                },
            ),
            (
                "bob",
                LandingResult::Conflict {
                    paths: vec!["a.rs".to_owned()],
                },
            ),
            (
                "cy",
                LandingResult::CheckFailed {
                    reason: "exit code 2".to_owned(),
                },
            ),
        ] {
            recorder.record(agent, landing(agent, None, result));
        }
        terminal.agent("ann").data(&["tasks", "done", &task]);

        browser.find("//li[.='1 Task done']");
        assert_eq!(texts(&browser, ".totals b"), json!(["1", "0", "1", "1", "1", "1"]));
        assert_nothing_is_wider_than_the_screen(&browser);

        for (agent, kind, details) in [
            ("ann", "landed", "Landed as 1a2b3c4"),
            ("bob", "refused", "Refused 3 times, blocked by ann"),
            ("bob", "conflict", "Conflict in a.rs"),
            ("cy", "failed-check", "Check failed: exit code 2"),
            ("cy", "wait", "Waiting for a build slot"),
        ] {
            browser.click(&mark(agent, kind));
            wait_for_tooltip(&browser, details);

            let fits = "const box = document.getElementById('tooltip').getBoundingClientRect(); \
                        return box.left >= 0 && box.right <= innerWidth && box.bottom <= innerHeight";
            assert_eq!(browser.script(fits), true, "{details}");
        }

        let symbols = "return ['landed', 'refused', 'conflict', 'failed-check']\
                       .map(kind => getComputedStyle(document.querySelector('.mark.is-' + kind), '::after').content[1])";
        assert_eq!(browser.script(symbols), json!(["✓", "−", "!", "✕"]));
    }
}

#[test]
fn range_search_and_focus_survive_updates() {
    let repository = Repository::new();
    let recorder = Recorder::open(&repository.root());
    let build = |command: &str, millis| Outcome::Built {
        command: command.to_owned(),
        millis,
    };
    recorder.record("ann", build("make all", 150_000));
    recorder.record("ann", refusal("a.rs", "bob"));
    recorder.record("bob", build("make docs", 1_000));

    let mut server = Server::start(&repository.terminal(), &[]);
    let browser = Chromium::open(&mut server, 1280, 800);
    browser.click("//nav/a[.='Timeline']");
    browser.click("//*[@class='ranges']/a[.='1h']");
    browser.find("//*[@class='ranges']/a[.='1h'][@aria-current]");

    let percent_of_row = "const mark = document.querySelector('.mark.is-build'); \
                          return Math.round(mark.offsetWidth * 100 / mark.parentElement.offsetWidth)";
    assert_eq!(browser.script(percent_of_row), 4);

    browser.write("//*[@id='find']", "ann");
    browser.wait_until("location.search.endsWith('ann') && document.querySelectorAll('.lane').length === 1");
    assert_eq!(texts(&browser, ".ranges [aria-current]"), json!(["1h"]));

    browser.write(&mark("ann", "refused"), ARROW_LEFT);
    wait_for_tooltip(&browser, "make all");

    recorder.record(
        "ann",
        landing("topic", None, LandingResult::Conflict { paths: Vec::new() }),
    );
    browser.find(&mark("ann", "conflict"));
    assert_eq!(texts(&browser, ":focus"), json!(["make all"]));
    assert_eq!(browser.script(percent_of_row), 4);
    wait_for_tooltip(&browser, "make all");
}

#[test]
fn service_has_two_counters_and_only_its_last_attempt_is_a_failure() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for (worker, attempts) in [("ann", "2"), ("bob", "1")] {
        let id = terminal.run(&["-o", "id", "tasks", "add", "Send", "--max-attempts", attempts]);
        let id = id.stdout.trim();
        terminal.agent(worker).data(&["tasks", "claim", id]);
        terminal.agent(worker).data(&["tasks", "fail", id, "-m", "timed out"]);
    }
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 1280, 800);
    browser.click("//nav/a[.='Timeline']");

    browser.click(&mark("ann", "retried-attempt"));
    wait_for_tooltip(&browser, "queued for a retry (timed out)");
    assert_eq!(texts(&browser, ".totals li"), json!(["0 Tasks done", "1 Task failed"]));
    assert_eq!(texts(&browser, ".lane:has(.is-failed) .who"), json!(["bob"]));
}
