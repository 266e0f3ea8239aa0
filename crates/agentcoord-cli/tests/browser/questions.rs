//! People reply to a task's questions, and send it messages on a topic.

use serde_json::json;

use crate::chromium::Chromium;
use crate::desk::{Desk, ORDER, SIGNATURE};
use crate::http::Server;
use crate::terminal::Repository;
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen, expect_outcome, press};

const SEND_REPLY: &str = "//button[.='send reply']";

fn field(label: &str) -> String {
    format!("//form/div/label[span='{label}']/textarea")
}

fn find_change(browser: &Chromium, line: &str) {
    browser.find(&format!("//form//pre/span[contains(., '{line}')]"));
}

#[test]
fn a_payload_is_edited_field_by_field_until_the_reply_fits() {
    let repository = Repository::new();
    let desk = Desk::new(&repository);
    let task = desk.start("refund");
    let first = desk.find_question(&task);
    let mut server = Server::start(&desk.person, &[]);
    let browser = Chromium::open(&mut server, SCREENS[0].0, SCREENS[0].1);

    browser.click("//li/a[contains(., 'Check the refund')]");
    browser.click("//label[span='is_urgent']//option[.='true']");
    browser.write(&field("text"), " <i>Really.");
    browser.write(&field("dollars"), "x");
    browser.find("//form//p[contains(., 'not valid JSON')]");
    browser.write(&field("dollars"), "\u{e003}00");
    find_change(&browser, "+ true");
    assert_nothing_is_wider_than_the_screen(&browser);

    // The edits outlast both an update and a visit to another page.
    desk.person.agent("bob").run(&["agents", "register"]);
    browser.find("//td[.='bob']");
    browser.click("//nav/a[.='Tasks']");
    browser.find("//table[@class='task-list']");
    browser.script("history.back()");
    find_change(&browser, "+ Sorry! <i>Really.");
    assert_eq!(
        browser.script("return document.querySelectorAll('form.reply :is(b, i)').length"),
        0
    );
    press(&browser, SEND_REPLY);
    expect_outcome(&browser, "Replied");

    desk.work();
    browser.visit(&format!("http://{}/approvals/{first}", server.address));
    browser.find("//pre/span[contains(., '+ 4000')]");
    browser.click(&format!("//dd/a[contains(., '{}')]", desk.find_question(&task)));
    browser.find("//pre[contains(., 'expected u8')]");
    find_change(&browser, "+ 4000");
    browser.write(&field("dollars"), "\u{e003}\u{e003}\u{e003}5");
    find_change(&browser, "+ 45");
    press(&browser, SEND_REPLY);
    expect_outcome(&browser, "Replied");

    let expected = json!({
        "text": "Sorry! <i>Really.", "dollars": 45, "is_urgent": true, "order": ORDER, "signature": SIGNATURE,
    });
    assert_eq!(desk.finish(&task), expected);
}

#[test]
fn a_reply_can_be_text_or_json() {
    let repository = Repository::new();
    let desk = Desk::new(&repository);
    let [letter, stock, refund] = ["letter", "stock", "refund"].map(|title| desk.start(title));
    let mut server = Server::start(&desk.person, &[]);
    let browser = Chromium::open(&mut server, SCREENS[1].0, SCREENS[1].1);
    let open = |task| {
        browser.visit(&format!(
            "http://{}/approvals/{}",
            server.address,
            desk.find_question(task)
        ));
    };

    for (task, text) in [(&letter, "\n\"Well\", maybe."), (&stock, r#"{"mugs": 7}"#)] {
        open(task);
        browser.write(&field("Your reply"), text);
        press(&browser, SEND_REPLY);
        expect_outcome(&browser, "Replied");
    }
    assert_eq!(desk.finish(&letter), "Dear Ada,\nNo.\n\"Well\", maybe.");
    assert_eq!(desk.show(&stock)["result"], json!({"mugs": 7}));

    open(&refund);
    browser.write(&field("text"), "!");
    browser.click("//button[.='edit as JSON']");
    browser.find(&format!("{}[contains(., '{ORDER}')]", field("Your reply")));
    press(&browser, SEND_REPLY);
    expect_outcome(&browser, "Replied");
    let result = desk.finish(&refund);
    assert_eq!((&result["text"], &result["order"]), (&json!("Sorry!!"), &json!(ORDER)));
}

#[test]
fn a_waiting_tasks_page_has_its_state_and_sends_on_the_awaited_topic() {
    let repository = Repository::new();
    let desk = Desk::new(&repository);
    let task = desk.start("research");
    let mut server = Server::start(&desk.person, &[]);
    let browser = Chromium::open(&mut server, SCREENS[0].0, SCREENS[0].1);

    browser.visit(&format!("http://{}/tasks/{task}", server.address));
    browser.find(&format!("//pre[contains(., '<b>crawling')][contains(., '{ORDER}')]"));
    browser.find("//dd[contains(., 'found the sources')]");
    browser.click("//summary[.='send message…']");
    browser.write("//form[@data-action='write']/textarea", "A page");
    assert_nothing_is_wider_than_the_screen(&browser);
    press(&browser, "//button[.='send message']");
    expect_outcome(&browser, "Sent");

    desk.work();
    browser.find("//ol[@class='waterfall']/li[span='skip'][contains(p, 'withdrawn')]");
    browser.click("//summary[.='send message…']");
    browser.write("//form[@data-action='write']/textarea", "Done");
    press(&browser, "//button[.='send message']");
    expect_outcome(&browser, "Sent");
    assert_eq!(desk.finish(&task), "Done");
}
