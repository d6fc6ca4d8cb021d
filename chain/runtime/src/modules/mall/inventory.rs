//! Stock by location, and the records of its changes. The main stock of a variant is stored in its
//! `StoredVariant`.

use super::action::{Movement, StockChange, Units};
use super::error::Error;
use super::policy::Policy;
use super::promotions::check_batch_size;
use super::rules::PAGE_SIZE;
use super::state::{PRODUCT_VARIANTS, Stock, StoredVariant, load_listed_variant};
use crate::members::Member;
use crate::modules::prelude::*;

/// The stock at named locations; see [`StockBin::key`].
const STOCK_BY_LOCATION: Table<(AccountId, String), Stock> = Table::new(MALL_MODULE, "local-stock");
/// The named locations that have ever had a shop's stock. That stock stays visible after a location is removed.
const USED_LOCATIONS: Table<AccountId, Vec<String>> = Table::new(MALL_MODULE, "used-locations");
const MAX_USED_LOCATIONS: usize = 64;
/// Each shop's log of stock changes, newest first.
const STOCK_RECORDS: Table<Position, StockRecord> = Table::new(MALL_MODULE, "stock-records");
const LAST_STOCK_RECORD_NUMBER: Table<u32, u64> = Table::new(MALL_MODULE, "last-stock-record");
/// Number of a shop's records that stay in the state.
const MAX_STOCK_RECORDS_PER_SHOP: u64 = 1024;

/// The stock of one variant at one location.
pub(super) struct StockBin<'a> {
    pub(super) variant: &'a (AccountId, String),
    pub(super) location: &'a str,
}

impl StockBin<'_> {
    /// Returns the bin's table key. A line break separates SKU and location, which is unambiguous
    /// because a SKU cannot contain one.
    pub(super) fn key(&self) -> (AccountId, String) {
        let (merchant, sku) = self.variant;
        (
            *merchant,
            if self.location.is_empty() {
                sku.clone()
            } else {
                format!("{sku}\n{}", self.location)
            },
        )
    }

    pub(super) fn get(
        &self,
        state: &impl StateSource,
        item: &StoredVariant,
    ) -> StateReadResult<Stock> {
        Ok(if self.location.is_empty() {
            item.stock
        } else {
            state
                .entry(&STOCK_BY_LOCATION, &self.key())?
                .unwrap_or_default()
        })
    }

    pub(super) fn put(&self, context: &mut Context<'_, '_>, item: &StoredVariant, stock: Stock) {
        match self.location {
            "" => context.put(
                &PRODUCT_VARIANTS,
                self.variant,
                &StoredVariant {
                    stock,
                    ..item.clone()
                },
            ),
            _ => context.put(&STOCK_BY_LOCATION, &self.key(), &stock),
        }
    }

    /// Applies a change to the stock, and returns the units that were on hand before it.
    pub(super) fn apply_change(
        &self,
        context: &mut Context<'_, '_>,
        change: StockChange,
    ) -> Outcome<u64> {
        let item = load_listed_variant(context, self.variant)?;
        let before = self.get(context, &item)?;
        let available = before.available;

        let mut stock = before;
        match change {
            StockChange::Add(units) => stock.set_available(add_checked(available, units.into())?),
            StockChange::Remove(units) => {
                let short = || Error::OutOfStock {
                    sku: self.variant.1.clone(),
                    available,
                    needed: units,
                };
                stock.set_available(available.checked_sub(units.into()).ok_or_else(short)?)
            }
            StockChange::Set(units) => stock.record_count(context, &self.key(), units),
        }

        stock.make_up_shortage(context, &self.key());
        self.put(context, &item, stock);
        Ok(before.on_hand())
    }
}

/// The change to one variant's stock within a stock record.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct RecordedUnits {
    /// The variant.
    pub sku: String,
    /// The units that were received, counted, written off or moved.
    pub quantity: u32,
    /// The units on hand before, according to the ledger.
    pub before: u64,
}

/// An entry in a shop's log of stock changes: goods were received, counted, written off or moved.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct StockRecord {
    /// Its number in the shop, from 1.
    pub number: u64,
    /// When it was made, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The merchant, or the member of staff.
    pub by: AccountId,
    /// The location of the stock. Empty for the main stock.
    pub location: String,
    /// What happened.
    pub movement: Movement,
    /// The sender's id for the record, such as the number of a delivery note.
    pub reference: String,
    /// The variants.
    pub lines: Vec<RecordedUnits>,
}

/// Checks that the shop's policy has this stock location, and adds it to the locations that the
/// shop has used.
fn register_location(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    location: &String,
) -> Outcome {
    if location.is_empty() {
        return Ok(());
    }
    Policy::load_for_merchant(context, merchant).check_location(location)?;

    let mut used = context.get(&USED_LOCATIONS, merchant).unwrap_or_default();
    if !used.contains(location) {
        require(
            context,
            used.len() < MAX_USED_LOCATIONS,
            "a shop uses at most 64 names for locations; reuse an earlier one",
        )?;
        used.push(location.clone());
        context.put(&USED_LOCATIONS, merchant, &used);
    }
    Ok(())
}

fn stock_record_key(shop: u32, number: u64) -> Position {
    position_in_group(shop, (!number).into())
}

impl StockRecord {
    pub(super) fn new(
        context: &Context<'_, '_>,
        location: &str,
        movement: Movement,
        reference: &str,
    ) -> Self {
        Self {
            number: 0,
            at_ms: context.time.0,
            by: context.sender,
            location: location.into(),
            movement,
            reference: reference.into(),
            lines: Vec::new(),
        }
    }

    /// Numbers and stores the record unless it is empty, and prunes the record that is now too old.
    pub(super) fn save(mut self, context: &mut Context<'_, '_>, shop: u32) {
        if !context.is_rule_active(Rule::StockRecords) || self.lines.is_empty() {
            return;
        }

        self.number = context
            .get(&LAST_STOCK_RECORD_NUMBER, &shop)
            .unwrap_or(0)
            .saturating_add(1);
        context.put(&LAST_STOCK_RECORD_NUMBER, &shop, &self.number);
        context.put(&STOCK_RECORDS, &stock_record_key(shop, self.number), &self);
        context.delete(
            &STOCK_RECORDS,
            &stock_record_key(shop, self.number.saturating_sub(MAX_STOCK_RECORDS_PER_SHOP)),
        );
    }

    /// Changes the stock of these variants, and saves the record.
    pub(super) fn apply(
        mut self,
        context: &mut Context<'_, '_>,
        shop: &Member,
        lines: &[Units],
    ) -> Outcome {
        check_batch_size(context, lines.len())?;
        match &self.movement {
            // Stock can still leave a location that was removed from the policy.
            Movement::WriteOff | Movement::MoveTo(_)
                if !self.location.is_empty()
                    && context
                        .get(&USED_LOCATIONS, &shop.account)
                        .unwrap_or_default()
                        .contains(&self.location) => {}
            _ => register_location(context, &shop.account, &self.location)?,
        }
        if let Movement::MoveTo(location) = &self.movement {
            require(
                context,
                *location != self.location,
                "a move needs two different locations",
            )?;
            register_location(context, &shop.account, location)?;
        }

        for Units { sku, quantity } in lines.iter().cloned() {
            require(
                context,
                self.lines.iter().all(|line| line.sku != sku),
                "name each SKU once",
            )?;

            let variant = &(shop.account, sku.clone());
            let change = match self.movement {
                Movement::Receipt => StockChange::Add(quantity),
                Movement::Count => StockChange::Set(quantity),
                Movement::WriteOff | Movement::MoveTo(_) => StockChange::Remove(quantity),
            };
            let before = StockBin {
                variant,
                location: &self.location,
            }
            .apply_change(context, change)?;
            if let Movement::MoveTo(location) = &self.movement {
                StockBin { variant, location }.apply_change(context, StockChange::Add(quantity))?;
            }

            self.lines.push(RecordedUnits {
                sku,
                quantity,
                before,
            });
        }

        self.save(context, shop.id);
        Ok(())
    }
}

pub(super) fn read_stock_records_page(
    state: Reader<'_>,
    shop: u32,
    before: Option<u64>,
) -> StateReadResult<Vec<StockRecord>> {
    read_page(
        state,
        &STOCK_RECORDS,
        key_range_of_group(shop, before.map_or(0, |number| !number.saturating_sub(1))),
        PAGE_SIZE,
    )
}

/// A variant's stock at a location.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct LocalStock {
    /// The variant.
    pub sku: String,
    /// Empty for the main stock.
    pub location: String,
    /// The variant's stock counts at this location.
    pub stock: Stock,
}

/// Returns the stock of these variants at each location, omitting named locations whose counts are
/// all 0.
pub(super) fn stock_levels(
    state: Reader<'_>,
    merchant: AccountId,
    skus: Vec<String>,
) -> StateReadResult<Vec<LocalStock>> {
    let locations = state.get(&USED_LOCATIONS, &merchant)?.unwrap_or_default();
    let mut all = Vec::new();
    for variant in skus
        .into_iter()
        .take(MAX_ITEMS_PER_QUERY_PAGE)
        .map(|sku| (merchant, sku))
    {
        let Some(item) = state.get(&PRODUCT_VARIANTS, &variant)? else {
            continue;
        };

        for location in [&String::new()].into_iter().chain(&locations) {
            let stock = StockBin {
                variant: &variant,
                location,
            }
            .get(&state, &item)?;
            if location.is_empty() || stock != Stock::default() {
                all.push(LocalStock {
                    sku: variant.1.clone(),
                    location: location.clone(),
                    stock,
                });
            }
        }
    }
    Ok(all)
}
