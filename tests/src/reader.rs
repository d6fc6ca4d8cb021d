//! A dashboard client that behaves like a browser.

use std::time::Duration;

use crate::http_get_raw;

/// Time limit for loading a page.
const PAGE_LOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// A dashboard visitor, signed in or anonymous.
pub struct DashboardClient {
    /// Address of the dashboard.
    pub address: String,
    /// Session cookie as `name=value`; empty if not signed in.
    pub cookie: String,
}

impl DashboardClient {
    /// Signs in with a link from `wmall dashboard`.
    pub fn sign_in(link: &str) -> Self {
        let (address, path) = link
            .strip_prefix("http://")
            .unwrap()
            .split_once('/')
            .unwrap();
        let anonymous = Self {
            address: address.into(),
            cookie: String::new(),
        };

        let (status, answer) = anonymous.get(&format!("/{path}"));
        assert_eq!(status, 303, "{answer}");

        let cookie = answer
            .lines()
            .find_map(|line| line.strip_prefix("set-cookie: "))
            .unwrap();
        assert!(
            cookie.contains("HttpOnly") && cookie.contains("SameSite=Lax"),
            "{cookie}"
        );

        let cookie = cookie.split(';').next().unwrap().to_string();
        Self {
            cookie,
            ..anonymous
        }
    }

    /// Requests `path` and returns the HTTP status and the raw response.
    pub fn get(&self, path: &str) -> (u16, String) {
        let cookie = format!("Cookie: {}\r\n", self.cookie);
        let text = http_get_raw(&self.address, path, &cookie, PAGE_LOAD_TIMEOUT).unwrap();
        (text.split(' ').nth(1).unwrap().parse().unwrap(), text)
    }

    /// Requests `path`, asserts status 200, and returns the raw response.
    pub fn page(&self, path: &str) -> String {
        let (status, text) = self.get(path);
        assert_eq!(status, 200, "{path}: {text}");
        text
    }
}
