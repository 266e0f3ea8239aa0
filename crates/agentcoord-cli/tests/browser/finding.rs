//! Finding what the CLI's lists can find.

use serde_json::json;

use crate::charts::texts;
use crate::chromium::Chromium;
use crate::http::Server;
use crate::terminal::Repository;
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen};

#[test]
fn old_thread_is_found_by_paging_filtering_and_searching() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let post = |agent: &str, title: &str, message: &str| {
        let said = terminal
            .agent(agent)
            .run(&["-o", "id", "board", "post", title, message]);
        said.expect_success().trim().to_owned()
    };
    let closed = post("ann", "Keys", "They're in the vault");
    terminal.data(&["board", "resolve", &closed]);
    post("ann", "Oldest", "Rotate them");
    for number in 0..50 {
        post("bob", &format!("Note {number}"), "Nothing new");
    }
    let mut server = Server::start(&terminal, &[]);

    for (width, height) in SCREENS {
        let browser = Chromium::open(&mut server, width, height);
        let expect_only = |title: &str| {
            browser.find(&format!("//tbody[count(tr)=1]//a[.='{title}']"));
            assert_nothing_is_wider_than_the_screen(&browser);
        };
        browser.visit(&format!("http://{}/board", server.address));
        browser.scroll_to("//a[@rel='next']");
        browser.click("//a[@rel='next']");
        expect_only("Oldest");
        browser.click("//a[.='resolved']");
        expect_only("Keys");

        browser.click("//a[.='open']");
        browser.find("//a[.='Note 49']");
        browser.write("//input[@name='agent']", "ann");
        browser.click("//button[.='filter']");
        expect_only("Oldest");

        browser.visit(&format!("http://{}/", server.address));
        browser.write("//*[@id='find']", "vault");
        expect_only("Keys");
        assert_eq!(texts(&browser, "td.text"), json!(["They're in the vault"]));
    }
}
