//! Converts between bytes or numbers and the hexadecimal fields of the EVM's JSON-RPC.

use data_encoding::HEXLOWER_PERMISSIVE as HEX;
use serde_json::Value;
use wmall_chain_runtime::evm::EvmAddress;

use crate::abi::Word;
use crate::error::{EvmError, Result};

fn malformed() -> EvmError {
    EvmError::Unreachable("a field is missing or malformed".into())
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    format!("0x{}", HEX.encode(bytes))
}

fn strip_hex_prefix(value: &Value) -> Result<&str> {
    value
        .as_str()
        .and_then(|text| text.strip_prefix("0x"))
        .ok_or_else(malformed)
}

pub(crate) fn parse_bytes(value: &Value) -> Result<Vec<u8>> {
    HEX.decode(strip_hex_prefix(value)?.as_bytes())
        .map_err(|_| malformed())
}

pub(crate) fn parse_word(value: &Value) -> Result<Word> {
    parse_bytes(value)?.try_into().map_err(|_| malformed())
}

pub(crate) fn parse_address(value: &Value) -> Option<EvmAddress> {
    value.as_str()?.parse().ok()
}

pub(crate) fn parse_quantity<T: TryFrom<u128>>(value: &Value) -> Result<T> {
    u128::from_str_radix(strip_hex_prefix(value)?, 16)
        .ok()
        .and_then(|number| number.try_into().ok())
        .ok_or_else(malformed)
}
