//! Renders pages as HTML or JSON, for the dashboard, the explorer and the wallet. It does no I/O.

#![warn(missing_docs)]

mod document;
mod form;
mod plot;
#[doc(hidden)]
pub mod translation;

use askama::Template;
use time::OffsetDateTime;
use time::macros::format_description;

pub use self::document::{Block, Card, Cell, Document, Frame, Language};
pub use self::form::{Field, Form};
pub use self::plot::{Plot, Shape};

/// The style sheet, served at [`STYLE_PATH`].
pub const STYLE: &str = include_str!("../assets/style.css");
/// The live-update script, served at [`SCRIPT_PATH`].
pub const SCRIPT: &str = include_str!("../assets/live.js");
/// URL path of the style sheet.
pub const STYLE_PATH: &str = "/style.css";
/// URL path of the script.
pub const SCRIPT_PATH: &str = "/live.js";

/// Renders a template. Its values are already strings, so rendering cannot fail.
pub fn render(template: &impl Template) -> String {
    template.render().unwrap_or_else(|error| error.to_string())
}

/// Formats milliseconds since the Unix epoch in UTC, as `2026-12-23 12:50:00`.
pub fn show_time(ms: u64) -> String {
    let time = OffsetDateTime::from_unix_timestamp((ms / 1000) as i64).ok();
    let format = format_description!("[year]-[month]-[day] [hour]:[minute]:[second]");
    time.and_then(|time| time.format(format).ok())
        .unwrap_or_else(|| "never".into())
}
