//! Watching and repairing a service.

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;

use crate::chromium::Chromium;
use crate::http::Server;
use crate::terminal::{Repository, Terminal};
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen, expect_outcome, press};

fn fail_task(terminal: &Terminal, error: &str) -> String {
    let id = terminal
        .run(&[
            "-o",
            "id",
            "tasks",
            "add",
            "Send",
            "--tag",
            "mail",
            "--max-attempts",
            "1",
        ])
        .expect_success();
    let worker = terminal.agent("mailer");
    worker.run(&["tasks", "claim", id.trim()]).expect_success();
    worker.run(&["tasks", "fail", id.trim(), "-m", error]).expect_success();
    id.trim().to_owned()
}

#[test]
fn second_tap_never_presses_another_button() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let request = terminal
        .agent("ann")
        .run(&["-o", "id", "approvals", "request", "refund", "Refund it"])
        .stdout;
    let task = fail_task(&terminal, "timed out");
    fail_task(&terminal, "timed out");
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 390, 844);

    for path in [
        format!("?open={}", request.trim()),
        format!("tasks/{task}"),
        "agents/ann".to_owned(),
        "?open=failures:timed out".to_owned(),
    ] {
        let open_page = || {
            browser.visit(&format!("http://{}/{path}", server.address));
            browser.find("//summary");
            browser.script(
            "window.submitted = []; addEventListener('submit', event => submitted.push(event.target.dataset.action))",
        );
        };

        open_page();
        let forms = browser.script("return document.querySelectorAll('.actions details').length");
        for number in 1..=forms.as_u64().unwrap() {
            let form = format!("//*[@class='actions']/details[{number}]");
            browser.double_tap(&format!("{form}/summary"));
            browser.double_tap(&format!("{form}//button[.='go back']"));
            assert_eq!(browser.script("return submitted.join()"), "", "{path}");
            // The last tap may have opened another row.
            open_page();
        }
    }
}

#[test]
fn group_of_failures_comes_first_and_is_retried_as_it_was_shown() {
    for (width, height) in SCREENS {
        let repository = Repository::new();
        let terminal = repository.terminal();
        terminal.agent("ann").run(&["approvals", "request", "send", "A reply"]);
        fail_task(&terminal, "503 in request 17");
        let mut server = Server::start(&terminal, &[]);
        fail_task(&terminal, "503 in request 18");
        let browser = Chromium::open(&mut server, width, height);

        browser.find("//h1[.='1 incident and 1 request need you']");
        browser.find("//tr[td[1]='mail']/td[@data-label='dead'][.='2']");
        browser.find("//figcaption[contains(., '0 done, 2 failed or dead')]");
        browser.click("(//li)[1]/a[contains(., '[mail] 503 in request *')]");
        browser.click("//summary[.='retry all…']");
        assert_nothing_is_wider_than_the_screen(&browser);

        let later = fail_task(&terminal, "503 in request 19");
        browser.find("//tr[td[1]='mail']/td[@data-label='dead'][.='3']");
        press(&browser, "//button[.='retry 2 tasks']");
        expect_outcome(&browser, "2 tasks");
        assert_eq!(
            terminal.run(&["-o", "id", "tasks", "--status", "dead"]).stdout.trim(),
            later
        );
        browser.find("//tr[td[1]='mail']/td[@data-label='ready'][.='2']");
    }
}

#[test]
fn decisions_get_a_tab_and_are_found_by_their_reason() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 390, 844);
    let tabs = "return [...document.querySelectorAll('nav a')].map(tab => tab.textContent).join()";
    assert_eq!(browser.script(tabs), "Overview,Tasks,Agents,Timeline,Log");

    terminal.run(&["audit", "log", "refund", "order 4100", "The carrier lost it"]);
    browser.click("//nav/a[.='Decisions']");
    browser.click("//a[.='rejected']");
    browser.find("//p[.='no decisions found']");

    browser.visit(&format!("http://{}/?find=carrier", server.address));
    browser.find("//li[contains(., 'order 4100')]/blockquote[.='The carrier lost it']");
    browser.find("//p[contains(., 'Only recent events were searched')]");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_page_shows_what_a_running_step_emits() {
    let repository = Repository::new();
    let session = CoordinationClient::session("writer").isolated().dir(repository.root());
    let coord = session.backend(BackendChoice::Sqlite).await.unwrap();
    coord.create_task("Reply").await.unwrap();
    let task = coord.claim_task([]).await.unwrap().unwrap();
    let mut server = Server::start(&repository.terminal(), &[]);
    let browser = Chromium::open(&mut server, 390, 844);
    browser.visit(&format!("http://{}/tasks/{}", server.address, task.id()));

    let write = async || {
        task.emit("Use <b>")?;
        browser.find("//pre[.='Use <b>']");
        // No event announces this one.
        task.emit(" sparingly.")?;
        browser.find("//pre[.='Use <b> sparingly.']");
        task.emit("\n")
    };
    task.step("write", write).await.unwrap();
    assert_nothing_is_wider_than_the_screen(&browser);
}
