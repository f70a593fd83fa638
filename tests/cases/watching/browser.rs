//! Headless Chromium driven over WebDriver.

use std::{fs, path::Path, time::Duration};

use serde_json::{Value, json};

/// Runs a program with arguments and input on the browser's host, and returns its output.
pub type Run<'a> = &'a dyn Fn(&str, &[&str], &[u8]) -> Vec<u8>;

pub struct Browser<'a> {
    run: Run<'a>,
    session: String,
}

fn wait(what: &str, is_so: impl FnMut() -> bool) {
    conclave_lab::wait(what, Duration::from_secs(60), Duration::from_millis(100), is_so);
}

impl Drop for Browser<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let script = json!({"script": "return document.body.innerText", "args": []});
            let page = curl(self.run, &format!("{}/execute/sync", self.session), Some(&script));
            eprintln!("the page shows:\n{}", page["value"].as_str().unwrap_or_default());
        }
        (self.run)("curl", &["-s", "--noproxy", "*", "-X", "DELETE", &self.session], &[]);
    }
}

/// The body of an HTTP answer as JSON; null if there is none.
pub fn curl(run: Run<'_>, url: &str, body: Option<&Value>) -> Value {
    let post = ["-H", "Content-Type: application/json", "--data-binary", "@-"];
    let args =
        [&["-s", "--noproxy", "*", url][..], if body.is_some() { &post } else { &[] }].concat();
    let input = body.map(Value::to_string).unwrap_or_default();
    serde_json::from_slice(&run("curl", &args, input.as_bytes())).unwrap_or_default()
}

impl<'a> Browser<'a> {
    /// Opens a window through the chromedriver that listens on this port.
    pub fn start(run: Run<'a>, port: u16) -> Self {
        let driver = format!("http://127.0.0.1:{port}");
        wait("chromedriver", || {
            curl(run, &format!("{driver}/status"), None)["value"]["ready"] == true
        });
        let args = "--headless --disable-gpu --disable-quic --no-first-run --no-proxy-server --disable-background-networking --disable-component-update --disable-sync --disable-dev-shm-usage --window-size=1200,1000";
        let mut args: Vec<&str> = args.split(' ').collect();
        // Chromium's sandbox refuses root.
        args.extend(nix::unistd::geteuid().is_root().then_some("--no-sandbox"));
        let options = json!({"goog:chromeOptions": {"args": args}, "acceptInsecureCerts": true});
        let started = curl(
            run,
            &format!("{driver}/session"),
            Some(&json!({"capabilities": {"alwaysMatch": options}})),
        );
        let id = started["value"]["sessionId"].as_str().unwrap_or_else(|| panic!("{started}"));
        Self { run, session: format!("{driver}/session/{id}") }
    }

    pub fn send(&self, command: &str, body: Value) -> Value {
        let value =
            curl(self.run, &format!("{}/{command}", self.session), Some(&body))["value"].take();
        assert!(value.get("error").is_none(), "{command} {body}: {value}");
        value
    }

    pub fn evaluate(&self, expression: &str) -> Value {
        self.send("execute/sync", json!({"script": format!("return {expression}"), "args": []}))
    }

    /// The visible text of the first element that matches; empty if there is none.
    pub fn text_of(&self, selector: &str) -> String {
        let text = self.evaluate(&format!("document.querySelector({selector:?})?.innerText"));
        text.as_str().unwrap_or_default().to_owned()
    }

    pub fn text(&self) -> String {
        self.text_of("body")
    }

    pub fn wait_text(&self, wanted: &str) {
        wait(&format!("the page to show {wanted:?}"), || self.text().contains(wanted));
    }

    /// Clicks with the mouse, and holds its button down for `hold_ms`.
    pub fn click(&self, selector: &str, hold_ms: u64) {
        let element = self.send("element", json!({"using": "css selector", "value": selector}));
        let actions = json!([
            {"type": "pointerMove", "origin": element, "x": 0, "y": 0},
            {"type": "pointerDown", "button": 0},
            {"type": "pause", "duration": hold_ms},
            {"type": "pointerUp", "button": 0},
        ]);
        let mouse = json!({"type": "pointer", "id": "mouse", "actions": actions});
        self.send("actions", json!({"actions": [mouse]}));
    }

    /// Checks that the page fits a phone in dark mode and a desktop, and takes a screenshot of each.
    pub fn look(&self, name: &str) {
        for (width, scheme, device) in [(390, "dark", "phone"), (1200, "light", "desktop")] {
            self.emulate(width, scheme);
            wait("the page to fit", || {
                self.evaluate("document.documentElement.scrollWidth <= innerWidth") == true
            });
            self.screenshot(&format!("{name}-{device}"));
        }
    }

    pub fn type_keys(&self, keys: &str) {
        let press = |key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key}));
        let actions: Vec<Value> = keys.chars().flat_map(press).collect();
        self.send(
            "actions",
            json!({"actions": [{"type": "key", "id": "keyboard", "actions": actions}]}),
        );
    }

    /// Presses Tab until the link or button with this text has the focus, and then Enter.
    pub fn press(&self, text: &str) {
        let is_reached = (0..30).any(|_| {
            self.type_keys("\u{e004}");
            self.evaluate("document.activeElement.textContent") == text
        });
        assert!(is_reached, "the keyboard does not reach {text:?}");
        self.type_keys("\u{e007}");
    }

    pub fn emulate(&self, width: u32, scheme: &str) {
        let cdp = |cmd: &str, params| {
            self.send("goog/cdp/execute", json!({"cmd": cmd, "params": params}))
        };
        cdp(
            "Emulation.setDeviceMetricsOverride",
            json!({"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false}),
        );
        cdp(
            "Emulation.setEmulatedMedia",
            json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]}),
        );
    }

    /// Saves the whole page as `NAME.png` in the folder that the variable `SCREENSHOTS` names.
    pub fn screenshot(&self, name: &str) {
        let Some(folder) = std::env::var_os("SCREENSHOTS") else { return };
        let clip = self.evaluate("{x: 0, y: 0, width: innerWidth, height: document.documentElement.scrollHeight, scale: 1}");
        let shot = self.send("goog/cdp/execute", json!({"cmd": "Page.captureScreenshot", "params": {"captureBeyondViewport": true, "clip": clip}}));
        let png = (self.run)("base64", &["-d"], shot["data"].as_str().unwrap().as_bytes());
        fs::write(Path::new(&folder).join(format!("{name}.png")), png).unwrap();
    }
}
