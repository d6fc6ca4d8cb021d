//! The parts from which pages are composed. All text is escaped.

use askama::Template;
use wmall_insight::tables::Table;

use crate::render;

#[derive(Template)]
#[template(path = "table.html")]
struct TableTemplate<'a> {
    table: &'a Table,
    link: Option<&'a str>,
}

/// Renders a table, or nothing if it has no rows. With `link`, the first cell of each row links to
/// that path followed by the cell's text.
pub(crate) fn table(table: &Table, link: Option<&str>) -> String {
    render(&TableTemplate { table, link })
}

#[derive(Template)]
#[template(
    ext = "html",
    source = "{% for part in text.split('`') %}{% if loop.index % 2 == 0 %}<code>{{ part }}</code>{% else %}{{ part }}{% endif %}{% endfor %}"
)]
struct Prose<'a> {
    text: &'a str,
}

/// Renders a text in which backticks mark code.
pub(crate) fn render_text_with_code_spans(text: &str) -> String {
    render(&Prose { text })
}

pub(crate) fn paragraph(text: &str) -> String {
    format!("<p>{}</p>", render_text_with_code_spans(text))
}

#[derive(Template)]
#[template(path = "section.html")]
struct Section<'a> {
    id: &'a str,
    title: &'a str,
    html: &'a str,
}

/// Renders a card. An empty card is hidden, but stays in the page so that a live update can fill
/// it.
pub(crate) fn section(id: &str, title: &str, html: &str) -> String {
    render(&Section { id, title, html })
}
