//! Narrowing down the list of tasks, and pausing them.

use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;

use crate::chromium::Chromium;
use crate::http::Server;
use crate::terminal::Repository;
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen, expect_outcome, press};

#[test]
fn filters_go_into_the_url_and_a_group_can_be_paused_and_resumed() {
    for (width, height) in SCREENS {
        let repository = Repository::new();
        let terminal = repository.terminal();
        for (key, group) in [("ticket-1", "acme"), ("ticket-2", "acme"), ("ticket-3", "initech")] {
            terminal.run(&["tasks", "add", "Reply", "--tag", "mail", "--key", key, "--group", group]);
        }
        let mut server = Server::start(&terminal, &[]);
        let browser = Chromium::open(&mut server, width, height);

        browser.click("//tr[td[1]='mail']/td[@data-label='ready']/a[.='2']");
        browser.find("//table[contains(., 'ticket-3')][not(contains(., 'ticket-2'))]");
        browser.write("//input[@name='group']", "acme");
        browser.click("//button[.='filter']");
        browser.find("//table[contains(., 'ticket-1')][not(contains(., 'ticket-3'))]");
        assert_eq!(
            browser.script("return location.search"),
            "?state=ready&group=acme&tag=mail"
        );
        assert_nothing_is_wider_than_the_screen(&browser);
        browser.click("//a[.='Clear']");
        browser.find("//td[.='ticket-3']");
        assert_eq!(
            browser.script("return document.querySelector('[name=group]').value"),
            ""
        );

        browser.click("//nav/a[.='Flow control']");
        press(&browser, "//tr[td[1]='acme']//button[.='pause']");
        expect_outcome(&browser, "Paused: tasks in group acme");
        assert_nothing_is_wider_than_the_screen(&browser);
        // One of the two is waiting for its turn in the group, so its state isn't `paused`.
        browser.click("//a[.='Holds 2 tasks']");
        browser.find("//table[contains(., 'ticket-1')][contains(., 'ticket-2')][not(contains(., 'ticket-3'))]");
        browser.click("//nav/a[.='Flow control']");
        press(&browser, "//li//button[.='resume']");
        expect_outcome(&browser, "Resumed: tasks in group acme");

        browser.click("//summary[.='pause tasks…']");
        browser.write("//input[@name='name']", "mail");
        press(&browser, "//details//button[.='pause']");
        expect_outcome(&browser, "Paused: tasks tagged mail");
        browser.find("//a[.='Holds 3 tasks']");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_limiter_can_be_resumed() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let session = CoordinationClient::session("writer").isolated().dir(repository.root());
    let coord = session.backend(BackendChoice::Sqlite).await.unwrap();
    let limiter = coord.limiter("sonnet", Duration::from_secs(60)).requests(1);
    limiter.pause(Duration::from_secs(600)).await.unwrap();
    terminal.run(&["tasks", "pause"]).expect_success();
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 390, 844);

    browser.click("//nav/a[.='Flow control']");
    press(&browser, "//li[contains(., 'limiter sonnet')]//button[.='resume']");
    expect_outcome(&browser, "Resumed: the limiter sonnet");

    assert!(terminal.data(&["tasks", "limiters"])["items"][0]["paused_until"].is_null());
    assert_eq!(
        terminal.data(&["tasks", "resume"])["changed"],
        true,
        "the tasks stay paused"
    );
}
