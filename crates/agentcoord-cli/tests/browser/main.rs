//! Tests of the web page in a real browser. `cargo xtask browser` runs them; `cargo test` does not, because they need
//! Chromium.
#![allow(clippy::unwrap_used)]

mod actions;
mod charts;
mod chromium;
#[path = "../support/desk.rs"]
#[allow(dead_code)]
mod desk;
mod finding;
#[path = "../support/http.rs"]
#[allow(dead_code)]
mod http;
mod pictures;
#[path = "../support/project.rs"]
#[allow(dead_code)]
mod project;
mod questions;
#[path = "../it/recorder.rs"]
mod recorder;
mod run;
mod service;
mod signing_in;
mod steering;
mod story;
mod task_page;
mod tasks;
#[path = "../support/terminal.rs"]
#[allow(dead_code)]
mod terminal;

use std::collections::BTreeSet;

use crate::chromium::Chromium;
use crate::http::Server;
use crate::terminal::Repository;

/// A phone and a desktop.
const SCREENS: [(u32, u32); 2] = [(390, 844), (1280, 800)];

const DIFF: &str = "--- a/keys.sql\n+++ b/keys.sql\n@@ -1 +1 @@\n-DROP TABLE keys;\n+ALTER TABLE keys ADD used INT;\n";

/// Presses a button. The page asks for a second press when it has changed just before.
fn press(browser: &Chromium, button: &str) {
    loop {
        browser.scroll_to(button);
        browser.click(button);
        browser.find("//*[@id='said'][normalize-space()]");
        if !browser
            .script("return document.getElementById('said').textContent")
            .to_string()
            .contains("Please try again")
        {
            return;
        }
    }
}

/// Waits for an action to end, and checks what the page says about it.
fn expect_outcome(browser: &Chromium, expected: &str) {
    // The text that's shown while an action runs has no element of its own.
    browser.find("//*[@id='said']/*");
    let outcome = browser.script("return document.getElementById('said').textContent");
    assert!(outcome.as_str().unwrap().contains(expected), "{outcome}");
}

fn assert_nothing_is_wider_than_the_screen(browser: &Chromium) {
    let wide = browser.script(
        "const { scrollWidth, clientWidth } = document.getElementById('page'); return scrollWidth - clientWidth",
    );
    assert!(
        wide.as_i64().unwrap() <= 0,
        "{wide} pixels, {}",
        browser.script("return location.href")
    );
}

#[test]
fn agent_waits_until_a_person_has_decided_on_the_page() {
    for (width, height) in SCREENS {
        let repository = Repository::new();
        let terminal = repository.terminal();
        let mut server = Server::start(&terminal, &[]);
        let browser = Chromium::open(&mut server, width, height);
        browser.find("//h1[.='Nothing needs you']");

        std::fs::write(repository.root().join("a.diff"), DIFF).unwrap();
        let ask = |what| {
            [
                "approvals",
                "request",
                "edit",
                what,
                "--diff",
                "@a.diff",
                "--wait",
                "10m",
            ]
        };
        let waiting = terminal.agent("ann").start(&ask("Edit a column"));
        browser.click("//li/a[contains(., 'Edit a column') and not(contains(., 'edit:'))]");
        browser.find("//li//pre[contains(., 'ALTER TABLE keys ADD used INT;')]");
        assert_nothing_is_wider_than_the_screen(&browser);
        assert_eq!(browser.script("return document.title.slice(0, 4)"), "(1) ");
        press(&browser, "//button[.='approve']");
        assert_eq!(waiting.finish().exit, 0, "approved");
        expect_outcome(&browser, "Approved: Edit a column");

        let waiting = terminal.agent("ann").start(&ask("drop the column"));
        browser.click("//li/a[contains(., 'drop the column')]");
        browser.click("//li//summary[contains(., 'reject')]");
        browser.wait_until("document.activeElement.name === 'text'");
        browser.write("//li//textarea", "still in use");
        // Other changes leave alone what is being typed.
        terminal.agent("bob").run(&["agents", "register"]);
        browser.find("//td[.='bob']");
        press(&browser, "//button[.='reject']");
        let said = waiting.finish();
        assert!(
            said.exit == 5 && said.stdout.contains("still in use"),
            "{}",
            said.stdout
        );
        browser.find("//h1[.='Nothing needs you']");
    }
}

#[test]
fn cancelling_a_task_takes_a_deliberate_step_that_says_so() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    // The only thing that can be done with a scheduled task is to cancel it.
    let id = terminal
        .run(&["-o", "id", "tasks", "add", "Rotate the keys", "--not-before", "1h"])
        .stdout;
    let status = || terminal.data(&["tasks", "show", id.trim()])["task"]["status"].take();
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 1280, 800);
    let visible_controls = "return [...document.querySelectorAll('.actions :is(summary, button, textarea)')]\
                            .filter(control => control.checkVisibility()).map(control => control.textContent)";

    browser.visit(&format!("http://{}/tasks/{}", server.address, id.trim()));
    browser.find("//h1[.='Rotate the keys']");
    assert_eq!(browser.script(visible_controls), serde_json::json!(["cancel task…"]));
    assert_eq!(browser.script("return document.activeElement.tagName"), "BODY");

    browser.click("//summary[.='cancel task…']");
    browser.write("//textarea", "not needed");
    browser.click("//button[.='go back']");
    assert_eq!(browser.script(visible_controls), serde_json::json!(["cancel task…"]));
    assert_eq!(status(), "scheduled");

    browser.click("//summary[.='cancel task…']");
    browser.write("//textarea", "not needed");
    press(&browser, "//button[.='cancel task']");
    assert_eq!(status(), "cancelled");
}

#[test]
fn task_can_be_added_from_the_list() {
    for (width, height) in SCREENS {
        let repository = Repository::new();
        let terminal = repository.terminal();
        let mut server = Server::start(&terminal, &[]);
        let browser = Chromium::open(&mut server, width, height);

        browser.click("//nav/a[.='Tasks']");
        browser.click("//summary[.='add task…']");
        browser.wait_until("document.activeElement.name === 'text'");
        browser.write("//input[@name='text']", "Speed up `make test`");
        browser.write("//textarea", "It takes an hour.");
        assert_nothing_is_wider_than_the_screen(&browser);
        // The outcome has to come with its effect, however long the next poll takes. Here, there isn't any.
        browser.script("currentPoll.abort(); currentPoll = new AbortController()");
        press(&browser, "//button[.='add task']");
        expect_outcome(&browser, "Added: Speed up");
        assert_eq!(browser.script("return document.querySelectorAll('td code').length"), 1);

        browser.click("//td/a[code='make test']");
        browser.find("//article[contains(., 'It takes an hour.')]");
    }
}

#[test]
fn chevrons_show_which_rows_open() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("ann").run(&["approvals", "request", "deploy", "v2"]);
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 1280, 800);
    let chevron = |selector: &str| {
        browser.script(&format!(
            "return getComputedStyle(document.querySelector('{selector}'), '::after').transform"
        ))
    };

    let collapsed = chevron(".needs .line");
    browser.click("//li/a[contains(., 'v2')]");
    browser.find("//a[@aria-expanded='true']");

    let directions =
        BTreeSet::from([collapsed, chevron(".needs .line"), chevron("td a")].map(|value| value.to_string()));
    assert!(
        directions.len() == 3 && !directions.contains("\"none\""),
        "{directions:?}"
    );
}

#[test]
fn seven_tabs_are_live_and_can_act() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 1280, 800);
    let mut tabs = Vec::new();
    for _ in 0..6 {
        tabs.push(browser.open_tab());
        browser.visit(&format!("http://{}/", server.address));
        browser.find("//h1[.='Nothing needs you']");
    }
    let waiting = terminal
        .agent("ann")
        .start(&["approvals", "request", "deploy", "v2", "--wait", "10m"]);
    browser.click("//li/a[contains(., 'v2')]");
    press(&browser, "//button[.='approve']");
    assert_eq!(waiting.finish().exit, 0, "approved");
    terminal.agent("bob").run(&["agents", "register"]);
    for tab in &tabs {
        browser.turn_to(tab);
        browser.find("//td[.='bob']");
    }
}

#[test]
fn search_keeps_what_is_typed_and_the_way_back() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for title in ["Rotate the keys", "Fix the login"] {
        terminal.run(&["tasks", "add", title]);
    }
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 1280, 800);
    browser.click("//nav/a[.='Tasks']");
    browser.find("//td[.='Fix the login']");
    browser.write("//*[@id='find']", "keys");
    browser.find("//table[not(contains(., 'Fix the login'))]");
    assert_eq!(browser.script("return document.activeElement.value"), "keys");
    browser.click("//td[.='Rotate the keys']");
    browser.find("//h1[.='Rotate the keys']");
    browser.find("//nav/a[.='Tasks'][@aria-current]");
    browser.script("history.back()");
    browser.find("//table[not(contains(., 'Fix the login'))]");
}

#[test]
fn new_address_signs_in_where_a_page_is_open() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 390, 844);
    browser.find("//*[@id='lost'][@hidden]");
    let address = server.address.clone();
    drop(server);
    browser.find("//*[@id='lost'][not(@hidden)]");
    let server = Server::run(&terminal, &["serve", "--address", &address]);
    browser.visit(&format!("http://{address}/#{}", server.code));
    terminal.agent("bob").run(&["agents", "register"]);
    browser.find("//td[.='bob']");
    browser.find("//*[@id='lost'][@hidden]");
}

#[test]
fn page_says_when_it_is_not_live() {
    let repository = Repository::new();
    let mut server = Server::start(&repository.terminal(), &[]);
    let browser = Chromium::open(&mut server, 390, 844);
    browser.find("//*[@id='lost'][@hidden]");
    drop(server);
    browser.find("//*[@id='lost'][not(@hidden)]");
}

#[test]
fn untrusted_text_is_escaped_on_every_page() {
    let evil = "<script>window.ran=1</script><img src=x onerror=window.ran=1>\"'><b id=page>&lt;\u{202e}";
    let long = format!("{evil}{}", "W".repeat(1_000_000));
    let repository = Repository::new();
    let terminal = repository.terminal();
    std::fs::write(repository.root().join("long"), &long).unwrap();
    let name = "<img src=x onerror=window.ran=1>";
    let agent = terminal.agent(name);
    for words in [
        vec!["agents", "register", "--role", name],
        vec!["agents", "update", "--working-on", evil],
        vec!["locks", "acquire", "<script>window.ran=1</script>/a b.rs", "-m", evil],
        vec!["tasks", "add", evil, "--tag", name, "--description", "@long"],
        vec!["board", "post", evil, evil],
        vec![
            "approvals",
            "request",
            name,
            evil,
            "--diff",
            "@long",
            "--payload",
            "@long",
        ],
    ] {
        let said = agent.run(&words);
        assert!(matches!(said.exit, 0 | 6), "{:?}: {}", &words[..2], said.stderr);
    }
    let mut server = Server::start(&terminal, &[]);
    for (width, height) in SCREENS {
        let browser = Chromium::open(&mut server, width, height);
        let root = format!("http://{}", server.address);
        let mut addresses = BTreeSet::new();
        for page in ["/", "/agents", "/locks", "/tasks", "/board", "/log"] {
            browser.visit(&format!("{root}{page}"));
            let links = browser.script("return [...document.querySelectorAll('main a')].map(link => link.href)");
            let links: Vec<String> = serde_json::from_value(links).unwrap();
            assert!(page == "/log" || !links.is_empty(), "{page}");
            addresses.extend(links);
            addresses.insert(format!("{root}{page}"));
        }
        for address in addresses {
            browser.visit(&address);
            browser.find("//main");
            let foreign = "return [window.ran, document.querySelectorAll('img, b[id], body script').length, \
                               document.querySelector('.trouble')?.textContent]";
            assert_eq!(browser.script(foreign), serde_json::json!([null, 0, null]), "{address}");
            assert_nothing_is_wider_than_the_screen(&browser);
        }
    }
}
