//! Headless Chromium on a host of the lab, driven over WebDriver.

use std::{fs, path::Path};

use conclave_lab::{Host, Process};
use serde_json::{Value, json};

use crate::cases::stand;

const DRIVER: &str = "http://127.0.0.1:9515";

pub struct Browser<'a> {
    host: &'a Host,
    session: String,
    _driver: Process,
}

/// The body of an HTTP answer as JSON; null if there is none.
pub fn curl(host: &Host, url: &str, body: Option<&Value>) -> Value {
    let post = ["-H", "Content-Type: application/json", "--data-binary", "@-"];
    let args =
        [&["-s", "--noproxy", "*", url][..], if body.is_some() { &post } else { &[] }].concat();
    let input = body.map(Value::to_string).unwrap_or_default();
    let output = host.run_within(stand::SOON, "curl", &args, input.as_bytes()).unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

impl<'a> Browser<'a> {
    pub fn start(host: &'a Host) -> Self {
        let home = host.dir().display().to_string();
        let driver = host
            .spawn(
                "chromedriver",
                &["--port=9515"],
                &[("HOME", &home)],
                &host.dir().join("driver.log"),
            )
            .unwrap();
        stand::wait("chromedriver", || {
            curl(host, &format!("{DRIVER}/status"), None)["value"]["ready"] == true
        });
        // The lab runs as root, and Chromium's sandbox refuses root.
        let args = "--headless --no-sandbox --disable-gpu --disable-quic --no-first-run --no-proxy-server --disable-background-networking --disable-component-update --disable-sync --disable-dev-shm-usage --window-size=1200,1000";
        let options = json!({"goog:chromeOptions": {"args": args.split(' ').collect::<Vec<_>>()}, "acceptInsecureCerts": true});
        let started = curl(
            host,
            &format!("{DRIVER}/session"),
            Some(&json!({"capabilities": {"alwaysMatch": options}})),
        );
        let id = started["value"]["sessionId"].as_str().unwrap_or_else(|| panic!("{started}"));
        Self { host, session: format!("{DRIVER}/session/{id}"), _driver: driver }
    }

    pub fn send(&self, command: &str, body: Value) -> Value {
        let value =
            curl(self.host, &format!("{}/{command}", self.session), Some(&body))["value"].take();
        assert!(value.get("error").is_none(), "{command} {body}: {value}");
        value
    }

    pub fn evaluate(&self, expression: &str) -> Value {
        self.send("execute/sync", json!({"script": format!("return {expression}"), "args": []}))
    }

    pub fn wait_text(&self, wanted: &str) {
        let is_shown =
            || self.evaluate("document.body.innerText").as_str().unwrap().contains(wanted);
        stand::wait(&format!("the page to show {wanted:?}"), is_shown);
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
        let png =
            self.host.run("base64", &["-d"], shot["data"].as_str().unwrap().as_bytes()).unwrap();
        fs::write(Path::new(&folder).join(format!("{name}.png")), png.stdout).unwrap();
    }
}
