//! Headless Chromium, driven over the WebDriver protocol.

use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use crate::daemon::Daemon;
use crate::ports::free_port;
use crate::programs::require;
use crate::wait::{DEADLINE, wait_for};

/// A name that the browser resolves to 127.0.0.1. Unlike that address, it is not a secure context.
pub const OTHER_HOST: &str = "node.test";

/// Keys as WebDriver encodes them.
pub const ENTER: char = '\u{e007}';
pub const CONTROL: char = '\u{e009}';

/// A browser with one page.
#[derive(Debug)]
pub struct Browser {
    driver: Daemon,
    address: SocketAddr,
    session: String,
}

impl Browser {
    /// Starts a browser with its files in `dir`.
    ///
    /// # Errors
    /// If a program is missing or does not start.
    pub fn start(dir: &Path) -> Result<Browser> {
        require("chromium", "chromium")?;
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()?));
        let arguments = vec![OsString::from(format!("--port={}", address.port()))];
        let program = require("chromedriver", "chromium-driver")?;
        // The profile, the caches and the crash reports go there.
        let directories = ["HOME", "TMPDIR", "XDG_CACHE_HOME", "XDG_CONFIG_HOME"];
        let environment = directories.map(|name| (name.into(), dir.into()));
        let mut driver = Daemon::new(program, arguments, dir.join("chromedriver"))
            .with_environment(environment.to_vec());
        driver.start()?;
        let mut browser = Browser {
            driver,
            address,
            session: String::new(),
        };
        wait_for("chromedriver", || {
            browser.driver.check_alive()?;
            Ok(browser.request("GET", "/status", "").ok())
        })?;
        // No other name resolves, so Chromium's own services reach nothing.
        let resolver = format!(
            "--host-resolver-rules=MAP {OTHER_HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
        );
        // Chromium exits when its pipe to the driver closes. With a port instead, it would outlive a killed test.
        let options = json!({"args": [
            "--headless=new", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--no-proxy-server",
            "--disable-component-update", resolver
        ]});
        let capabilities = json!({"capabilities": {"alwaysMatch": {
            "goog:chromeOptions": options,
            "goog:loggingPrefs": {"browser": "ALL"}
        }}});
        let created = browser.command("", &capabilities)?;
        let session = created["sessionId"].as_str().context("no session")?;
        browser.session = format!("/{session}");
        Ok(browser)
    }

    /// Opens a page, and waits until it is loaded.
    ///
    /// # Errors
    /// If that fails.
    pub fn open(&self, url: &str) -> Result<()> {
        self.command("/url", &json!({"url": url})).map(drop)
    }

    /// Returns the value of a JavaScript expression in the page.
    ///
    /// # Errors
    /// If the expression fails.
    pub fn value(&self, expression: &str) -> Result<Value> {
        let script = json!({"script": format!("return {expression}"), "args": []});
        self.command("/execute/sync", &script)
    }

    /// Waits until a JavaScript expression in the page is true.
    ///
    /// # Errors
    /// If the expression fails or stays false.
    pub fn wait_until(&self, expression: &str) -> Result<()> {
        wait_for(expression, || {
            Ok((self.value(expression)? == true).then_some(()))
        })
    }

    /// Presses keys together, and releases them.
    ///
    /// # Errors
    /// If the browser does not reply.
    pub fn press(&self, keys: &[char]) -> Result<()> {
        let all = |action| {
            keys.iter()
                .map(move |key| json!({"type": action, "value": key}))
        };
        let actions: Vec<Value> = all("keyDown").chain(all("keyUp").rev()).collect();
        let keyboard = json!({"type": "key", "id": "keyboard", "actions": actions});
        self.command("/actions", &json!({"actions": [keyboard]}))
            .map(drop)
    }

    /// Sets the size of the page, in pixels. Unlike a window, it can be as narrow as a phone.
    ///
    /// # Errors
    /// If the browser does not reply.
    pub fn set_viewport(&self, width: u32, height: u32) -> Result<()> {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        let command = json!({"cmd": "Emulation.setDeviceMetricsOverride", "params": size});
        self.command("/goog/cdp/execute", &command).map(drop)
    }

    /// Writes a picture of the page to a file (PNG).
    ///
    /// # Errors
    /// If that fails.
    pub fn take_picture(&self, file: &Path, width: u32, height: u32) -> Result<()> {
        self.command("/window/rect", &json!({"width": width, "height": height}))?;
        let path = format!("/session{}/screenshot", self.session);
        let answer = self.request("GET", &path, "")?;
        let picture = answer["value"].as_str().context("no picture")?;
        Ok(fs::write(file, BASE64_STANDARD.decode(picture)?)?)
    }

    /// Returns the messages in the browser's console since the last call, without those of its own start page.
    ///
    /// # Errors
    /// If the browser does not reply.
    pub fn console(&self) -> Result<Vec<String>> {
        let entries = self.command("/se/log", &json!({"type": "browser"}))?;
        let entries = entries.as_array().context("no list")?;
        let entries = entries.iter().map(Value::to_string);
        Ok(entries.filter(|it| !it.contains("chrome://")).collect())
    }

    fn command(&self, path: &str, body: &Value) -> Result<Value> {
        let path = format!("/session{}{path}", self.session);
        Ok(self.request("POST", &path, &body.to_string())?["value"].take())
    }

    /// Returns the JSON of the reply. The driver keeps the connection open, so its length is needed.
    fn request(&self, method: &str, path: &str, body: &str) -> Result<Value> {
        let mut stream = TcpStream::connect(self.address)?;
        stream.set_read_timeout(Some(DEADLINE))?;
        let (host, length) = (self.address, body.len());
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}\r\n\r\n{body}"
        )?;
        let mut reader = BufReader::new(stream);
        let mut status = String::new();
        reader.read_line(&mut status)?;
        let mut length = 0;
        loop {
            let mut line = String::new();
            reader.read_line(&mut line)?;
            match line.trim().split_once(':') {
                Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                    length = value.trim().parse()?;
                }
                Some(_) => {}
                None => break,
            }
        }
        let mut reply = vec![0; length];
        reader.read_exact(&mut reply)?;
        let reply = String::from_utf8(reply)?;
        ensure!(status.contains(" 200 "), "{method} {path}: {status}{reply}");
        Ok(serde_json::from_str(&reply)?)
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Waits until Chromium has exited, as its directory is removed next. A drop cannot return an error.
        let _ = self.request("DELETE", &format!("/session{}", self.session), "");
    }
}
