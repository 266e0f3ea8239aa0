//! A task's page, as someone reaches it who comes back to a finished run.

use crate::SCREENS;
use crate::chromium::Chromium;
use crate::http::Server;
use crate::project::Project;

#[test]
fn failed_check_and_diff_are_a_few_clicks_from_the_overview() {
    let project = Project::new("branch ann").with_check("! test -e bad || { seq 500; echo 'too bad'; false; }");
    project.expect(
        "ann",
        8,
        "agentcoord tasks add 'T1 Paint'; agentcoord tasks claim; change bad x; land",
    );
    let mut server = Server::start(&project.person("repo"), &[]);

    // The page follows the task while it's open.
    let browser = Chromium::open(&mut server, SCREENS[1].0, SCREENS[1].1);
    browser.click("//a[.='T1 Paint']");
    browser.find("//details[@open]/pre[contains(., 'too bad')]");
    project.sh("ann", "git rm -q bad; change paint teal; land");
    browser.find("//a[.='View the changes']");
    drop(browser);

    for (width, height) in SCREENS {
        let browser = Chromium::open(&mut server, width, height);
        let fits = "document.getElementById('page').scrollWidth <= innerWidth";

        for (link, expected) in [("T1 Paint", "too bad"), ("View the changes", "+teal")] {
            browser.click(&format!("//a[.='{link}']"));
            browser.find(&format!("//pre[contains(., '{expected}')]"));
            assert_eq!(browser.script(&format!("return {fits}")), true);
        }
    }
}

#[test]
fn lock_from_another_worktree_takes_one_line() {
    let project = Project::new("branch ann; branch bob");
    for agent in ["ann", "bob"] {
        let event = r#"{"session_id":"%s","cwd":"%s","hook_event_name":"PreToolUse","tool_name":"Edit","tool_input":{"file_path":"%s/f"}}"#;
        project.sh(
            agent,
            &format!("printf '{event}' {agent} $PWD $PWD | agentcoord hook claude-code"),
        );
    }
    let mut server = Server::start(&project.person("repo"), &[]);
    let browser = Chromium::open(&mut server, 1440, 900);

    browser.click("//nav/a[.='Locks']");
    browser.find("//ul[contains(@class, 'locks')]//*[starts-with(., 'in ')]");

    let tops = "[...document.querySelector('.locks .line').children].map(cell => cell.offsetTop)";
    assert_eq!(browser.script(&format!("return new Set({tops}).size")), 1);
}
