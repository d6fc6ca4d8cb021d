//! The page that lists the links between sites.

use askama::Template;
use wmall_proto::network::Link;

use crate::{Head, render};

#[derive(Template)]
#[template(path = "network.html")]
struct NetworkPageTemplate<'a> {
    title: &'static str,
    head: Head<'a>,
    links: &'a [&'a Link],
}

/// Renders the round trip, loss and MTU of each link.
pub fn network_page(head: Head<'_>, links: &[&Link]) -> String {
    render(&NetworkPageTemplate {
        title: crate::word("Network"),
        head,
        links,
    })
}
