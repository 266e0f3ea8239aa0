//! Tests of the merge queue's view.

use std::time::Duration;

use agentcoord::backend::state_file::CacheFile;
use agentcoord::monitoring::outcome::LandingResult;
use serde_json::{Value, json};

use super::{add_task, landing, texts};
use crate::assert_nothing_is_wider_than_the_screen;
use crate::chromium::Chromium;
use crate::http::Server;
use crate::project::{Gate, Project, expect_exit};
use crate::recorder::Recorder;
use crate::terminal::Repository;

#[test]
fn branches_wait_get_checked_and_fail_until_they_are_fixed() {
    let project = Project::new("branch ann; branch bob").with_check(&format!("{}; test ! -e bug", Gate::WAIT));
    let gate = Gate::new(&project);
    add_task(&project.person("repo"), "Rotate the keys", &[]);
    let login = add_task(&project.person("repo"), "Fix the login", &[]);

    let mut server = Server::start(&project.person("repo"), &[]);
    let browser = Chromium::open(&mut server, 390, 844);
    browser.visit(&format!("http://{}/merge-queue", server.address));

    let ann = project.start("ann", "agentcoord tasks claim; change keys new; land");
    gate.wait_for_arrival();
    let bob = project.start(
        "bob",
        &format!("agentcoord tasks claim; change bug yes; land --task {}", &login[..6]),
    );

    browser.find("//ol/li[1][contains(., 'Checking for')][contains(., 'Rotate the keys')][*[.='ann']]");
    browser.find("//ol/li[2][*[.='Waiting']][contains(., 'Fix the login')][*[.='bob']]");
    assert_eq!(texts(&browser, ".rank"), json!(["1", "2"]));
    assert_eq!(texts(&browser, "#queued code"), json!(["ann → main", "bob → main"]));

    // An estimate needs an earlier check to go by, and one that was slow enough not to be overtaken by this test.
    let durations = json!({"main": [Duration::from_secs(600)]});
    let file = project.path("repo/.git/agentcoord/land/check-durations");
    CacheFile::new(file).update(|stored: &mut Value| *stored = durations);
    browser.find("//ol/li[1][contains(., 'Checking for')][contains(., 'm left')]");
    browser.find("//ol/li[2][contains(., 'Waiting, about')]");
    assert_nothing_is_wider_than_the_screen(&browser);

    gate.open();
    expect_exit(ann, 0);
    expect_exit(bob, 8);
    browser.find("//*[@id='failed']//li[contains(., 'Check failed')][*[.='bob']][*[@class='outcome']/code]");
    browser.find("//*[@id='queued']/*[@class='empty']");

    project.sh("bob", "git rm --quiet bug; change fix yes; land");
    browser.find("//*[@id='recent']//li[1][contains(., 'Landed as')][*[.='bob']]");
    browser.find("//main[not(*[@id='failed'])]/*[@id='queued']/*[@class='empty']");
    assert_eq!(texts(&browser, "#recent .who"), json!(["bob", "bob", "ann"]));
}

#[test]
fn failure_is_listed_until_its_branch_lands_or_its_task_is_cancelled() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let task = add_task(&terminal, "Rotate the keys", &[]);
    let recorder = Recorder::open(&repository.root());
    let conflict = || LandingResult::Conflict {
        paths: vec!["a.rs".to_owned()],
    };
    recorder.record("ann", landing("keys", Some(&task), conflict()));
    recorder.record("bob", landing("login", None, conflict()));

    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 1280, 800);
    browser.click("//nav/a[.='Merge queue']");
    browser.find("//h2[.='Waiting for a fix 2']");

    recorder.record(
        "bob",
        landing(
            "login",
            None,
            LandingResult::Landed {
                commit: "1a2b3c4d5e".to_owned(),
            },
        ),
    );
    browser.find("//*[@id='recent']//li[1][*[.='Landed as 1a2b3c4']]");
    assert_eq!(texts(&browser, "#failed .subject a"), json!(["Rotate the keys"]));
    assert_eq!(texts(&browser, "#failed .outcome"), json!(["Conflict in a.rs"]));

    terminal.data(&["tasks", "cancel", &task]);
    browser.find("//main[not(*[@id='failed'])]");
    assert_eq!(texts(&browser, "#recent .who").as_array().unwrap().len(), 3);
}
