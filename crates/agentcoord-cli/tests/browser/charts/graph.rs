//! Tests of the task graph's view.

use serde_json::json;

use super::{add_task, texts};
use crate::chromium::Chromium;
use crate::http::Server;
use crate::terminal::Repository;
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen};

#[test]
fn graph_shows_what_blocks_what_and_follows_progress() {
    for (width, height) in SCREENS {
        let repository = Repository::new();
        let terminal = repository.terminal();
        let schema = add_task(&terminal, "Schema", &[]);
        let api = add_task(&terminal, "API", &[&schema]);
        add_task(&terminal, "Client", &[&schema, &api]);
        add_task(&terminal, "Typo", &[]);

        let mut server = Server::start(&terminal, &[]);
        let browser = Chromium::open(&mut server, width, height);
        browser.visit(&format!("http://{}/graph", server.address));
        assert_eq!(texts(&browser, "#progress p"), json!(["0% 0 of 4 tasks done"]));
        assert_eq!(
            texts(&browser, ".blockers"),
            json!(["Waits for Schema", "Waits for Schema and 1 more"])
        );
        assert_eq!(texts(&browser, "#unconnected .name"), json!(["Typo"]));

        terminal.agent("ann").data(&["tasks", "claim", &schema]);
        browser.find("//li[contains(@class, 'node-active')][a='Schema'][contains(., 'ann')]");
        terminal.agent("ann").data(&["tasks", "done", &schema]);
        browser.find("//p[.='25% 1 of 4 tasks done']");
        assert_eq!(texts(&browser, ".blockers"), json!(["Waits for API"]));

        let edges = "return [...document.querySelectorAll('#graph path')].map(edge => edge.matches('.satisfied'))";
        assert_eq!(browser.script(edges), json!([true, true, false]));
        assert_nothing_is_wider_than_the_screen(&browser);

        browser.click("//a[.='API']");
        browser.find("//p[contains(., 'before and after API')]");
        assert_eq!(texts(&browser, ".card .name"), json!(["Schema", "API", "Client"]));
    }
}
