//! Converts the product exports of Shopify and WooCommerce to the rows of a catalogue file.

use std::collections::{BTreeMap, BTreeSet};

use unicode_normalization::UnicodeNormalization;
use wmall_chain_api::normalise_id;
use wmall_chain_runtime::mall::{MAX_CODE, MAX_TITLE, MAX_VARIANTS};
use wmall_ledger::{NEWEST_PROTOCOL, name_length};

use crate::error::{TillError, invalid_line_error, quoted_excerpt};
use crate::findings::Findings;
use crate::language::tr;
use crate::rows::{ColumnLayout, DecodedFile, RowReader, is_totals_label};

const MAX_ROWS: usize = 200_000;
const OPTION_SEPARATOR: &str = " / ";
/// A spreadsheet can rewrite `true` in its own language.
const PUBLISHED_WORDS: [&str; 10] = [
    "",
    "1",
    "1,0",
    "1,00",
    "true",
    "yes",
    "是",
    "wahr",
    "vrai",
    "verdadero",
];

/// The data rows of a file with their line numbers, and the columns that are not read.
pub(super) struct FileRows<const N: usize> {
    pub(super) rows: Vec<(u64, [String; N])>,
    pub(super) ignored_columns: Vec<String>,
}

impl<const N: usize> FileRows<N> {
    pub(super) fn read(
        mut reader: RowReader<N>,
        findings: &mut Findings,
    ) -> Result<Self, TillError> {
        findings.encoding = reader.encoding;

        let mut rows = Vec::new();
        while let Some(next) = reader.next().transpose() {
            rows.extend(findings.bad_rows.ok_or_record(next)?);
            if let Some((line, _)) = rows.get(MAX_ROWS) {
                return Err(invalid_line_error(
                    *line,
                    tr!("the file has more than {} rows", MAX_ROWS),
                    "split it",
                ));
            }
        }

        Ok(Self {
            rows,
            ignored_columns: reader.ignored_columns(),
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Platform {
    Shopify,
    WooCommerce,
}

/// A row of either platform.
struct PlatformRow {
    line: u64,
    /// Shopify's handle, or WooCommerce's numeric id.
    id: String,
    price: String,
    name: String,
    sku: String,
    stock: String,
    category: String,
    description: String,
    image: String,
    /// The SKU or `id:NUMBER` of a WooCommerce variation's product.
    parent: String,
    /// What distinguishes a variant, such as `Red / L`.
    options: String,
    is_published: bool,
    /// Whether a WooCommerce product has its prices in other rows.
    is_group: bool,
}

impl PlatformRow {
    /// False for a group, a further image, or a spreadsheet's totals.
    fn is_variant(&self) -> bool {
        let is_unnamed = self.name.is_empty() && self.options.is_empty() && self.parent.is_empty();
        if self.price.is_empty() {
            return !self.is_group && !is_unnamed;
        }

        !(is_unnamed && is_totals_label(&self.id))
    }

    fn new((line, cells): (u64, [String; 14])) -> Self {
        let [
            id,
            price,
            name,
            sku,
            stock,
            category,
            description,
            image,
            parent,
            published,
            status,
            options @ ..,
        ] = cells;
        let options = options
            .into_iter()
            .filter(|option| !["", "Default Title"].contains(&option.as_str()));
        let published = normalise_id(&published).to_lowercase();
        let status = status.to_lowercase();

        Self {
            line,
            id: normalise_id(&id).nfc().collect(),
            price,
            name,
            sku: normalise_id(&sku).nfc().collect(),
            stock,
            category,
            description,
            image,
            parent: normalise_id(&parent).nfc().collect(),
            options: Vec::from_iter(options).join(OPTION_SEPARATOR),
            is_published: PUBLISHED_WORDS.contains(&published.as_str())
                && !["draft", "archived", "external"].contains(&status.as_str()),
            is_group: ["variable", "grouped"]
                .iter()
                .any(|kind| status.starts_with(kind)),
        }
    }
}

/// Shortens a name to the length `max`, as a protocol version counts it.
pub(super) fn shorten(text: &str, max: usize, protocol: u16) -> String {
    if name_length(text, protocol) <= max {
        return text.into();
    }

    let mut start = String::from_iter(text.chars().take(max));
    while !start.is_empty() && name_length(&start, protocol) + name_length("…", protocol) > max {
        start.pop();
    }
    start + "…"
}

/// Shortens the longest of a variant's options first, so that a long colour does not hide the size.
pub(super) fn shorten_options(options: &str, protocol: u16) -> String {
    let cut_to = |max| {
        let parts = options.split(OPTION_SEPARATOR);
        Vec::from_iter(parts.map(|one| shorten(one, max, protocol))).join(OPTION_SEPARATOR)
    };

    ('…'.len_utf8()..=MAX_CODE)
        .rev()
        .map(cut_to)
        .find(|name| name_length(name, protocol) <= MAX_CODE)
        .unwrap_or_else(|| shorten(options, MAX_CODE, protocol))
}

/// Shortens an id to the ledger's limit. A hash keeps long ids distinct, and the same in each import.
fn shorten_id(id: &str) -> String {
    if id.len() <= MAX_CODE {
        return id.into();
    }

    let suffix = format!("~{:.10}", blake3::hash(id.as_bytes()).to_hex().as_str());
    format!(
        "{}{suffix}",
        &id[..id.floor_char_boundary(MAX_CODE - suffix.len())]
    )
}

/// Returns the words of an HTML description, with a line for each block. It is never shown as HTML.
fn text_of_html(html: &str) -> String {
    let mut pieces = html.split('<');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let is_tag =
            piece.starts_with(|first: char| first.is_ascii_alphabetic() || "/!".contains(first));
        let Some((tag, content)) = piece.split_once('>').filter(|_| is_tag) else {
            text.extend(["<", piece]);
            continue;
        };

        match tag
            .trim_end_matches('/')
            .split(' ')
            .next()
            .unwrap_or_default()
        {
            "script" | "style" => {}
            "br" | "p" | "/p" | "div" | "li" | "tr" | "/h1" | "/h2" | "/h3" => {
                text.extend(["\n", content])
            }
            "td" | "th" => text.extend([" ", content]),
            _ => text.push_str(content),
        }
    }

    // WooCommerce writes a line break as a backslash and an `n`.
    let text = html_escape::decode_html_entities(&text).replace("\\n", "\n");
    Vec::from_iter(text.lines().map(str::trim).filter(|line| !line.is_empty())).join("\n")
}

/// Clears each SKU that an earlier variant has. Shopify allows that, and the mall does not.
fn clear_shared_skus(rows: &mut [PlatformRow], findings: &mut Findings) {
    let mut owners = BTreeMap::new();
    let mut shared = Vec::new();
    for row in rows.iter_mut().filter(|row| !row.sku.is_empty()) {
        let variant = (row.id.clone(), row.options.clone());
        if *owners.entry(row.sku.clone()).or_insert(variant.clone()) != variant {
            shared.push(std::mem::take(&mut row.sku));
        }
    }

    if let Some(first) = shared.first() {
        findings.warn(tr!(
            "{} variants repeat the SKU of another, such as {}, so they get one from their handle and options",
            shared.len(),
            quoted_excerpt(first)
        ));
    }
}

/// The variants of one product that have been read.
#[derive(Default)]
struct ProductVariants {
    skus: BTreeSet<String>,
    /// The full options behind each shortened name.
    options_by_name: BTreeMap<String, String>,
}

impl ProductVariants {
    /// Adds a variant, and makes its name distinct. Returns false if the product is full.
    fn add(&mut self, cells: &mut [String; 12], options: &str) -> bool {
        let [sku, _, _, _, _, _, name, ..] = cells;
        if self.skus.len() == MAX_VARIANTS && !self.skus.contains(sku) {
            return false;
        }
        self.skus.insert(sku.clone());

        let first = self.options_by_name.entry(name.clone());
        if first.or_insert(options.into()) != options {
            *name = shorten_id(options);
        }
        true
    }
}

impl Platform {
    pub(super) fn detect(file: &DecodedFile) -> Option<Self> {
        [Self::Shopify, Self::WooCommerce]
            .into_iter()
            .find(|platform| file.matches(&platform.layout()))
    }

    /// Returns the headers of the cells of [`PlatformRow::new`]. The first three identify the platform.
    fn layout(self) -> ColumnLayout<14> {
        let names = match self {
            Self::Shopify => [
                "handle|url_handle",
                "variant_price|price",
                "title",
                "variant_sku|sku",
                "variant_inventory_qty|inventory_quantity",
                "type",
                "body_(html)|description",
                "image_src|product_image_url",
                crate::rows::UNUSED_COLUMN,
                "published|published_on_online_store",
                "status",
                "option1_value",
                "option2_value",
                "option3_value",
            ],
            Self::WooCommerce => [
                "id",
                "regular_price|常规售价|常规价格",
                "name|名称",
                "sku",
                "stock|库存",
                "categories|分类",
                "description|描述",
                "images|图片",
                "parent|父级",
                "published|已发布",
                "type|类型",
                "attribute_1_value(s)|属性_1_值",
                "attribute_2_value(s)|属性_2_值",
                "attribute_3_value(s)|属性_3_值",
            ],
        };

        ColumnLayout {
            names: names.map(Into::into),
            required: 3,
            essential: &[0],
            free_text: Some(6),
            hint: "export it again",
        }
    }

    /// Returns the code of the product that starts in this row.
    fn product_code(self, row: &PlatformRow) -> String {
        match self {
            Self::Shopify => row.id.clone(),
            Self::WooCommerce if !row.sku.is_empty() => row.sku.clone(),
            Self::WooCommerce if !row.id.is_empty() => format!("id:{}", row.id),
            Self::WooCommerce => row.name.clone(),
        }
    }

    /// Returns the cells of a variant in the order of a catalogue file.
    fn catalogue_cells(self, product: &PlatformRow, variant: &PlatformRow) -> [String; 12] {
        // The attributes of a simple WooCommerce product are not options.
        let has_options = self == Self::Shopify || !variant.parent.is_empty();
        let options = if has_options { &variant.options } else { "" };
        let sku = match self {
            _ if !variant.sku.is_empty() => variant.sku.clone(),
            Self::Shopify if !options.is_empty() => format!("{}/{options}", variant.id),
            _ => self.product_code(variant),
        };

        // A negative stock counts backorders, and `parent` stands for a stock that variants share.
        let stock = match variant.stock.trim_start_matches('\'') {
            oversold if oversold.starts_with('-') => "0",
            "parent" => "",
            units => units,
        };
        let first_category = product.category.split(',').next().unwrap_or_default();
        let category = html_escape::decode_html_entities(
            first_category.rsplit('>').next().unwrap_or_default().trim(),
        );

        [
            shorten_id(&sku),
            variant.price.clone(),
            stock.into(),
            String::new(),
            String::new(),
            shorten_id(&self.product_code(product)),
            shorten_options(options, NEWEST_PROTOCOL),
            shorten(&product.name, MAX_TITLE, NEWEST_PROTOCOL),
            shorten(&category, MAX_CODE, NEWEST_PROTOCOL),
            String::new(),
            text_of_html(&product.description),
            String::new(),
        ]
    }

    /// Reads an export, and returns a row for each variant that is published and has a price.
    pub(super) fn read(
        self,
        file: DecodedFile,
        findings: &mut Findings,
    ) -> Result<FileRows<12>, TillError> {
        let FileRows {
            rows,
            ignored_columns,
        } = FileRows::read(RowReader::from_decoded(file, &self.layout())?, findings)?;
        let mut all = Vec::from_iter(rows.into_iter().map(PlatformRow::new));
        if self == Self::Shopify {
            clear_shared_skus(&mut all, findings);
        }
        if all.iter().any(|row| !row.image.is_empty()) {
            findings.warn("the export's images are links, which are not downloaded; add photos on the owner's pages".into());
        }

        let mut products = BTreeMap::new();
        for row in all
            .iter()
            .filter(|row| row.parent.is_empty() && !row.name.is_empty())
        {
            products.entry(self.product_code(row)).or_insert(row);
            products.entry(format!("id:{}", row.id)).or_insert(row);
        }

        let mut rows = Vec::new();
        let mut skipped = Vec::new();
        let mut listed = BTreeMap::<_, ProductVariants>::new();
        for variant in all.iter().filter(|row| row.is_variant()) {
            let code = if variant.parent.is_empty() {
                self.product_code(variant)
            } else {
                variant.parent.clone()
            };
            let orphan = || {
                invalid_line_error(
                    variant.line,
                    tr!(
                        "no row has the name of the product {}",
                        quoted_excerpt(&code)
                    ),
                    "export it again",
                )
            };
            let Some(product) = findings
                .bad_rows
                .ok_or_record(products.get(&code).ok_or_else(orphan))?
            else {
                continue;
            };

            let is_free = variant.price.chars().all(|digit| "0.,".contains(digit));
            if is_free || !product.is_published || !variant.is_published {
                skipped.push(&product.name);
                continue;
            }

            let mut cells = self.catalogue_cells(product, variant);
            let siblings = listed.entry(product.line).or_default();
            if !siblings.add(&mut cells, &variant.options) {
                findings.warn(tr!(
                    "only the first {} variants of {} are listed; split the product to sell the others",
                    MAX_VARIANTS,
                    quoted_excerpt(&product.name)
                ));
                continue;
            }

            if let [_, _, stock, ..] = &cells
                && stock.is_empty()
            {
                findings.warn(
                    "new products without a stock figure are sold out until you set their stock"
                        .into(),
                );
            }
            rows.push((variant.line, cells));
        }

        if let Some(first) = skipped.first() {
            findings.warn(tr!("{} variants are skipped as unpublished, external or without a price, such as {}; any that are listed stay on sale until you delist them", skipped.len(), quoted_excerpt(first)));
        }
        Ok(FileRows {
            rows,
            ignored_columns,
        })
    }
}
