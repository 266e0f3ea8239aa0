//! Narrowing down the list of tasks, and pausing them.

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
        press(&browser, "//li//button[.='resume']");
        expect_outcome(&browser, "Resumed: tasks in group acme");

        browser.click("//summary[.='pause tasks…']");
        browser.write("//input[@name='name']", "mail");
        press(&browser, "//details//button[.='pause']");
        expect_outcome(&browser, "Paused: tasks tagged mail");
    }
}
