//! The page of a team's run.

use crate::chromium::Chromium;
use crate::http::Server;
use crate::project::Project;
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen};

const AGENT: &str = r#"cat > /dev/null; echo new > $AGENTCOORD_TASK_ID; case $AGENTCOORD_TASK in
    *Tidy*) rm tests/old.py;;
    *Export*) printf 'CAVEAT: the <img src=x> fallback is unfinished\nDONE: Export\n';;
    *Break*) echo broken > bad;;
esac"#;

#[test]
fn report_and_diff_are_one_click_from_the_overview() {
    let project = Project::new("put tests/old.py x; change PLAN.md '- [ ] Tidy' '- [ ] Export' '- [ ] Break'")
        .with_check("! test -e bad || { echo 'too bad'; false; }");
    std::fs::write(project.path("agent"), AGENT).unwrap();
    project.expect("repo", 8, "agentcoord team PLAN.md --yes -- sh $TOP/agent");
    let mut server = Server::start(&project.person("repo"), &[]);

    for (width, height) in SCREENS {
        let browser = Chromium::open(&mut server, width, height);
        browser.find("//span[.='review']");
        browser.click("//div[span='2 done, 1 failed']/a[.='team/plan']");

        for text in [
            "too bad",
            "deleted the test file tests/old.py",
            "the <img src=x> fallback",
        ] {
            browser.find(&format!("//ul[contains(@class, 'concerns')][contains(., '{text}')]"));
        }
        browser.find("//strong[.='None of this is on main yet.']");
        browser.find("//details[@class='changed-file'][contains(., 'tests/old.py')]");
        assert_eq!(browser.script("return document.querySelectorAll('main img').length"), 0);
        assert_nothing_is_wider_than_the_screen(&browser);

        browser.click("//a[.='View its work']");
        browser.find("//pre[contains(., '+broken')]");
    }
}
