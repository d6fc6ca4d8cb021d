//! The EIP-712 messages that the committee signs. They mirror Token.sol.

use std::collections::BTreeMap;

use wmall_chain_runtime::evm::{Mandate, Outbound, Token, Vote, keccak, quorum};

use crate::abi::AbiValue::{self, Word};
use crate::abi::{abi_address, abi_uint, encode};
use crate::key::recover_signer_address;

/// A message that the committee signs for the token contract.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Message<'a> {
    /// Approves minting tokens for a transfer from the ledger. `committee` is the sequence number
    /// of the approving committee.
    Mint {
        committee: u64,
        transfer: &'a Outbound,
    },
    /// Gives control of the token contract to the new committee that `mandate` appoints. Valid
    /// until `deadline_s`.
    Handover {
        mandate: &'a Mandate,
        deadline_s: u64,
    },
    /// Resumes the paused token contract. Pauses are numbered, and the message is valid only for
    /// the pause numbered `pause`.
    Resume { committee: u64, pause: u64 },
}

fn string_hash(text: &str) -> AbiValue {
    Word(keccak(text.as_bytes()))
}

pub(crate) fn encode_signer_addresses(mandate: &Mandate) -> Vec<u8> {
    encode(&Vec::from_iter(
        mandate
            .signers
            .iter()
            .map(|signer| abi_address(signer.address)),
    ))
}

/// Hashes a committee's mandate: its signers and limits. The token contract stores this hash to
/// identify its current committee.
pub(crate) fn mandate_hash(ledger: [u8; 32], mandate: &Mandate) -> [u8; 32] {
    Message::Handover {
        mandate,
        deadline_s: 0,
    }
    .hash(ledger)
}

impl Message<'_> {
    fn hash(self, ledger: [u8; 32]) -> [u8; 32] {
        keccak(&match self {
            Self::Mint {
                committee,
                transfer,
            } => encode(&[
                string_hash(
                    "Mint(bytes32 ledger,uint64 committee,bytes32 id,address to,uint64 units,uint64 deadline)",
                ),
                Word(ledger),
                abi_uint(committee),
                Word(transfer.id.0),
                abi_address(transfer.to),
                abi_uint(transfer.units),
                abi_uint(transfer.deadline_s),
            ]),
            Self::Handover {
                mandate,
                deadline_s,
            } => encode(&[
                string_hash(
                    "Handover(bytes32 ledger,uint64 committee,address[] signers,uint64 dailyLimit,uint64 minimum,uint64 deadline)",
                ),
                Word(ledger),
                abi_uint(mandate.number),
                Word(keccak(&encode_signer_addresses(mandate))),
                abi_uint(mandate.daily_limit),
                abi_uint(mandate.minimum),
                abi_uint(deadline_s),
            ]),
            Self::Resume { committee, pause } => encode(&[
                string_hash("Resume(bytes32 ledger,uint64 committee,uint64 pause)"),
                Word(ledger),
                abi_uint(committee),
                abi_uint(pause),
            ]),
        })
    }

    /// Returns the digest to sign, which binds both chains and the contract.
    pub fn digest(self, ledger: [u8; 32], token: &Token) -> [u8; 32] {
        let domain = encode(&[
            string_hash(
                "EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)",
            ),
            string_hash("WMALL"),
            string_hash("1"),
            abi_uint(token.evm_chain),
            abi_address(token.address),
        ]);
        keccak(&[&[0x19, 1][..], &keccak(&domain), &self.hash(ledger)].concat())
    }
}

/// Returns the committee's valid signatures of a digest, in the order that the token expects.
pub(crate) fn valid_signatures<'a>(
    digest: &[u8; 32],
    mandate: &Mandate,
    votes: &'a [Vote],
) -> Vec<&'a [u8]> {
    let signatures = votes.iter().filter_map(|vote| vote.attestation.signature());
    let authors = BTreeMap::from_iter(
        signatures
            .filter_map(|signature| Some((recover_signer_address(digest, signature)?, signature))),
    );
    mandate
        .signers
        .iter()
        .filter_map(|signer| authors.get(&signer.address).copied())
        .collect()
}

/// Concatenates a quorum of valid signatures, or returns `None` if there are too few.
pub(crate) fn quorum_signatures(
    digest: &[u8; 32],
    mandate: &Mandate,
    votes: &[Vote],
) -> Option<Vec<u8>> {
    Some(
        valid_signatures(digest, mandate, votes)
            .get(..quorum(mandate.signers.len()))?
            .concat(),
    )
}
