//! Transactions, receipts and events decoded to JSON for applications. The decoded forms carry no
//! proof.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use wmall_chain_base::Hex;
use wmall_chain_runtime::{
    Message, decode_act, decode_event, describe, description, explain, result_code,
};
use wmall_ledger::json::Decimal;
use wmall_ledger::{Event, Receipt, Transaction};

/// An executed transaction or scheduled action, decoded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct DecodedView {
    /// The transaction. Null for a scheduled action.
    pub transaction: Option<DecodedTransaction>,
    /// The result of the transaction or scheduled action.
    pub receipt: DecodedReceipt,
}

/// A decoded transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct DecodedTransaction {
    /// The account that sent the transaction.
    pub sender: Hex,
    /// The account that pays the fee, if not the sender.
    pub fee_payer: Option<Hex>,
    /// The nonce lane.
    pub lane: u8,
    /// The nonce within its lane.
    pub nonce: u64,
    /// Expiry time, in milliseconds since the Unix epoch.
    pub valid_until_ms: u64,
    /// Maximum fee, in the smallest unit of the fee asset.
    #[serde(with = "Decimal")]
    pub max_fee: u64,
    /// Public keys of the signers.
    pub signers: Vec<Hex>,
    /// Name of the module. Null if the action cannot be decoded.
    pub module: Option<String>,
    /// The action, with the module's `action` schema from `x-modules` in the OpenRPC document.
    pub action: Value,
    /// A human-readable description of the transaction's action.
    pub summary: String,
    /// The description of the action as a structured `Message` instead of plain text. Absent in
    /// responses from older releases.
    #[serde(default)]
    pub description: Option<Message>,
}

/// A decoded receipt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct DecodedReceipt {
    /// Id of the transaction or scheduled action.
    pub id: Hex,
    /// Result code: 0 for success.
    pub code: u16,
    /// The name of a nonzero result code. Absent in older releases.
    #[serde(default)]
    pub name: Option<String>,
    /// Meaning of the code, if it is not 0.
    pub reason: Option<String>,
    /// Fee paid, in the smallest unit of the fee asset.
    #[serde(with = "Decimal")]
    pub fee: u64,
    /// The events, in order.
    pub events: Vec<DecodedEvent>,
}

/// A decoded event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct DecodedEvent {
    /// Name of the module, or `ledger`. Null if the event cannot be decoded.
    pub module: Option<String>,
    /// The event's topic.
    pub topic: String,
    /// The data, with the module's `event` schema from `x-modules` in the OpenRPC document.
    pub data: Value,
}

impl DecodedView {
    /// Decodes a receipt, and its transaction if it has one.
    pub fn new(transaction: Option<&Transaction>, receipt: &Receipt) -> Self {
        let Receipt { id, code, fee, .. } = *receipt;
        let name = (code != 0).then(|| result_code(code).name.into());
        let reason = (code != 0).then(|| explain(code));
        let events = receipt.events.iter().map(Into::into).collect();

        Self {
            transaction: transaction.map(Into::into),
            receipt: DecodedReceipt {
                id: id.into(),
                code,
                name,
                reason,
                fee,
                events,
            },
        }
    }
}

impl From<&Transaction> for DecodedTransaction {
    fn from(
        Transaction {
            unsigned,
            signatures,
        }: &Transaction,
    ) -> Self {
        let (module, action) = decode_act(&unsigned.body).unzip();
        Self {
            sender: unsigned.sender.into(),
            fee_payer: unsigned.fee_payer.map(Into::into),
            lane: unsigned.lane,
            nonce: unsigned.nonce,
            valid_until_ms: unsigned.valid_until_ms,
            max_fee: unsigned.max_fee,
            signers: signatures.iter().map(|signed| Hex(signed.key)).collect(),
            module: module.map(Into::into),
            action: action.unwrap_or_default(),
            summary: describe(&unsigned.body),
            description: Some(description(&unsigned.body, None).sentence),
        }
    }
}

impl From<&Event> for DecodedEvent {
    fn from(event: &Event) -> Self {
        let (module, data) = decode_event(event).unzip();
        Self {
            module: module.map(Into::into),
            topic: event.topic.clone(),
            data: data.unwrap_or_default(),
        }
    }
}
