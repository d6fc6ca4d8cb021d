//! The JSON forms of the ledger's values, for `#[serde(with = "…")]`. Ids and keys are hexadecimal. A 64-bit number
//! is a decimal string, because JavaScript rounds numbers above 2^53.

use std::borrow::Cow;
use std::fmt::Display;

use data_encoding::{BASE64, HEXLOWER};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::ids::{AccountId, TransactionId};

/// A 64-bit number as a decimal string. A JSON number is accepted as input too.
pub struct Decimal;
/// An optional [`Decimal`].
#[derive(JsonSchema)]
#[schemars(inline, with = "Option<Decimal>")]
pub struct MaybeDecimal;
/// Bytes as hexadecimal digits.
pub struct Hexadecimal;
/// A list of [`Hexadecimal`].
#[derive(JsonSchema)]
#[schemars(inline, with = "Vec<Hexadecimal>")]
pub struct HexadecimalList;
/// Bytes as base64.
pub struct Base64;
/// A list of pairs whose second element is a [`Decimal`].
#[derive(JsonSchema)]
#[schemars(inline, with = "Vec<(String, Decimal)>")]
pub struct DecimalPairs;

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a number or a decimal string")]
enum NumberOrText {
    Number(u64),
    Text(String),
}

impl NumberOrText {
    fn into_u64<E: serde::de::Error>(self) -> Result<u64, E> {
        match self {
            Self::Number(number) => Ok(number),
            Self::Text(text) => text.parse().map_err(E::custom),
        }
    }
}

#[expect(missing_docs, reason = "serde prescribes these functions")]
mod functions {
    use super::*;

    impl Decimal {
        pub fn serialize<S: Serializer>(number: &impl Display, to: S) -> Result<S::Ok, S::Error> {
            to.collect_str(number)
        }

        pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
            NumberOrText::deserialize(from)?.into_u64()
        }
    }

    impl MaybeDecimal {
        pub fn serialize<S: Serializer>(number: &Option<u64>, to: S) -> Result<S::Ok, S::Error> {
            number.map(|number| number.to_string()).serialize(to)
        }

        pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
            Option::<NumberOrText>::deserialize(from)?
                .map(NumberOrText::into_u64)
                .transpose()
        }
    }

    impl Hexadecimal {
        pub fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
            to.serialize_str(&HEXLOWER.encode(bytes))
        }

        pub fn deserialize<'de, D: Deserializer<'de>, const N: usize>(
            from: D,
        ) -> Result<[u8; N], D::Error> {
            let bytes = HEXLOWER
                .decode(String::deserialize(from)?.as_bytes())
                .map_err(D::Error::custom)?;
            bytes
                .try_into()
                .map_err(|_| D::Error::custom(format!("expected {N} bytes")))
        }
    }

    impl HexadecimalList {
        pub fn serialize<S: Serializer>(all: &[[u8; 32]], to: S) -> Result<S::Ok, S::Error> {
            to.collect_seq(all.iter().map(|bytes| HEXLOWER.encode(bytes)))
        }

        pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<[u8; 32]>, D::Error> {
            #[derive(Deserialize)]
            struct HexadecimalItem(#[serde(with = "Hexadecimal")] [u8; 32]);
            Ok(Vec::<HexadecimalItem>::deserialize(from)?
                .into_iter()
                .map(|item| item.0)
                .collect())
        }
    }

    impl Base64 {
        pub fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
            to.serialize_str(&BASE64.encode(bytes))
        }

        pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
            BASE64
                .decode(String::deserialize(from)?.as_bytes())
                .map_err(D::Error::custom)
        }
    }

    impl DecimalPairs {
        pub fn serialize<S: Serializer>(
            all: &[(impl Serialize, u64)],
            to: S,
        ) -> Result<S::Ok, S::Error> {
            to.collect_seq(
                all.iter()
                    .map(|(first, number)| (first, number.to_string())),
            )
        }
    }
}

macro_rules! string_schema {
    ($($name:ident: $pattern:literal),*) => {$(
        impl JsonSchema for $name {
            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": "string", "pattern": $pattern })
            }
        }
    )*};
}

string_schema!(
    Decimal: "^-?[0-9]+$", Hexadecimal: "^[0-9a-f]*$", Base64: "^[A-Za-z0-9+/=]*$",
    AccountId: "^([0-9a-f]{64}|wmall1[0-9a-z]{58})$", TransactionId: "^[0-9a-f]{64}$"
);

impl Serialize for AccountId {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Hexadecimal::serialize(&self.0, to)
    }
}

/// Accepts an address as well as hexadecimal digits.
impl<'de> Deserialize<'de> for AccountId {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from)?.parse().map_err(D::Error::custom)
    }
}

impl Serialize for TransactionId {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Hexadecimal::serialize(&self.0, to)
    }
}

impl<'de> Deserialize<'de> for TransactionId {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Hexadecimal::deserialize(from).map(Self)
    }
}
