//! Shops, products and stock as they are stored.

use super::error::Error;
use crate::modules::prelude::*;

/// The shops, by merchant.
pub const SHOPS: Table<AccountId, Shop> = Table::new(MALL_MODULE, "shops");
/// The products, by id.
pub const PRODUCTS: Table<Position, Product> = Table::new(MALL_MODULE, "products");
/// The variants, by merchant and SKU. A delisted variant stays, because open orders can change its stock.
pub(super) const PRODUCT_VARIANTS: Table<(AccountId, String), StoredVariant> =
    Table::new(MALL_MODULE, "items");
/// For each variant, how many items are reserved for orders but were not found by the last stock
/// count. Needs protocol 4.
const MISSING_STOCK: Table<(AccountId, String), u64> = Table::new(MALL_MODULE, "missing");
/// The id of each product, by merchant and code.
pub(super) const PRODUCT_IDS_BY_CODE: Table<(AccountId, String), u32> =
    Table::new(MALL_MODULE, "codes");
/// Each shop's products, by member id and product id.
pub(super) const CATALOGUES: Table<Position, u32> = Table::new(MALL_MODULE, "catalogues");
pub(super) const LAST_PRODUCT_ID: Table<(), u32> = Table::new(MALL_MODULE, "last-product");

/// A BLAKE3 hash: the id of a file in the store, or the digest of a sealed address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct FileHash(#[serde(with = "Hexadecimal")] pub [u8; 32]);

/// What a merchant chooses for its shop. An order keeps the terms under which it was placed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ShopTerms")]
pub struct Terms {
    /// The X25519 key to which buyers encrypt their addresses.
    #[serde(with = "Hexadecimal")]
    pub address_key: [u8; 32],
    /// The bucket in which buyers store their addresses. Empty if the shop does not deliver.
    pub address_bucket: String,
    /// A referrer's share of a closed order, in basis points.
    pub referral_bps: u16,
    /// The units of the merchant's points that a buyer earns per whole POINT.
    #[serde(with = "Decimal")]
    pub earn: u64,
}

/// The stars that buyers have given.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Ratings {
    /// Number of ratings.
    pub count: u64,
    /// Sum of their stars.
    pub stars: u64,
}

impl Ratings {
    /// Returns the mean in hundredths of a star, as if there were five more ratings of three stars. A single rating
    /// therefore cannot lift a product to the top.
    pub fn score(self) -> u64 {
        let stars = self.stars.saturating_add(15).saturating_mul(100);
        stars.checked_div(self.count.saturating_add(5)).unwrap_or(0)
    }

    pub(super) fn with_rating(self, stars: u8) -> Self {
        Self {
            count: self.count.saturating_add(1),
            stars: self.stars.saturating_add(stars.into()),
        }
    }
}

/// A merchant's shop.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Shop {
    /// The merchant's account.
    pub merchant: AccountId,
    /// False once the merchant has closed the shop.
    pub is_open: bool,
    /// The shop's stake, in units of POINT: a security from which arbiters can take penalties.
    #[serde(with = "Decimal")]
    pub stake: u64,
    /// The terms for new orders.
    pub terms: Terms,
    /// The ratings of all its products.
    pub ratings: Ratings,
}

/// A property of a product, such as its material.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ProductAttribute")]
pub struct Attribute {
    /// The property.
    pub name: String,
    /// Its value. Search finds these words.
    pub value: String,
}

/// What a merchant states about a product.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ProductDetails")]
pub struct Details {
    /// The merchant's id for the product.
    pub code: String,
    /// The name that buyers see.
    pub name: String,
    /// The category. Its case and punctuation do not matter.
    pub category: String,
    /// The properties.
    pub attributes: Vec<Attribute>,
    /// Days after receipt in which the buyer can return the product.
    pub return_days: u16,
    /// The id of a UTF-8 text in the store.
    pub description: Option<FileHash>,
    /// The ids of images in the store.
    pub images: Vec<FileHash>,
}

/// A product. It is for sale while it has a variant.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Product {
    /// Its number in the mall, from 1.
    pub id: u32,
    /// The merchant's account.
    pub merchant: AccountId,
    /// What the merchant states.
    pub details: Details,
    /// The SKUs of its listed variants.
    pub skus: Vec<String>,
    /// The buyers' ratings.
    pub ratings: Ratings,
}

/// The stock counts of a product variant. `available`, `reserved` and `sold` always sum to
/// `received`.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct Stock {
    /// What the merchant has added, less what it has written off.
    pub received: u64,
    /// What buyers can order.
    pub available: u64,
    /// What is ordered but not shipped.
    pub reserved: u64,
    /// What is shipped, and not back in stock.
    pub sold: u64,
}

impl Stock {
    /// Returns the units that a count in the warehouse would find.
    pub fn on_hand(&self) -> u64 {
        self.available.saturating_add(self.reserved)
    }

    /// Adds or writes off units, so that this many are available.
    pub(super) fn set_available(&mut self, units: u64) {
        self.received = self
            .received
            .saturating_sub(self.available)
            .saturating_add(units);
        self.available = units;
    }

    /// Records a count in the warehouse. Reserved units stay reserved, even if the count is lower.
    pub(super) fn record_count(
        &mut self,
        context: &mut Context<'_, '_>,
        key: &(AccountId, String),
        on_hand: u32,
    ) {
        self.set_available(u64::from(on_hand).saturating_sub(self.reserved));
        if context.is_rule_active(Rule::StockRecords) {
            set_missing_stock(context, key, self.reserved.saturating_sub(on_hand.into()));
        }
    }

    /// If the last stock count found fewer items than orders had reserved, makes up that shortage
    /// from the items that have become available since.
    pub(super) fn make_up_shortage(
        &mut self,
        context: &mut Context<'_, '_>,
        key: &(AccountId, String),
    ) {
        if context.is_rule_active(Rule::StockRecords)
            && let Some(missing) = context.get(&MISSING_STOCK, key)
        {
            set_missing_stock(
                context,
                key,
                missing.saturating_sub(self.available).min(self.reserved),
            );
            self.set_available(self.available.saturating_sub(missing));
        }
    }
}

/// A stored product variant. It copies the few details of its product that an order needs, so that
/// an order with many lines does not have to read the larger product entries.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(super) struct StoredVariant {
    pub(super) product: u32,
    pub(super) name: String,
    pub(super) is_listed: bool,
    pub(super) price: u64,
    pub(super) limit: Option<u32>,
    pub(super) return_days: u16,
    /// The search term of the product's category.
    pub(super) category: u64,
    pub(super) stock: Stock,
}

fn set_missing_stock(context: &mut Context<'_, '_>, key: &(AccountId, String), units: u64) {
    if units == 0 {
        context.delete(&MISSING_STOCK, key)
    } else {
        context.put(&MISSING_STOCK, key, &units)
    }
}

/// Returns a variant that is for sale.
pub(super) fn load_listed_variant(
    context: &mut Context<'_, '_>,
    key: &(AccountId, String),
) -> Outcome<StoredVariant> {
    let item = context
        .get(&PRODUCT_VARIANTS, key)
        .filter(|item| item.is_listed);
    item.ok_or_else(|| {
        context.reject(
            Error::NotForSale.into(),
            format!("the shop does not sell the SKU {:?}", key.1),
        )
    })
}
