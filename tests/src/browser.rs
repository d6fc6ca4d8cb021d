//! An HTTP client of a devnet's explorer.

use std::io::{Read, Write};
use std::path::Path;

use serde_json::Value;

/// A visitor of the explorer, with its cookies.
pub struct Browser {
    host: String,
    cookies: String,
    /// The media type to send in the `Accept` header.
    pub accept: &'static str,
}

impl Browser {
    /// Returns an anonymous visitor that requests JSON.
    pub fn new(devnet: &Path) -> Self {
        let url = std::fs::read_to_string(devnet.join("explorer.url")).unwrap();
        Self {
            host: url.trim().trim_start_matches("http://").into(),
            cookies: String::new(),
            accept: "application/json",
        }
    }

    /// Returns a browser that is signed in to the explorer. `sign` receives the login challenge and
    /// returns the signed response. Also asserts that a browser without this one's cookies cannot
    /// sign in with that response.
    pub fn signed_in(devnet: &Path, sign: impl FnOnce(&str) -> String) -> Self {
        let mut this = Self::new(devnet);
        let (head, page) = this.request("GET /login", "");
        this.keep_cookies(&head);

        let page: Value = serde_json::from_slice(&page).unwrap();
        let form = format!(
            "response={}",
            sign(page["challenge"].as_str().unwrap()).trim()
        );

        assert!(
            Self::new(devnet)
                .request("POST /login", &form)
                .0
                .contains(" 403 ")
        );

        this.keep_cookies(&this.request("POST /login", &form).0);
        this
    }

    /// Returns the head and the body of the response.
    pub fn request(&self, line: &str, form: &str) -> (String, Vec<u8>) {
        let Self {
            host,
            cookies,
            accept,
        } = self;

        let mut stream = std::net::TcpStream::connect(host).unwrap();
        let headers = format!(
            "Host: {host}\r\nCookie: {cookies}\r\nAccept: {accept}\r\nContent-Length: {}",
            form.len()
        );
        stream
            .write_all(format!("{line} HTTP/1.0\r\n{headers}\r\n\r\n{form}").as_bytes())
            .unwrap();

        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        let body = response.split_off(
            response
                .windows(4)
                .position(|end| end == b"\r\n\r\n")
                .unwrap()
                + 4,
        );
        (String::from_utf8(response).unwrap(), body)
    }

    fn keep_cookies(&mut self, head: &str) {
        let cookies = head
            .lines()
            .filter_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
        self.cookies = Vec::from_iter(cookies).join("; ");
    }

    /// Returns the body of a page, which must exist.
    pub fn get_body(&self, path: &str) -> Vec<u8> {
        let (head, body) = self.request(&format!("GET {path}"), "");
        assert!(
            head.contains(" 200 "),
            "{path}: {head}{}",
            String::from_utf8_lossy(&body)
        );
        body
    }

    /// Returns a page as JSON.
    pub fn get_json(&self, path: &str) -> Value {
        serde_json::from_slice(&self.get_body(path)).unwrap()
    }
}
