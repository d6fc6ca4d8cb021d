//! A page with a single message, such as "not found" or "sign in".

use askama::Template;

use crate::render;

#[derive(Template)]
#[template(path = "message.html")]
struct MessagePageTemplate<'a> {
    title: &'a str,
    text: &'a str,
    command: &'a str,
}

/// Renders a message page. `command` is a suggested command and may be empty.
pub fn message_page(title: &str, text: &str, command: &str) -> String {
    render(&MessagePageTemplate {
        title,
        text,
        command,
    })
}
