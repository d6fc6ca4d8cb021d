//! Pages as data: a [`Document`] renders as HTML and as JSON, so that both forms always have the
//! same content.
//!
//! Every figure, fact and column has a key in snake case. The key is the field name in JSON. In
//! HTML it becomes the label, with spaces for underscores.

use askama::Template;
use serde_json::{Map, Value, json};

use crate::form::Form;
use crate::plot::Plot;
use crate::render;

/// A value, with its text for HTML and its form for JSON.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Cell {
    pub(crate) text: String,
    pub(crate) class: &'static str,
    pub(crate) href: Option<String>,
    pub(crate) value: Value,
    pub(crate) image: Option<String>,
}

impl Cell {
    /// Creates a cell whose text is also its JSON value.
    pub fn text(text: impl ToString) -> Self {
        Self::new(text.to_string(), text.to_string())
    }

    /// Creates a cell that shows `text` in HTML and has `value` in JSON.
    pub fn new(text: impl ToString, value: impl Into<Value>) -> Self {
        Self {
            text: text.to_string(),
            value: value.into(),
            ..Self::default()
        }
    }

    /// Makes the text a link to a path of the same site.
    #[must_use]
    pub fn link(self, href: impl Into<String>) -> Self {
        Self {
            href: Some(href.into()),
            ..self
        }
    }

    /// Shows a small image of the same site before the text.
    #[must_use]
    pub fn image(self, image: Option<String>) -> Self {
        Self { image, ..self }
    }

    /// Sets the CSS classes, such as `number`, `id`, `badge` or `danger`.
    #[must_use]
    pub fn class(self, class: &'static str) -> Self {
        Self { class, ..self }
    }
}

/// One tile of [`Block::Cards`].
#[derive(Debug, Clone, PartialEq)]
pub struct Card {
    /// The path of an image on the same site.
    pub image: Option<String>,
    /// Values that need no label. Their keys appear only in JSON.
    pub facts: Vec<(&'static str, Cell)>,
}

/// A part of a section.
#[derive(Debug, Clone, PartialEq)]
pub enum Block {
    /// A paragraph.
    Text(String),
    /// A paragraph that needs attention. JSON lists these under `notices`.
    Notice(String),
    /// Text to copy, with its key.
    Code(&'static str, String),
    /// A few prominent figures.
    Figures(Vec<(&'static str, Cell)>),
    /// Labelled values.
    Facts(Vec<(&'static str, Cell)>),
    /// A table. `empty` is shown if it has no rows.
    #[expect(missing_docs, reason = "the variant's description covers its fields")]
    Table {
        key: &'static str,
        columns: Vec<&'static str>,
        rows: Vec<Vec<Cell>>,
        empty: &'static str,
    },
    /// A grid of tiles. `empty` is shown if there are none.
    #[expect(missing_docs, reason = "the variant's description covers its fields")]
    Cards {
        key: &'static str,
        cards: Vec<Card>,
        empty: &'static str,
    },
    /// A description of some images, and their paths on the same site. JSON lists the paths under
    /// `images`.
    Images(String, Vec<String>),
    /// A chart.
    Chart(Plot),
    /// A form. It is not part of the JSON.
    Form(Form),
    /// Links as buttons, each with its key. JSON lists these under `links`.
    Links(Vec<(&'static str, String)>),
    /// A QR code, as rows of dark and light modules.
    Qr(Vec<Vec<bool>>),
}

impl Block {
    /// A paragraph.
    pub fn text(text: impl Into<String>) -> Self {
        Self::Text(text.into())
    }

    /// A table whose rows have one cell per column.
    pub fn table<const N: usize>(
        (key, empty): (&'static str, &'static str),
        columns: [&'static str; N],
        rows: impl IntoIterator<Item = [Cell; N]>,
    ) -> Self {
        Self::Table {
            key,
            empty,
            columns: columns.into(),
            rows: rows.into_iter().map(Vec::from).collect(),
        }
    }

    fn add_to_json(&self, all: &mut Map<String, Value>) {
        match self {
            Self::Figures(facts) | Self::Facts(facts) => {
                all.extend(
                    facts
                        .iter()
                        .map(|(key, cell)| (key.to_string(), cell.value.clone())),
                );
            }
            Self::Table {
                key, columns, rows, ..
            } => {
                let field = |(key, cell): (&&str, &Cell)| (key.to_string(), cell.value.clone());
                let row =
                    |row: &Vec<Cell>| Value::Object(columns.iter().zip(row).map(field).collect());
                all.insert(key.to_string(), rows.iter().map(row).collect());
            }
            Self::Cards { key, cards, .. } => {
                let field = |(key, cell): &(&str, Cell)| (key.to_string(), cell.value.clone());
                let card = |card: &Card| Value::Object(card.facts.iter().map(field).collect());
                all.insert(key.to_string(), cards.iter().map(card).collect());
            }
            Self::Images(_, paths) => drop(all.insert("images".into(), json!(paths))),
            Self::Code(key, text) => drop(all.insert(key.to_string(), json!(text))),
            Self::Chart(plot) => drop(all.insert(plot.key.into(), plot.json())),
            Self::Links(links) => {
                links.iter().for_each(|(key, href)| {
                    all.entry("links").or_insert(json!({}))[key] = json!(href)
                });
            }
            Self::Notice(text) => {
                let notices = all.entry("notices").or_insert(json!([])).as_array_mut();
                notices
                    .into_iter()
                    .for_each(|notices| notices.push(json!(text)));
            }
            Self::Text(_) | Self::Form(_) | Self::Qr(_) => {}
        }
    }
}

/// A card on a page.
#[derive(Debug, Clone, PartialEq)]
struct Section {
    title: String,
    blocks: Vec<Block>,
    is_half: bool,
}

/// The content of a page.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Document {
    title: String,
    tabs: Vec<(&'static str, String)>,
    sections: Vec<Section>,
    is_live: bool,
    data: Vec<Block>,
}

/// The header, navigation and footer that surround every page of a site.
#[derive(Debug, Clone, Default)]
pub struct Frame<'a> {
    /// Name of the site.
    pub brand: &'a str,
    /// Labels and paths of the main pages.
    pub pages: Vec<(&'a str, String)>,
    /// The path of this page.
    pub path: &'a str,
    /// Whether the site can be searched now.
    pub has_search: bool,
    /// The label and path of a link to the signed-in user, or to the sign-in page.
    pub user: Option<(String, String)>,
    /// The label and the path of the button that ends the session.
    pub leave: Option<(&'a str, &'a str)>,
    /// A warning about the whole site.
    pub banner: Option<String>,
    /// The text at the bottom.
    pub footer: String,
    /// The URL of the page's JSON form.
    pub json: Option<String>,
}

/// The language of a page's titles, labels and paragraphs.
#[derive(Debug, Clone, Copy)]
pub struct Language {
    /// The language tag, such as `zh-Hans`.
    pub tag: &'static str,
    /// Translates an English title, label or paragraph. The texts of cells never pass through it.
    pub translate: fn(&str) -> &str,
}

#[derive(Template)]
#[template(path = "document.html")]
struct PageTemplate<'a> {
    frame: &'a Frame<'a>,
    document: &'a Document,
    language: Option<Language>,
}

impl PageTemplate<'_> {
    /// Translates a text into the page's language.
    fn t<'t>(&self, text: &'t str) -> &'t str {
        self.language
            .map_or(text, |language| (language.translate)(text))
    }

    fn label(&self, key: &str) -> String {
        let words = key.split('_').map(|word| match word {
            "point" | "wmall" | "evm" | "csv" | "json" | "cid" | "sku" => word.to_uppercase(),
            word => word.into(),
        });
        let text = Vec::from_iter(words).join(" ");
        self.t(&String::from_iter(
            text.chars()
                .take(1)
                .flat_map(char::to_uppercase)
                .chain(text.chars().skip(1)),
        ))
        .into()
    }

    /// Returns the CSS class of a column's heading. A numeric column's heading is right-aligned,
    /// like its cells.
    fn column_class(&self, rows: &[Vec<Cell>], at: &usize) -> &'static str {
        let is_number = |row: &Vec<Cell>| {
            row.get(*at)
                .is_some_and(|cell| cell.class.starts_with("number"))
        };
        if rows.iter().any(is_number) {
            "number"
        } else {
            ""
        }
    }

    /// Returns the SVG path of a QR code's dark modules, offset by a margin of four modules.
    fn qr_path(&self, rows: &[Vec<bool>]) -> String {
        let modules = rows
            .iter()
            .enumerate()
            .flat_map(|(y, row)| row.iter().enumerate().map(move |cell| (y, cell)));
        modules
            .filter(|(_, (_, is_dark))| **is_dark)
            .map(|(y, (x, _))| format!("M{} {}h1v1h-1z", x + 4, y + 4))
            .collect()
    }
}

impl Document {
    /// Starts a page.
    pub fn new(title: impl Into<String>) -> Self {
        Self {
            title: title.into(),
            ..Self::default()
        }
    }

    /// Adds a section as wide as the page. Its title may be empty.
    #[must_use]
    pub fn section(mut self, title: &str, blocks: impl IntoIterator<Item = Block>) -> Self {
        self.sections.push(Section {
            title: title.into(),
            blocks: blocks.into_iter().collect(),
            is_half: false,
        });
        self
    }

    /// Adds a section that shares its row with another on a wide screen.
    #[must_use]
    pub fn half(mut self, title: &str, blocks: impl IntoIterator<Item = Block>) -> Self {
        self.sections.push(Section {
            title: title.into(),
            blocks: blocks.into_iter().collect(),
            is_half: true,
        });
        self
    }

    /// Sets the page's tab bar, as the label and path of each related page.
    #[must_use]
    pub fn tabs(self, tabs: Vec<(&'static str, String)>) -> Self {
        Self { tabs, ..self }
    }

    /// Makes browsers refresh the sections every few seconds.
    #[must_use]
    pub fn live(self) -> Self {
        Self {
            is_live: true,
            ..self
        }
    }

    /// Renders the page. All texts are escaped.
    pub fn html(&self, frame: &Frame<'_>) -> String {
        render(&PageTemplate {
            frame,
            document: self,
            language: None,
        })
    }

    /// Like [`Self::html`], in the reader's language and time zone.
    pub fn html_in(&self, frame: &Frame<'_>, language: Language) -> String {
        render(&PageTemplate {
            frame,
            document: self,
            language: Some(language),
        })
    }

    /// Adds a block that appears only in JSON, where it replaces an earlier block with the same
    /// key.
    #[must_use]
    pub fn with_data(mut self, block: Block) -> Self {
        self.data.push(block);
        self
    }

    /// Returns the page's values as one JSON object.
    pub fn json(&self) -> Value {
        let mut all = Map::from_iter([("title".into(), json!(self.title))]);
        self.sections
            .iter()
            .flat_map(|section| &section.blocks)
            .chain(&self.data)
            .for_each(|block| block.add_to_json(&mut all));
        Value::Object(all)
    }
}

#[cfg(test)]
mod tests {
    use crate::*;

    #[test]
    fn document_escapes_html_but_not_json() {
        let evil = "\"><script>x</script>";
        let cell = || Cell::text(evil).link(evil);
        let fields = [
            Field::new("textarea", "a", "A").value(evil),
            Field::select("b", "B", [(evil, evil)]).value(evil),
        ];
        let blocks = [
            Block::Facts(vec![("name", cell())]),
            Block::table(("rows", ""), ["memo"], [[cell()]]),
            Block::Notice(evil.into()),
            Block::Code("code", evil.into()),
            Block::Form(Form::post(evil, fields, "Go")),
            Block::Chart(Plot {
                key: "chart",
                unit: evil.into(),
                shape: Shape::Days,
                span_ms: (0, 0),
                series: vec![],
            }),
        ];
        let document = Document::new(evil).section(evil, blocks);

        assert!(
            !document
                .html(&Frame {
                    footer: evil.into(),
                    ..Frame::default()
                })
                .contains("<script")
        );
        assert_eq!(
            [
                &document.json()["name"],
                &document.json()["rows"][0]["memo"]
            ],
            [evil, evil]
        );
    }
}
