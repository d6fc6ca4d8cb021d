//! How a shop sells: its delivery methods and stock locations, who may buy, and a second level of commission.

use std::collections::BTreeSet;

use super::currency::{HasPrices, ShopCurrency};
use super::error::Error;
use crate::credentials::{self, PURPOSES, PurposeId};
use crate::currencies::CurrencyRate;
use crate::modules::prelude::*;
use crate::point::MAX_AMOUNT;

/// The policy of each shop that has set one. If the shop has a foreign currency, the fees are
/// converted at the exchange rate of the policy's last change.
pub const POLICIES: Table<AccountId, Policy> = Table::new(MALL_MODULE, "policies");
/// The policies of the shops with a foreign currency, with the fees in that currency. Needs protocol 5.
pub const FOREIGN_POLICIES: Table<AccountId, Policy> = Table::new(MALL_MODULE, "foreign-policies");
/// The rules of each shop that has set them. Needs protocol 5.
pub const SHOP_RULES: Table<AccountId, ShopRules> = Table::new(MALL_MODULE, "shop-rules");

/// A shop's rules for coupons and referrers. An order keeps the rules that applied when it was
/// placed.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(default)]
pub struct ShopRules {
    /// Whether an order loses its discount when a return takes its goods below the coupon's minimum.
    pub return_voids_coupon: bool,
    /// Whether only a referrer whose invitation the buyer has accepted earns a commission.
    pub only_invited_referrers: bool,
}

impl ShopRules {
    pub(super) fn load_for_merchant(context: &Context<'_, '_>, merchant: &AccountId) -> Self {
        let stored = context
            .is_rule_active(Rule::ShopRules)
            .then(|| context.get(&SHOP_RULES, merchant));
        stored.flatten().unwrap_or_default()
    }
}

/// Maximum number of a shop's delivery methods, and of its named locations.
pub const MAX_METHODS: usize = 16;
const MAX_NAME_CHARACTERS: usize = 64;

/// A way in which goods reach their buyer. Amounts are in units of POINT.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct DeliveryMethod {
    /// The name that buyers choose.
    pub name: String,
    /// Whether the buyer collects the goods, and so gives no address.
    pub is_pickup: bool,
    /// The fee per order.
    #[serde(with = "Decimal")]
    pub fee: u64,
    /// The minimum price of the goods, after any discount, for free delivery.
    #[serde(with = "MaybeDecimal")]
    pub free_from: Option<u64>,
    /// The location whose stock it uses. Empty for the main stock.
    pub location: String,
}

/// The credential that a shop's buyers need.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BuyerVerification")]
pub struct Verification {
    /// The id of a `Purpose` in the credentials module, which specifies the accepted issuer and the
    /// attributes that a buyer must prove.
    pub purpose: PurposeId,
    /// If true, a buyer can order from any account that it has enrolled under its pseudonym. If
    /// false, it must order from the account that the issuer certified.
    pub is_anonymous: bool,
}

/// How a shop sells. An order keeps the policy that applied when it was placed.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[schemars(rename = "ShopPolicy")]
pub struct Policy {
    /// The first method is the default. Without any, the shop ships from its main stock for free.
    pub methods: Vec<DeliveryMethod>,
    /// The places that hold stock, besides the main stock.
    pub locations: Vec<String>,
    /// Null if anyone may buy.
    pub verification: Option<Verification>,
    /// The share of a commission that goes to the referrer's own referrer, in basis points.
    pub second_level_bps: u16,
}

impl HasPrices for Policy {
    fn convert(&mut self, rate: &CurrencyRate) {
        for method in &mut self.methods {
            method.fee = rate.cost(method.fee);
            method.free_from = method.free_from.map(|least| rate.threshold(least));
        }
    }
}

fn are_valid_names<'a>(names: impl ExactSizeIterator<Item = &'a String>, protocol: u16) -> bool {
    let count = names.len();
    count <= MAX_METHODS
        && BTreeSet::from_iter(
            names.filter(|name| is_valid_name(name, MAX_NAME_CHARACTERS, protocol)),
        )
        .len()
            == count
}

impl Policy {
    /// Adds a method, or replaces the one with its name.
    pub fn set_method(&mut self, method: DeliveryMethod) {
        match self
            .methods
            .iter_mut()
            .find(|known| known.name == method.name)
        {
            Some(known) => *known = method,
            None => self.methods.push(method),
        }
    }

    pub(super) fn load_for_merchant(context: &Context<'_, '_>, merchant: &AccountId) -> Self {
        context
            .is_rule_active(Rule::ShopPolicies)
            .then(|| context.get(&POLICIES, merchant))
            .flatten()
            .unwrap_or_default()
    }

    /// Returns a shop's policy, with the fees as the shop has stated them.
    pub(super) fn load_as_stated(
        state: &impl StateSource,
        merchant: &AccountId,
        currency: Option<&ShopCurrency>,
    ) -> StateReadResult<Self> {
        let table = currency.map_or(&POLICIES, |_| &FOREIGN_POLICIES);
        Ok(state.entry(table, merchant)?.unwrap_or_default())
    }

    /// Stores a policy whose fees are in the shop's currency.
    pub(super) fn store(
        mut self,
        context: &mut Context<'_, '_>,
        merchant: &AccountId,
        currency: Option<&ShopCurrency>,
    ) {
        if let Some(currency) = currency {
            context.put(&FOREIGN_POLICIES, merchant, &self);
            self.convert(&currency.rate);
        }
        context.put(&POLICIES, merchant, &self);
    }

    pub(super) fn check_location(&self, location: &String) -> Outcome {
        let is_known = location.is_empty() || self.locations.contains(location);
        ensure(
            is_known,
            Error::UnknownLocation {
                location: location.clone(),
            },
        )
    }

    /// Returns the locations from which buyers can order.
    pub(super) fn orderable_locations(&self) -> BTreeSet<&str> {
        let main = self.methods.is_empty().then_some("");
        self.methods
            .iter()
            .map(|method| method.location.as_str())
            .chain(main)
            .collect()
    }

    /// Returns the id to which per-buyer limits apply: the sender's account, or its pseudonym if
    /// the shop verifies buyers anonymously. Fails if the sender lacks the credential that the shop
    /// requires.
    pub(super) fn buyer_id_for_limits(&self, context: &Context<'_, '_>) -> Outcome<AccountId> {
        let Some(Verification {
            purpose,
            is_anonymous,
        }) = &self.verification
        else {
            return Ok(context.sender);
        };

        let person = match is_anonymous {
            true => credentials::sender_pseudonym(context, purpose)
                .map(|pseudonym| AccountId(blake3::derive_key("wmall 2026 buyer v1", &pseudonym))),
            false => credentials::is_certified(context, purpose).then_some(context.sender),
        };
        person.ok_or(Error::NotVerified.into())
    }

    pub(super) fn save(self, context: &mut Context<'_, '_>, merchant: &AccountId) -> Outcome {
        let protocol = context.protocol();
        let are_named = are_valid_names(self.methods.iter().map(|method| &method.name), protocol)
            && are_valid_names(self.locations.iter(), protocol);
        let rule = "a shop has at most 16 methods and 16 locations, with distinct names of 1 to 64 characters";
        require_name(context, are_named, rule)?;

        for method in &self.methods {
            require(
                context,
                method.fee <= MAX_AMOUNT,
                "a delivery fee is at most 100000000000 POINT",
            )?;
            let DeliveryMethod { name, location, .. } = method;
            self.check_location(location).map_err(|unknown| {
                unknown.with_details(message!(
                    "the method {name} needs the location {location}",
                    name,
                    location
                ))
            })?;
        }

        require(
            context,
            self.second_level_bps <= 5000,
            "the second level gets at most 50% of a commission",
        )?;
        let exists = self
            .verification
            .iter()
            .all(|wanted| context.get(&PURPOSES, &wanted.purpose).is_some());
        require(
            context,
            exists,
            "there is no such purpose; `wmall credential open` creates one",
        )?;

        let currency = ShopCurrency::load(context, merchant)?;
        self.store(context, merchant, currency.as_ref());
        Ok(())
    }
}
