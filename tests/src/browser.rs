//! A minimal driver for headless Chromium, using the DevTools protocol.
//!
//! Console messages are recorded so that tests can assert that a page raised no errors.

use std::io::{BufRead, BufReader, PipeWriter, Write};
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

/// The timeout for a response from the browser, with margin for a busy host.
const TIMEOUT: Duration = Duration::from_secs(120);

/// An emulated screen.
#[derive(Debug, Clone, Copy)]
pub struct Screen {
    /// Width in CSS pixels.
    pub width: u32,
    /// Height in CSS pixels.
    pub height: u32,
    /// Emulates a phone with a touchscreen.
    pub phone: bool,
    /// Emulates a preference for dark mode.
    pub dark: bool,
}

/// A desktop screen.
pub const DESKTOP: Screen = Screen {
    width: 1400,
    height: 900,
    phone: false,
    dark: false,
};
/// A phone in dark mode.
pub const PHONE: Screen = Screen {
    width: 390,
    height: 844,
    phone: true,
    dark: true,
};
/// The narrowest screen that the HTML report supports.
pub const NARROW_PHONE: Screen = Screen {
    width: 320,
    height: 844,
    phone: true,
    dark: false,
};

/// Creates a temporary directory that the browser can read. The Chromium snap has a private /tmp
/// and cannot read hidden directories.
pub fn readable_directory() -> TempDir {
    if !crate::host::which("chromium").ends_with("snap/bin/chromium") {
        return tempfile::tempdir().unwrap();
    }
    let common = std::env::home_dir().unwrap().join("snap/chromium/common");
    std::fs::create_dir_all(&common).unwrap();
    tempfile::tempdir_in(common).unwrap()
}

/// A browser with one tab.
#[derive(Debug)]
pub struct Browser {
    child: duct::Handle,
    input: PipeWriter,
    messages: Receiver<Value>,
    session: Option<String>,
    last_id: u64,
    console: Vec<String>,
    profile: TempDir,
}

impl Browser {
    /// Starts Chromium, which `./quickstart test` installs.
    pub fn start() -> Self {
        let profile = readable_directory();
        let (commands, input) = std::io::pipe().unwrap();
        let (responses, response_writer) = std::io::pipe().unwrap();
        let child = duct::cmd!(
            "sh",
            "-c",
            // Chromium reads commands from file descriptor 3 and writes responses to 4.
            "exec chromium \"$@\" 3<&0 4>&1 0</dev/null 1>/dev/null 2>\"$0\"",
            profile.path().join("chromium.log"),
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            // Chromium resolves Google hosts despite the options above.
            "--host-resolver-rules=MAP * ~NOTFOUND",
            "--hide-scrollbars",
            "--remote-debugging-pipe",
            format!("--user-data-dir={}", profile.path().display()),
        )
        .env("TMPDIR", profile.path())
        .stdin_file(commands)
        .stdout_file(response_writer)
        .unchecked()
        .start()
        .unwrap();
        let (sender, messages) = channel();
        let mut output = BufReader::new(responses);
        std::thread::spawn(move || {
            let mut message = Vec::new();
            while output
                .read_until(0, &mut message)
                .is_ok_and(|read| read > 0)
            {
                message.pop();
                let Ok(value) = serde_json::from_slice(&message) else {
                    break;
                };
                if sender.send(value).is_err() {
                    break;
                }
                message.clear();
            }
        });
        let mut browser = Self {
            child,
            input,
            messages,
            session: None,
            last_id: 0,
            console: Vec::new(),
            profile,
        };
        let target = browser.call("Target.createTarget", &json!({ "url": "about:blank" }));
        let attach = json!({ "targetId": target["targetId"], "flatten": true });
        let session = browser.call("Target.attachToTarget", &attach);
        browser.session = session["sessionId"].as_str().map(str::to_owned);
        for domain in ["Page", "Runtime", "Log", "Accessibility"] {
            browser.call(&format!("{domain}.enable"), &json!({}));
        }
        browser
    }

    /// Opens a file and waits until it has loaded.
    pub fn open(&mut self, file: &Path, screen: Screen) {
        self.resize(screen);
        self.call(
            "Emulation.setTouchEmulationEnabled",
            &json!({ "enabled": screen.phone }),
        );
        self.emulate_media("", screen.dark);
        let navigated = self.call(
            "Page.navigate",
            &json!({ "url": format!("file://{}", file.display()) }),
        );
        assert_eq!(navigated.get("errorText"), None, "{}", file.display());
        while self.next()["method"] != "Page.loadEventFired" {}
    }

    /// Changes the screen size while the page stays open.
    pub fn resize(&mut self, screen: Screen) {
        let Screen {
            width,
            height,
            phone,
            ..
        } = screen;
        let metrics =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": phone });
        self.call("Emulation.setDeviceMetricsOverride", &metrics);
    }

    /// Emulates a CSS media type such as `print`. An empty string means the screen.
    pub fn emulate_media(&mut self, medium: &str, dark: bool) {
        let scheme = json!([{ "name": "prefers-color-scheme", "value": if dark { "dark" } else { "light" } }]);
        self.call(
            "Emulation.setEmulatedMedia",
            &json!({ "media": medium, "features": scheme }),
        );
    }

    /// Evaluates a JavaScript expression and awaits promises.
    pub fn eval(&mut self, expression: &str) -> Value {
        let request =
            json!({ "expression": expression, "returnByValue": true, "awaitPromise": true });
        let response = self.call("Runtime.evaluate", &request);
        assert_eq!(response.get("exceptionDetails"), None, "{expression}");
        response["result"]["value"].clone()
    }

    /// Moves the mouse.
    pub fn move_mouse(&mut self, x: f64, y: f64) {
        self.call(
            "Input.dispatchMouseEvent",
            &json!({ "type": "mouseMoved", "x": x, "y": y }),
        );
    }

    /// Taps the screen.
    pub fn tap(&mut self, x: f64, y: f64) {
        let point = json!([{ "x": x, "y": y }]);
        self.call(
            "Input.dispatchTouchEvent",
            &json!({ "type": "touchStart", "touchPoints": point }),
        );
        self.call(
            "Input.dispatchTouchEvent",
            &json!({ "type": "touchEnd", "touchPoints": [] }),
        );
    }

    /// Presses a key, such as `Tab` or `ArrowRight`.
    pub fn press(&mut self, key: &str) {
        for kind in ["rawKeyDown", "keyUp"] {
            let code = match key {
                "Tab" => 9,
                "Enter" => 13,
                "ArrowLeft" => 37,
                "ArrowUp" => 38,
                "ArrowRight" => 39,
                "ArrowDown" => 40,
                _ => 0,
            };
            let mut event =
                json!({ "type": kind, "key": key, "code": key, "windowsVirtualKeyCode": code });
            // Buttons react to the character that Enter produces, not to the key itself.
            if (kind, key) == ("rawKeyDown", "Enter") {
                (event["type"], event["text"]) = ("keyDown".into(), "\r".into());
            }
            self.call("Input.dispatchKeyEvent", &event);
        }
    }

    /// Returns the role and name of each element in the accessibility tree.
    pub fn accessible_elements(&mut self) -> Vec<(String, String)> {
        let tree = self.call("Accessibility.getFullAXTree", &json!({}));
        let nodes = tree["nodes"].as_array().cloned().unwrap_or_default();
        let visible = nodes.iter().filter(|node| node["ignored"] == false);
        let text = |value: &Value| value["value"].as_str().unwrap_or_default().to_owned();
        visible
            .map(|node| (text(&node["role"]), text(&node["name"])))
            .collect()
    }

    /// Prints the page and returns the size of the encoded PDF.
    pub fn print(&mut self) -> usize {
        let printed = self.call("Page.printToPDF", &json!({ "printBackground": false }));
        printed["data"].as_str().map_or(0, str::len)
    }

    /// Returns the console messages since the last call, including errors.
    pub fn console(&mut self) -> Vec<String> {
        // Once this call returns, all earlier messages have arrived.
        self.eval("0");
        std::mem::take(&mut self.console)
    }

    fn call(&mut self, method: &str, params: &Value) -> Value {
        self.last_id += 1;
        let mut message = json!({ "id": self.last_id, "method": method, "params": params });
        if let Some(session) = &self.session {
            message["sessionId"] = json!(session);
        }
        let mut bytes = serde_json::to_vec(&message).unwrap();
        bytes.push(0);
        let written = self
            .input
            .write_all(&bytes)
            .and_then(|()| self.input.flush());
        assert!(
            written.is_ok(),
            "Chromium is missing or has stopped. `./quickstart test` installs it.\n{}",
            self.log()
        );
        loop {
            let response = self.next();
            if response["id"] == self.last_id {
                assert_eq!(response.get("error"), None, "{method}");
                return response["result"].clone();
            }
        }
    }

    fn next(&mut self) -> Value {
        let message = self.messages.recv_timeout(TIMEOUT).unwrap_or_else(|error| {
            panic!(
                "no response from Chromium ({error}). `./quickstart test` installs it.\n{}",
                self.log()
            )
        });
        if let Some("Runtime.exceptionThrown" | "Runtime.consoleAPICalled" | "Log.entryAdded") =
            message["method"].as_str()
        {
            self.console.push(message["params"].to_string());
        }
        message
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.profile.path().join("chromium.log")).unwrap_or_default()
    }
}

impl Drop for Browser {
    /// Waits for every Chromium process to exit before the profile directory is deleted.
    fn drop(&mut self) {
        let closed = self
            .input
            .write_all(b"{\"id\":0,\"method\":\"Browser.close\"}\0")
            .and_then(|()| self.input.flush());
        // The pipe closes when the last process exits.
        while closed.is_ok() && self.messages.recv_timeout(TIMEOUT).is_ok() {}
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
