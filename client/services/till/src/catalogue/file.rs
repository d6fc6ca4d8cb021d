//! Reads a catalogue file, with one row per variant, and checks what can be checked without the chain.

use std::collections::BTreeMap;
use std::io::Read;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_runtime::mall::{
    Attribute, Details, FileHash, Listing, MAX_CODE, MAX_TITLE, Variant,
};
use wmall_ledger::json::Decimal;

use super::platforms::{FileRows, Platform, shorten, shorten_options};
use crate::error::{TillError, invalid_line_error, quoted, quoted_excerpt};
use crate::findings::{Findings, PREVIEW_ROWS};
use crate::language::tr;
use crate::notation::AmountNotation;
use crate::rows::{
    ColumnLayout, DecodedFile, RowReader, UNUSED_COLUMN, is_totals_label, parse_column_names,
};
use crate::sale::parse_id;
use crate::text::FileOptions;

/// The columns that a catalogue can have, by their default header names.
const DEFAULT_COLUMN_NAMES: [&str; 12] = [
    "sku",
    "price",
    "stock",
    "limit",
    "return_days",
    "product",
    "variant",
    "name",
    "category",
    "attributes",
    "description",
    "image",
];
/// The Chinese headers of the same columns.
const CHINESE_COLUMN_NAMES: [&str; 12] = [
    "sku编码|商家编码|规格编码|货号|商品编码|商品编号|商品条码|条码",
    "售价|销售价|零售价|价格|单价|价格(元)|价格（元）",
    "库存|库存数量|库存量",
    "限购|限购数量",
    "退货天数",
    "款号|spu编码",
    "规格|商品规格|规格名称",
    "商品名称|名称|品名|商品标题",
    "分类|商品分类|类别|类目",
    "属性|商品属性",
    "描述|商品描述",
    "图片|商品图片",
];
const MAX_CATALOGUE_FILE_BYTES: u64 = 256 << 20;
/// Numbers are parsed with nine decimals. Dividing by this leaves the four decimals of a price.
const PRICE_DIVISOR: i128 = 100_000;
/// Numbers are parsed as fixed-point values with nine decimals. Dividing by this gives a plain
/// integer, such as a stock count.
const COUNT_DIVISOR: i128 = 1_000_000_000;
pub(super) const BAD_ROW_HINT: &str =
    "correct the row; docs/business/guides/shop.md lists the columns";

/// The header names of a catalogue's columns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatalogueColumns([String; 12]);

impl Default for CatalogueColumns {
    fn default() -> Self {
        Self(DEFAULT_COLUMN_NAMES.map(String::from))
    }
}

/// Parses a list such as `sku=stock_code,name=title`. A column that is mapped to another role loses
/// its default role: with `name=description`, no description is read.
impl FromStr for CatalogueColumns {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = parse_column_names(DEFAULT_COLUMN_NAMES, text)?;
        let is_taken = |own: usize| {
            names[own] == DEFAULT_COLUMN_NAMES[own]
                && names
                    .iter()
                    .filter(|name| **name == DEFAULT_COLUMN_NAMES[own])
                    .count()
                    > 1
        };
        Ok(Self(std::array::from_fn(|own| {
            if is_taken(own) {
                UNUSED_COLUMN.into()
            } else {
                names[own].clone()
            }
        })))
    }
}

/// A parsed row. `None` stands for an empty cell, which changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CatalogueRow {
    pub(super) sku: String,
    pub(super) price: Option<u64>,
    /// `POINT` or a currency's code, if the price names one.
    pub(super) unit: Option<String>,
    pub(super) stock: Option<u32>,
    /// The variant's purchase limit. `None` keeps the current limit, and `Some(None)` removes it.
    pub(super) limit: Option<Option<u32>>,
    pub(super) return_days: Option<u16>,
    pub(super) product: Option<String>,
    pub(super) variant: Option<String>,
    pub(super) name: Option<String>,
    pub(super) category: Option<String>,
    pub(super) attributes: Option<Vec<Attribute>>,
    /// Empty to remove the description.
    pub(super) description: Option<String>,
    pub(super) images: Option<Vec<String>>,
    /// Whether the row comes from a shop platform's export, whose names are shortened to fit.
    pub(super) is_from_platform: bool,
}

/// Shortens the names of a platform's row further, for a chain that counts their bytes.
pub(super) fn shorten_names(row: &mut CatalogueRow, protocol: u16) {
    if let Some(options) = &mut row.variant {
        *options = shorten_options(options, protocol);
    }
    for (name, max) in [(&mut row.name, MAX_TITLE), (&mut row.category, MAX_CODE)] {
        if let Some(name) = name {
            *name = shorten(name, max, protocol);
        }
    }
}

/// What a catalogue file contains.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct CatalogueTotals {
    /// Number of different SKUs.
    pub variants: u64,
    /// Rows that repeat an earlier row.
    pub duplicates: u64,
    /// The SKU cell of each row that was skipped because it is a spreadsheet's row of totals, not a
    /// product. Such a cell may be empty.
    pub skipped: Vec<String>,
    /// Sum of the column `stock`.
    pub stock: u64,
    /// The value of the stock at the file's prices, in units of POINT.
    #[serde(with = "Decimal")]
    pub stock_value: u64,
    /// The columns that are not read, and so never reach the ledger.
    pub ignored_columns: Vec<String>,
}

/// Returns a cell's text, or `None` if the cell is empty. The word `none` becomes an empty string,
/// which removes the current value.
fn parse_clearable_cell(text: String) -> Option<String> {
    (!text.is_empty()).then(|| {
        if text.eq_ignore_ascii_case("none") {
            String::new()
        } else {
            text
        }
    })
}

/// Trims `text` and replaces each run of white space with one space. Returns `None` if nothing is
/// left.
fn collapse_whitespace(text: &str) -> Option<String> {
    Some(Vec::from_iter(text.split_whitespace()).join(" ")).filter(|text| !text.is_empty())
}

fn split_list_cell(text: &str) -> impl Iterator<Item = &str> {
    text.split(['|', ';', '\n'])
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

fn parse_attributes(text: &str) -> Result<Vec<Attribute>, String> {
    let attribute = |item: &str| {
        let (name, value) = item.split_once('=').or_else(|| item.split_once(':'))?;
        Some(Attribute {
            name: collapse_whitespace(name)?,
            value: collapse_whitespace(value)?,
        })
    };
    split_list_cell(text)
        .map(|item| {
            attribute(item)
                .ok_or_else(|| tr!("the attribute {} is not NAME=VALUE", quoted_excerpt(item)))
        })
        .collect()
}

/// Divides a fixed-point number by `scale`. Fails with the message `rule` if the number is
/// negative, too large or not a multiple of `scale`. An error of one in the last decimal is
/// tolerated, because spreadsheets write 2.55 as 2.5499999999999998.
fn divide_exactly<T: TryFrom<i128>>(
    value: Option<i128>,
    scale: i128,
    rule: &str,
) -> Result<Option<T>, String> {
    let whole = |value: i128| {
        T::try_from((value + 1) / scale)
            .ok()
            .filter(|_| value >= 0 && (value + 1) % scale <= 2)
    };
    value
        .map(|value| whole(value).ok_or_else(|| rule.to_string()))
        .transpose()
}

/// Parses and validates a row's fields, given its four parsed numbers.
fn parse_row(
    fields: [String; 12],
    [price, stock, limit, days]: [Option<i128>; 4],
) -> Result<CatalogueRow, String> {
    let [
        sku,
        price_text,
        _,
        limit_text,
        _,
        product,
        variant,
        name,
        category,
        attribute_list,
        description,
        image,
    ] = fields;

    let limit = divide_exactly(
        limit,
        COUNT_DIVISOR,
        "the limit must be a whole number, or `none`",
    )?;
    let row = CatalogueRow {
        is_from_platform: false,
        sku: parse_id("SKU", &sku)?.into(),
        price: divide_exactly(
            price,
            PRICE_DIVISOR,
            "the price is negative or too large, or has more than 4 decimals",
        )?,
        unit: price_text
            .split(|letter: char| !letter.is_ascii_uppercase())
            .find(|word| word.len() >= 3)
            .map(|word| word.replace("RMB", "CNY")),
        stock: divide_exactly(
            stock,
            COUNT_DIVISOR,
            "the stock must be a whole number from 0 to 4294967295",
        )?,
        limit: (!limit_text.is_empty()).then_some(limit),
        return_days: divide_exactly(
            days,
            COUNT_DIVISOR,
            "the return period must be a whole number of days",
        )?,
        product: collapse_whitespace(parse_id("product", &product)?),
        variant: collapse_whitespace(&variant).and_then(parse_clearable_cell),
        name: collapse_whitespace(&name),
        category: collapse_whitespace(&category),
        attributes: parse_clearable_cell(attribute_list)
            .as_deref()
            .map(parse_attributes)
            .transpose()?,
        description: parse_clearable_cell(description),
        images: parse_clearable_cell(image)
            .map(|text| split_list_cell(&text).map(Into::into).collect()),
    };

    // Check the row against the ledger's rules for listings, with placeholders for the missing
    // values.
    let sku = row.sku.clone();
    let name = row.variant.clone().unwrap_or_default();
    let text = |cell: &Option<String>| cell.clone().unwrap_or_else(|| "unchanged".into());
    let details = Details {
        code: text(&row.product),
        name: text(&row.name),
        category: text(&row.category),
        attributes: row.attributes.clone().unwrap_or_default(),
        return_days: row.return_days.unwrap_or(0),
        description: None,
        images: row
            .images
            .iter()
            .flatten()
            .map(|_| FileHash([0; 32]))
            .collect(),
    };
    Listing {
        details,
        variants: vec![Variant {
            sku,
            name,
            price: row.price,
            limit,
            stock: None,
        }],
    }
    .check()?;
    Ok(row)
}

/// Reads the rows of a file that has the catalogue's own columns.
fn read_own_columns(
    file: DecodedFile,
    columns: &CatalogueColumns,
    findings: &mut Findings,
) -> Result<FileRows<12>, TillError> {
    let is_default = |column: usize| columns.0[column] == DEFAULT_COLUMN_NAMES[column];
    let names = std::array::from_fn(|column| {
        let chinese = CHINESE_COLUMN_NAMES[column]
            .split('|')
            .filter(|name| is_default(column) && !columns.0.iter().any(|taken| taken == name));
        Vec::from_iter([columns.0[column].as_str()].into_iter().chain(chinese)).join("|")
    });
    let hint = "name the file's columns, such as --columns sku=stock_code,name=title";
    let layout = ColumnLayout {
        names,
        required: 1,
        essential: &[0],
        free_text: Some(10),
        hint,
    };
    let reader = RowReader::from_decoded(file, &layout)?;

    for (column, name) in columns.0.iter().enumerate() {
        if !is_default(column) && name != UNUSED_COLUMN && !reader.has_column(column) {
            return Err(invalid_line_error(
                1,
                tr!("the header has no column {}", quoted_excerpt(name)),
                "correct --columns",
            ));
        }
    }

    FileRows::read(reader, findings)
}

/// Reads a catalogue file. Returns the rows with their line numbers, and their totals.
pub(super) fn read_catalogue_rows(
    input: impl Read,
    columns: &CatalogueColumns,
    options: &FileOptions,
    findings: &mut Findings,
) -> Result<(Vec<(u64, CatalogueRow)>, CatalogueTotals), TillError> {
    let mut input = input.take(MAX_CATALOGUE_FILE_BYTES);
    let file = DecodedFile::read(&mut input, options)?;
    if input.limit() == 0 {
        return Err(invalid_line_error(
            1,
            "the file has more than 256 MiB",
            "split it",
        ));
    }

    let platform = Platform::detect(&file).filter(|_| *columns == CatalogueColumns::default());
    let FileRows {
        rows,
        ignored_columns,
    } = match platform {
        Some(platform) => platform.read(file, findings)?,
        None => read_own_columns(file, columns, findings)?,
    };

    let bad = &mut findings.bad_rows;
    let mut notation = AmountNotation::new(options.decimal, BAD_ROW_HINT);
    let mut totals = CatalogueTotals {
        ignored_columns,
        ..CatalogueTotals::default()
    };
    let mut raw = Vec::new();
    for (line, fields) in rows {
        let [sku, .., name, _, _, _, _] = &fields;
        if if sku.is_empty() {
            fields.iter().any(|text| is_totals_label(text))
        } else {
            is_totals_label(sku) && name.is_empty()
        } {
            if !totals.skipped.contains(sku) {
                totals.skipped.push(sku.clone());
            }
            continue;
        }

        let mut numbers = [None; 4];
        for ((number, text), role) in numbers
            .iter_mut()
            .zip(&fields[1..])
            .zip(&DEFAULT_COLUMN_NAMES[1..])
        {
            if !(text.is_empty() || *role == "limit" && text.eq_ignore_ascii_case("none")) {
                let read = notation.parse_column(line, role, text.trim_end_matches("POINT"));
                *number = bad.ok_or_record(read)?;
            }
        }
        raw.push((line, fields, numbers));
    }

    let mut all = Vec::<(u64, CatalogueRow)>::new();
    let mut seen = BTreeMap::new();
    let Some(mark) = bad.ok_or_record(notation.decimal_mark_index())? else {
        return Ok((all, totals));
    };
    for (line, fields, numbers) in raw {
        let row = parse_row(fields, numbers.map(|number| number.map(|both| both[mark])))
            .map_err(|why| invalid_line_error(line, why, BAD_ROW_HINT));
        let Some(mut row) = bad.ok_or_record(row)? else {
            continue;
        };
        row.is_from_platform = platform.is_some();

        match all.get(*seen.entry(row.sku.clone()).or_insert(all.len())) {
            Some((_, first)) if *first == row => totals.duplicates += 1,
            Some((first, _)) => {
                let why = tr!(
                    "line {} has the SKU {} with other values",
                    first,
                    quoted_excerpt(&row.sku)
                );
                bad.ok_or_record::<()>(Err(invalid_line_error(line, why, "keep one row per SKU")))?;
            }
            None => {
                let stock = u64::from(row.stock.unwrap_or(0));
                totals.variants += 1;
                totals.stock += stock;
                totals.stock_value = totals
                    .stock_value
                    .saturating_add(stock.saturating_mul(row.price.unwrap_or(0)));
                all.push((line, row));
            }
        }
    }

    findings.preview.extend(all.iter().take(PREVIEW_ROWS).map(
        |(
            line,
            CatalogueRow {
                sku, name, price, ..
            },
        )| {
            let name = name
                .as_ref()
                .map(|name| tr!(", name {}", quoted(&name)))
                .unwrap_or_default();
            let price = price.map(|price| {
                tr!(
                    ", price {}",
                    crate::amount::format_amount(i128::from(price) * PRICE_DIVISOR)
                )
            });
            tr!(
                "line {}: SKU {}{}{}",
                line,
                quoted(&sku),
                name,
                price.unwrap_or_default()
            )
        },
    ));
    Ok((all, totals))
}
