//! The page of a service's task.

use std::io;
use std::sync::Arc;

use agentcoord::backend::BackendChoice;
use agentcoord::prelude::*;
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::chromium::Chromium;
use crate::http::Server;
use crate::terminal::Repository;
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen, expect_outcome, press};

const EMAIL: Definition<Value, ()> = Definition::new("email");

async fn connect(repository: &Repository) -> CoordinationClient {
    let session = CoordinationClient::session("mailer").isolated().dir(repository.root());
    session.backend(BackendChoice::Sqlite).await.unwrap()
}

fn count_occurrences(browser: &Chromium, text: &str) -> usize {
    let page = browser.script("return document.querySelector('main').innerText");
    page.as_str().unwrap().matches(text).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn state_buttons_payload_and_error_are_on_the_first_screen_and_appear_once() {
    for (width, height) in SCREENS {
        let repository = Repository::new();
        let coord = connect(&repository).await;
        let payload = json!({"address": "<ada@example.com>", "lines": vec!["Hello"; 200]});
        coord
            .create_task(EMAIL.task(payload).unwrap().max_attempts(1))
            .await
            .unwrap();
        let email = async |task: Arc<Task>, _: Value| -> Result<(), Failure> {
            task.step("compose", async || io::Result::Ok("Dear Ada".to_owned()))
                .await?;
            let send = async || Err::<(), _>(io::Error::other("the mail server is unavailable"));
            Ok(task.step("send", send).await?)
        };
        let worker = tokio::spawn(async move { coord.worker([]).run_routes(Routes::new().route(EMAIL, email)).await });
        let mut server = Server::start(&repository.terminal(), &[]);
        let browser = Chromium::open(&mut server, width, height);

        browser.click("//nav/a[.='Tasks']");
        let row = "//tr[td[1]='dead']/td[small[contains(., '<ada@example.com>')][string-length() < 130]]";
        browser.find(row);
        assert_nothing_is_wider_than_the_screen(&browser);
        browser.click(&format!("{row}/a"));
        browser.find("//ol[@class='story']");
        worker.abort();

        let edges = browser.script(
            "return ['.pill', '.actions', '.payload', '.reason'].map(part => document.querySelector('main ' + part))
             .map(part => part.getBoundingClientRect()).flatMap(box => [box.top, box.bottom])",
        );
        let edges: Vec<f64> = serde_json::from_value(edges).unwrap();
        assert!(edges.is_sorted() && edges[7] <= f64::from(height), "{edges:?}");
        for text in ["ada@example.com", "is unavailable", "compose", "Dear Ada"] {
            assert_eq!(count_occurrences(&browser, text), 1, "{text}");
        }
        assert_nothing_is_wider_than_the_screen(&browser);

        press(&browser, "//button[.='retry']");
        expect_outcome(&browser, "Queued for retry");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn running_step_is_drawn_from_its_start_even_if_it_reports_progress() {
    let repository = Repository::new();
    let coord = connect(&repository).await;
    coord.create_task(EMAIL.task(json!(1)).unwrap()).await.unwrap();
    let is_old = Arc::new(Notify::new());
    let signal = Arc::clone(&is_old);
    let email = move |task: Arc<Task>, _: Value| {
        let is_old = Arc::clone(&is_old);
        async move {
            let send = async || {
                is_old.notified().await;
                task.progress("halfway", None).await?;
                std::future::pending::<Result<(), agentcoord::Error>>().await
            };
            Ok::<(), Failure>(task.step("send", send).await?)
        }
    };
    let worker = tokio::spawn(async move { coord.worker([]).run_routes(Routes::new().route(EMAIL, email)).await });
    let mut server = Server::start(&repository.terminal(), &[]);
    let browser = Chromium::open(&mut server, 390, 844);
    browser.click("//nav/a[.='Tasks']");
    browser.click("//tr[td[1]='active']/td/a[.='email']");

    let step = "//ol[@class='waterfall']/li[span='send'][p='running'][div/i/@data-width='100.0']";
    browser.find(&format!("{step}[substring-before(small, 's') >= 4]"));
    signal.notify_one();
    browser.find("//dd[contains(., 'halfway')]");
    let length = browser.script("return parseInt(document.querySelector('.waterfall small').textContent)");
    assert!(length.as_u64().unwrap() >= 4, "{length}");
    worker.abort();
}
