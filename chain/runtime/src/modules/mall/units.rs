//! A quantity of one variant, as orders, returns and refunds name it.

use crate::modules::prelude::*;

/// Units of one variant. A list may repeat a SKU.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallUnits")]
pub struct Units {
    /// The variant.
    pub sku: String,
    /// How many.
    pub quantity: u32,
}

impl std::str::FromStr for Units {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        let rule = "write a SKU and a whole number, such as MUG=2";
        let (sku, quantity) = text.rsplit_once(['=', '＝']).ok_or(rule)?;
        Ok(Self {
            sku: sku.trim().into(),
            quantity: quantity.trim().parse().map_err(|_| rule)?,
        })
    }
}
