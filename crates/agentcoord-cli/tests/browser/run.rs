//! The page of a team's run.

use crate::chromium::Chromium;
use crate::http::Server;
use crate::project::Project;
use crate::terminal::{Running, open_pty};
use crate::{SCREENS, assert_nothing_is_wider_than_the_screen, expect_outcome, press};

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
        browser.find("//strong[contains(., 'reached main yet')]");
        browser.find("//details[@class='changed-file'][contains(., 'tests/old.py')]");
        assert_eq!(browser.script("return document.querySelectorAll('main img').length"), 0);
        assert_nothing_is_wider_than_the_screen(&browser);

        browser.click("//a[.='View its work']");
        browser.find("//pre[contains(., '+broken')]");
    }
}

const SHOP: &str = "put src/cart.py 'RATE = 0' '' '' 'def total(items):' '    return sum(item.price for item in items)'
    change PLAN.md '- [ ] T1 Add tax to the total' '- [ ] T2 Add a banner'; add_origin";

const SHOP_AGENT: &str = r#"edit() { sed "$1" src/cart.py > new; mv new src/cart.py; }
case $AGENTCOORD_TASK in
    *'src/cart.py:1: Use 19%'*'+RATE = 0.20'*) edit s/0.20/0.19/;;
    *hunter2*) mkdir tests; echo 'assert total([]) == 0' > tests/test_cart.py;;
    *tax*) edit 's/= 0/= 0.20/; s/return/return (1 + RATE) */'; seq -f '%0100g' 4000 > package-lock.json;;
    *banner*) echo '<h1>Sale!</h1>' > banner.html;;
esac"#;

#[test]
fn one_served_team_takes_two_changes_a_drop_and_the_landing() {
    let project = Project::new(SHOP)
        .with_check("echo 12 passed")
        .with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    let (screen, device) = open_pty();
    let person = project.person("repo").variable("TERM", "dumb");
    let command = [
        "team", "PLAN.md", "--yes", "--quiet", "--serve", "--", "sh", "-c", SHOP_AGENT,
    ];
    let mut server = Server::attach(
        Running::spawn(person.command(&command).stderr(device)),
        Box::new(screen),
    );
    let browser = Chromium::open(&mut server, SCREENS[0].0, SCREENS[0].1);
    let wait_for_round = |change: &str| {
        browser.find(&format!(
            "//article[.//summary='Land on main…']//pre/span[starts-with(., '{change}')]"
        ));
        assert_nothing_is_wider_than_the_screen(&browser);
    };
    let unfold = |form: &str| {
        browser.scroll_to(form);
        browser.click(&format!("{form}/summary"));
    };
    let form =
        |title: &str, label: &str| format!("//*[@id='tasks']//li[div/a='{title}']/div/details[summary='{label}…']");

    browser.find("//span[.='review']");
    browser.click("//div/a[.='team/plan']");
    wait_for_round("+RATE = 0.20");
    browser.find("//*[@id='check'][strong='The check passed'][code='12 passed']");

    // The lockfile comes first, but hides nothing.
    browser.scroll_to("//*[@id='diff']//ul");
    browser.click("//*[@id='diff']//a[span='src/cart.py']");
    browser.click("//pre/span[@data-new=1][mark='0.20']");
    browser.write("//pre/form/textarea", "Use 19%");

    // That draft outlasts a whole round.
    let request = form("T1 Add tax to the total", "Request changes");
    unfold(&request);
    browser.write(&format!("{request}//textarea"), "Test it with TOKEN=hunter2");
    press(&browser, &format!("{request}//button"));
    expect_outcome(&browser, "looks like a secret");
    browser.click("//button[.='Send anyway']");
    expect_outcome(&browser, "Added the task");
    assert_eq!(
        browser.script("return document.body.textContent.includes(`isn't running`)"),
        false
    );
    wait_for_round("+assert total");

    press(&browser, "//pre/form/button");
    wait_for_round("+RATE = 0.19");

    let drop = form("T2 Add a banner", "Drop");
    unfold(&drop);
    press(&browser, &format!("{drop}//button"));
    expect_outcome(&browser, "Dropped");

    // A commit of the person's own hasn't been checked.
    project.sh(
        "repo",
        "git switch -q team/plan; change notes x; git push -q origin HEAD; git switch -q main",
    );
    browser.find("//*[@id='check'][contains(., 'No check is recorded')][contains(., 'notes')]");

    unfold("//details[summary='Land on main…']");
    press(&browser, "//button[.='Land']");
    expect_outcome(&browser, "deleted team/plan");
    server.read_up_to("takes no more feedback");
    assert_eq!(server.stop(rustix::process::Signal::INT), 0);
    assert!(project.show("src/cart.py").starts_with("RATE = 0.19"));
    assert!(!project.files().contains("banner"));
}

#[test]
fn failed_landing_replaces_the_green_check_and_leads_to_its_output() {
    let project = Project::new("change PLAN.md '- [ ] Add a banner'")
        .with_check("if test -e banner && test -e rival; then echo 'two banners'; false; fi");
    project.sh(
        "repo",
        "agentcoord team PLAN.md --yes -- sh -c 'cat > /dev/null; echo x > banner'",
    );
    let mut server = Server::start(&project.person("repo"), &[]);
    let browser = Chromium::open(&mut server, SCREENS[0].0, SCREENS[0].1);
    browser.click("//div/a[.='team/plan']");
    browser.find("//*[@id='check'][strong='The check passed']");

    // A sentence that starts with a branch keeps its case.
    let casing = "return getComputedStyle(document.querySelector('#verdict p'), '::first-letter').textTransform";
    assert_eq!(browser.script(casing), "none");

    project.sh("repo", "change rival x");
    project.person("repo").run(&["land", "team/plan"]).assert_exit(8, "");
    browser.find("//*[@id='check'][strong='The last landing failed.'][contains(., 'two banners')]");
    assert_nothing_is_wider_than_the_screen(&browser);

    browser.scroll_to("//*[@id='check']");
    browser.click("//*[@id='check']/a");
    browser.find("//main[h1='Failed check']//pre[contains(., 'two banners')]");
}
