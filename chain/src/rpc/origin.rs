//! Decides which `Origin` headers the RPC server accepts. Any page open in a browser could otherwise make calls.

use std::net::IpAddr;

/// Where a request comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestOrigin {
    /// A program. Some WebSocket libraries send the server's own address as the origin.
    Program,
    /// A page that `rpc.allowed_origins` lists.
    Allowed,
    /// Any other web page.
    Foreign,
}

impl RequestOrigin {
    /// Classifies a request by its `Origin` and `Host` headers.
    ///
    /// A request whose origin equals its host counts as coming from a program. If the server
    /// requires no token, that host must also be a loopback address, because a foreign page can
    /// make its own domain resolve to this machine (DNS rebinding).
    pub(super) fn classify(
        origin: Option<&str>,
        host: &str,
        allowed: &[String],
        needs_token: bool,
    ) -> Self {
        let Some(origin) = origin else {
            return Self::Program;
        };

        let is_own = origin
            .split_once("://")
            .is_some_and(|(_, own)| own.eq_ignore_ascii_case(host));
        if is_own && (needs_token || is_loopback(host)) {
            Self::Program
        } else if allowed
            .iter()
            .any(|allowed| allowed.eq_ignore_ascii_case(origin))
        {
            Self::Allowed
        } else {
            Self::Foreign
        }
    }
}

fn is_loopback(host: &str) -> bool {
    let name = host
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok())
        .map_or(host, |(name, _)| name);
    name.eq_ignore_ascii_case("localhost")
        || name
            .trim_matches(['[', ']'])
            .parse::<IpAddr>()
            .is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::RequestOrigin::{self, Allowed, Foreign, Program};

    #[test]
    fn only_own_host_and_listed_origins_are_accepted() {
        for (origin, host, without_token, with_token) in [
            ("http://127.0.0.1:8600", "127.0.0.1:8600", Program, Program),
            ("http://[::1]:8600", "[::1]:8600", Program, Program),
            ("http://localhost", "localhost", Program, Program),
            (
                "http://rebound.example:8600",
                "rebound.example:8600",
                Foreign,
                Program,
            ),
            ("http://127.0.0.1:3000", "127.0.0.1:8600", Foreign, Foreign),
            ("null", "127.0.0.1:8600", Foreign, Foreign),
            ("https://shop.example", "127.0.0.1:8600", Allowed, Allowed),
            (
                "https://shop.example.org",
                "127.0.0.1:8600",
                Foreign,
                Foreign,
            ),
        ] {
            let found = [false, true].map(|token| {
                RequestOrigin::classify(Some(origin), host, &["https://shop.example".into()], token)
            });
            assert_eq!(found, [without_token, with_token], "{origin}");
        }
    }
}
