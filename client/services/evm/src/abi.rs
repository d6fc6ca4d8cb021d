//! The part of Solidity's ABI that the token and vault contracts use.

use wmall_chain_runtime::evm::{EvmAddress, keccak};

use crate::error::{EvmError, Result};

pub(crate) type Word = [u8; 32];

pub(crate) enum AbiValue {
    Word(Word),
    /// Bytes or an array: its length, and its content.
    Dynamic(usize, Vec<u8>),
}

fn left_padded(bytes: &[u8]) -> Word {
    let mut word = [0; 32];
    word[32 - bytes.len()..].copy_from_slice(bytes);
    word
}

pub(crate) fn abi_uint(number: impl Into<u128>) -> AbiValue {
    AbiValue::Word(left_padded(&number.into().to_be_bytes()))
}

pub(crate) fn abi_address(address: EvmAddress) -> AbiValue {
    AbiValue::Word(left_padded(&address.0))
}

pub(crate) fn abi_bytes(bytes: Vec<u8>) -> AbiValue {
    AbiValue::Dynamic(bytes.len(), bytes)
}

pub(crate) fn encode(values: &[AbiValue]) -> Vec<u8> {
    let mut head = Vec::new();
    let mut tail = Vec::new();
    for value in values {
        match value {
            AbiValue::Word(word) => head.extend(word),
            AbiValue::Dynamic(length, content) => {
                head.extend(left_padded(&(32 * values.len() + tail.len()).to_be_bytes()));
                tail.extend(left_padded(&length.to_be_bytes()).iter().chain(content));
                tail.resize(tail.len().next_multiple_of(32), 0);
            }
        }
    }

    [head, tail].concat()
}

/// Encodes a call of a function such as `minted(bytes32)`.
pub(crate) fn encode_call(signature: &str, values: &[AbiValue]) -> Vec<u8> {
    [&keccak(signature.as_bytes())[..4], &encode(values)].concat()
}

/// Splits a call's output into `N` words. Any other number of words means that the expected
/// contract is missing.
pub(crate) fn decode_words<const N: usize>(output: &[u8]) -> Result<[Word; N]> {
    output
        .as_chunks()
        .0
        .try_into()
        .map_err(|_| EvmError::NoContract)
}

/// Converts a word to a `u64`. Saturates, since a balance can have 256 bits.
pub(crate) fn to_number(word: Word) -> u64 {
    word.iter().fold(0, |number, byte| {
        number.saturating_mul(256).saturating_add((*byte).into())
    })
}

pub(crate) fn to_address(word: Word) -> EvmAddress {
    EvmAddress(word.last_chunk().copied().unwrap_or_default())
}
