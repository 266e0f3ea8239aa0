//! A person who changes their mind about a team's work, from their phone.

use crate::chromium::Chromium;
use crate::http::Server;
use crate::project::{Gate, Project, expect_exit};
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen, expect_outcome, press};

/// Stands in for Claude Code. Left alone, it never finishes the first task.
const AGENT: &str = r#"#!/bin/sh
prompt=$(cat)
event() { printf '{"type":"assistant","message":{"content":[%s]}}\n' "$1"; }
finish() { printf '{"type":"result","result":"%s"}\n' "$1"; }
echo '{"type":"system","session_id":"s-1"}'
case $AGENTCOORD_TASK/$prompt in
    *'"Follow-up'*'Make it taller'*) echo tall > fence; finish 'DONE: Raise the fence';;
    *'"T1 Paint"'*'Use teal'*) echo teal > paint; finish 'It is teal now.\nDONE: Paint';;
    *'"T1 Paint"'*)
        event '{"type":"text","text":"I like <img src=x> red. API_KEY=hunter2222"}'
        event '{"type":"tool_use","id":"1","name":"Bash","input":{"command":"make red"}}'
        exec sleep 600;;
    *'"T2 Fence"'*'Wood, please'*) echo low > fence; finish 'DONE: Build a fence';;
    *'"T2 Fence"'*) finish 'There are two options:\n1. wood\n2. wire\nQUESTION: Which one?';;
    *) echo ugly > gnome; finish 'DONE: Add a gnome';;
esac"#;

const TEAM: &str = "agentcoord team PLAN.md --yes --split literal --with claude";

#[test]
fn task_is_watched_and_redirected_and_results_are_changed_dropped_and_landed() {
    let project = Project::new("change PLAN.md '- [ ] T1 Paint' '- [ ] T2 Fence' '- [ ] T3 Gnome'; mkdir $TOP/bin")
        .with_check(&format!("! test -e $TOP/slow || {}", Gate::WAIT));
    std::fs::write(project.path("bin/claude"), AGENT).unwrap();
    let path = project.sh("repo", "chmod +x $TOP/bin/claude; echo $TOP/bin:$PATH");
    let project = project.with_variable("PATH", &path);
    let start = |command: &str| project.start("repo", &format!("unset AGENTCOORD_AGENT; exec {command}"));

    let team = start(TEAM);
    let mut server = Server::start(&project.person("repo"), &[]);
    let browser = Chromium::open(&mut server, SCREENS[0].0, SCREENS[0].1);
    let look = |path: &str| {
        browser.find(path);
        assert_nothing_is_wider_than_the_screen(&browser);
    };

    // Watch a task, and redirect it.
    browser.click("//div[span='Running']/a[.='team/plan']");
    look("//li[contains(., 'T1 Paint')]//p[contains(., 'ran make red')]");
    browser.click("//a[.='T1 Paint']");
    look("//li[@class='said'][.='I like <img src=x> red. API_KEY=***']");
    browser.write("//*[@id='feedback']//textarea", "Use teal");
    press(&browser, "//button[.='Redirect']");
    look("//li[@class='told'][div='Use teal']/following-sibling::li[contains(., 'It is teal now.')]");
    look("//p[contains(., 'Its work is on team/plan, but not on main yet.')]");
    expect_exit(team, 6);

    // The inbox has the whole question, and leads to the run.
    browser.click("//nav/a[contains(., 'Overview')]");
    look("//ul[contains(@class, 'needs')]//pre[contains(., '1. wood\n2. wire\nWhich one?')]");
    browser.click("//a[span='review']");
    let row = |title: &str| format!("//*[@id='tasks']//li[div/a='{title}']");
    let send = |title: &str, label: &str, text: &str| {
        let form = format!("{}//details[summary='{label}…']", row(title));
        browser.click(&format!("{form}/summary"));
        browser.write(&format!("{form}//textarea"), text);
        press(&browser, &format!("{form}//button[.='{label}']"));
        look(&format!("//*[@id='verdict']//code[.='{TEAM}']"));
        expect_exit(start(TEAM), 0);
        // The rows move until the page has caught up.
        look("//article[p[contains(., 'done. Stopped')]][not(.//p[@class='warn'])]");
    };
    send("T2 Fence", "Answer", "Wood, please");
    send("T2 Fence", "Request changes", "Make it taller");
    look(&format!(
        "{}//span[.='on team/plan']",
        row("Follow-up to T2: Make it taller")
    ));

    // The page stays alive while the branch is checked without the dropped work.
    let gate = Gate::new(&project);
    project.sh("repo", "touch $TOP/slow");
    browser.click(&format!("{}//summary[.='Drop…']", row("T3 Gnome")));
    press(&browser, &format!("{}//button[.='Drop']", row("T3 Gnome")));
    gate.wait_for_arrival();
    assert_eq!(server.get("/log").status, 200);
    gate.open();
    expect_outcome(&browser, "Dropped");
    look(&format!("{}//span[.='dropped']", row("T3 Gnome")));

    browser.script("document.getElementById('page').scrollTop = 0");
    browser.click("//summary[.='Land on main…']");
    press(&browser, "//button[.='Land']");
    expect_outcome(&browser, "deleted team/plan");
    look(&format!("{}//span[.='on main']", row("T1 Paint")));
    assert_eq!(
        browser.script("return document.querySelectorAll('main form').length"),
        0
    );
    assert_eq!(project.files(), "PLAN.md f fence paint");
    assert_eq!([project.show("paint"), project.show("fence")], ["teal", "tall"]);
}
