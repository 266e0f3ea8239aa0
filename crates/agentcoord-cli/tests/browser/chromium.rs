//! A real browser, driven by `chromedriver` over the protocol WebDriver.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use agentcoord_testkit::TEST_TIMEOUT;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::http::{JSON, Server, send};

/// A window of a new browser that has nothing stored.
pub(crate) struct Chromium {
    driver: Child,
    address: String,
    session: String,
}

/// Returns the driver and its address, unless it exits before it listens.
fn start_driver() -> Option<(Child, String)> {
    let mut driver = Command::new("chromedriver")
        .arg("--port=0")
        .stdout(Stdio::piped())
        .spawn()
        .expect("chromedriver cannot be started; `cargo xtask setup` installs it");

    for line in BufReader::new(driver.stdout.take().unwrap()).lines() {
        if let Some((_, port)) = line.unwrap().split_once("successfully on port ") {
            return Some((driver, format!("127.0.0.1:{}", port.trim_end_matches('.'))));
        }
    }
    driver.wait().unwrap();
    None
}

impl Chromium {
    /// Opens a window of this size, and signs in.
    pub(crate) fn open(server: &mut Server, width: u32, height: u32) -> Self {
        Self::open_scaled(server, width, height, 1)
    }

    /// Like `open`, for a screen with several device pixels for each CSS pixel.
    pub(crate) fn open_scaled(server: &mut Server, width: u32, height: u32, scale: u32) -> Self {
        // chromedriver picks a port that's free for IPv6, and exits if the same one is taken for IPv4.
        let (driver, address) = (0..5).find_map(|_| start_driver()).expect("chromedriver keeps exiting");
        let mut browser = Self {
            driver,
            address,
            session: String::new(),
        };
        let options = json!({
            "args": ["--headless=new", "--hide-scrollbars", "--no-sandbox"],
            "mobileEmulation": {"deviceMetrics": {"width": width, "height": height, "pixelRatio": scale}},
        });
        let patience = u64::try_from(TEST_TIMEOUT.as_millis()).unwrap();
        let timeouts = json!({"implicit": patience, "script": patience});
        let wanted = json!({"alwaysMatch": {"goog:chromeOptions": options, "timeouts": timeouts}});
        let session = browser.call("", &json!({"capabilities": wanted}));
        browser.session = format!("/{}", session["sessionId"].as_str().unwrap());
        browser.visit(&format!("http://{}/#{}", server.address, server.code));
        browser.find("//*[@id='page']/header");
        server.read_up_to("://");
        browser
    }

    fn host(&self) -> String {
        format!("Host: {}", self.address)
    }

    fn call(&self, command: &str, body: &Value) -> Value {
        let line = format!("POST /session{}{command}", self.session);
        let reply = send(&self.address, &line, &[&self.host(), JSON], &body.to_string());
        let mut answer: Value = serde_json::from_str(&reply.body).unwrap();
        assert_eq!(reply.status, 200, "{command} {body}: {}", answer["value"]["message"]);
        answer["value"].take()
    }

    /// Taps twice where an element is now, whatever the first tap brings there.
    pub(crate) fn double_tap(&self, path: &str) {
        self.scroll_to(path);
        let target = json!({"element-6066-11e4-a52e-4f735466cecf": self.find(path).rsplit('/').next()});
        let [down, up] = ["pointerDown", "pointerUp"].map(|kind| json!({"type": kind, "button": 0}));
        let aim = json!({"type": "pointerMove", "origin": target, "x": 0, "y": 0});
        let actions = json!([aim, down, up, {"type": "pause", "duration": 600}, down, up]);
        self.call(
            "/actions",
            &json!({"actions": [{"type": "pointer", "id": "finger", "actions": actions}]}),
        );
    }

    /// Opens an address, and waits for a page of the dashboard to fetch its content.
    pub(crate) fn visit(&self, address: &str) {
        self.call("/url", &json!({"url": address}));
        self.find("//body[not(*[@id='page']/main[@hidden])]");
    }

    /// Reloads the page.
    pub(crate) fn refresh(&self) {
        self.call("/refresh", &json!({}));
    }

    /// Opens another tab, and returns the one before.
    pub(crate) fn open_tab(&self) -> Value {
        let reply = send(
            &self.address,
            &format!("GET /session{}/window", self.session),
            &[&self.host()],
            "",
        );
        let mut before: Value = serde_json::from_str(&reply.body).unwrap();
        let tab = self.call("/window/new", &json!({"type": "tab"}));
        self.turn_to(&tab["handle"]);
        before["value"].take()
    }

    /// Returns a PNG of the window.
    pub(crate) fn screenshot(&self) -> Vec<u8> {
        let reply = send(
            &self.address,
            &format!("GET /session{}/screenshot", self.session),
            &[&self.host()],
            "",
        );
        let answer: Value = serde_json::from_str(&reply.body).unwrap();
        BASE64_STANDARD.decode(answer["value"].as_str().unwrap()).unwrap()
    }

    /// Turns to a tab.
    pub(crate) fn turn_to(&self, tab: &Value) {
        self.call("/window", &json!({"handle": tab}));
    }

    /// Runs a script in the page, and returns its result.
    pub(crate) fn script(&self, script: &str) -> Value {
        self.call("/execute/sync", &json!({"script": script, "args": []}))
    }

    /// Waits until this is true in the page. Some of its events come after the click that causes them.
    pub(crate) fn wait_until(&self, condition: &str) {
        let look = format!("const look = () => {condition} ? done() : requestAnimationFrame(look); look()");
        self.script(&format!("return new Promise(done => {{ {look} }})"));
    }

    /// Waits for an element, and returns the command prefix for it.
    pub(crate) fn find(&self, path: &str) -> String {
        let element = self.call("/element", &json!({"using": "xpath", "value": path}));
        format!(
            "/element/{}",
            element.as_object().unwrap().values().next().unwrap().as_str().unwrap()
        )
    }

    /// Centers an element. The driver wouldn't scroll to one that's behind the menu or the message bar.
    pub(crate) fn scroll_to(&self, path: &str) {
        let element = self.call("/element", &json!({"using": "xpath", "value": path}));
        let script = "arguments[0].scrollIntoView({ block: 'center' })";
        self.call("/execute/sync", &json!({"script": script, "args": [element]}));
    }

    /// Clicks an element. That fails when something else covers it.
    pub(crate) fn click(&self, path: &str) {
        self.call(&format!("{}/click", self.find(path)), &json!({}));
    }

    /// Types a text into an element.
    pub(crate) fn write(&self, path: &str, text: &str) {
        self.call(&format!("{}/value", self.find(path)), &json!({"text": text}));
    }
}

impl Drop for Chromium {
    fn drop(&mut self) {
        // The driver ends its browser when it is asked to close the window, and not when it is killed.
        drop(std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            let line = format!("DELETE /session{}", self.session);
            send(&self.address, &line, &[&self.host()], "")
        })));
        self.driver.kill().unwrap();
        self.driver.wait().unwrap();
    }
}
