//! Calls of Token.sol.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::Hex;
use wmall_chain_runtime::evm::{Bridge, EvmAddress, Mandate, Outbound, Token};
use wmall_ledger::json::Decimal;
use wmall_ledger::{AccountId, TransactionId};

use crate::abi::AbiValue::{self, Word};
use crate::abi::{abi_address, abi_bytes, abi_uint, encode, encode_call, to_number};
use crate::error::{Result, invalid_error};
use crate::messages::encode_signer_addresses;
use crate::node::{At, Mined, Node};
use crate::wallet::Wallet;

/// A client of the WMALL ERC-20 contract. Its EVM node has been checked to serve the contract's
/// chain.
pub struct TokenContract<'a> {
    node: &'a Node,
    address: EvmAddress,
}

/// The token's state in one block. Amounts are in units of WMALL.
#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct TokenStatus {
    /// The sequence number of the token's committee.
    pub committee: u64,
    /// The hash of that committee and its limits.
    pub mandate: Hex,
    /// Whether mints and burns are stopped.
    pub is_paused: bool,
    /// The number of pauses so far.
    pub pauses: u64,
    /// The number of burns so far.
    pub burns: u64,
    /// The sum of all mints.
    #[serde(with = "Decimal")]
    pub minted: u64,
    /// The total supply.
    #[serde(with = "Decimal")]
    pub supply: u64,
}

impl TokenStatus {
    /// Returns the amount that the token contract has minted beyond the WMALL that the ledger has
    /// sent to it. `bridge` must have been read after this status, or a recent valid mint could be
    /// counted.
    pub fn unbacked(&self, bridge: &Bridge) -> u64 {
        self.minted
            .saturating_sub(bridge.minted.saturating_add(bridge.pending))
    }
}

fn signers_argument(mandate: &Mandate) -> AbiValue {
    AbiValue::Dynamic(mandate.signers.len(), encode_signer_addresses(mandate))
}

fn creation_code(ledger: [u8; 32], mandate: &Mandate) -> Vec<u8> {
    let arguments = encode(&[
        Word(ledger),
        signers_argument(mandate),
        abi_uint(mandate.daily_limit),
        abi_uint(mandate.minimum),
    ]);
    [
        &include_bytes!("../../../contracts/build/Token.bin")[..],
        &arguments,
    ]
    .concat()
}

impl<'a> TokenContract<'a> {
    /// Checks that the node serves the token's chain.
    pub async fn open(node: &'a Node, token: &Token) -> Result<Self> {
        node.check_chain(token.evm_chain).await.map(|()| Self {
            node,
            address: token.address,
        })
    }

    /// Creates a token with its first committee, and returns the transaction hash for
    /// [`Self::deployed`].
    pub async fn deploy(wallet: &Wallet, ledger: [u8; 32], mandate: &Mandate) -> Result<Hex> {
        Ok(wallet
            .send(None, creation_code(ledger, mandate))
            .await?
            .hash)
    }

    /// Returns the token that a transaction created, after checking that the transaction used this
    /// release's code and this committee. Checking the code at the address would not suffice,
    /// because another constructor could have planted balances.
    pub async fn deployed(
        node: &Node,
        hash: Hex,
        ledger: [u8; 32],
        mandate: &Mandate,
    ) -> Result<Token> {
        let address = node.created_contract(hash).await?;
        if node.transaction_input(hash).await? != creation_code(ledger, mandate) {
            return Err(invalid_error(
                "the token was deployed with other code, signers or limits, or for another ledger",
            ));
        }

        Ok(Token {
            evm_chain: node.chain_id().await?,
            address,
            deployment: hash.0,
        })
    }

    /// Returns the token's state.
    pub async fn status(&self, at: At) -> Result<TokenStatus> {
        let words = self
            .node
            .call_view_function(self.address, encode_call("status()", &[]), at)
            .await?;
        let [committee, _, paused, pauses, burns, minted, supply] = words.map(to_number);
        Ok(TokenStatus {
            committee,
            mandate: Hex(words[1]),
            is_paused: paused != 0,
            pauses,
            burns,
            minted,
            supply,
        })
    }

    /// Whether a transfer is minted.
    pub async fn is_minted(&self, id: TransactionId, at: At) -> Result<bool> {
        Ok(self
            .node
            .call_view_function(
                self.address,
                encode_call("minted(bytes32)", &[Word(id.0)]),
                at,
            )
            .await?
            != [[0; 32]])
    }

    /// Returns the recipient and the units of a burn.
    pub async fn burnt(&self, number: u64, at: At) -> Result<(AccountId, u64)> {
        let [to, units] = self
            .node
            .call_view_function(
                self.address,
                encode_call("burns(uint256)", &[abi_uint(number)]),
                at,
            )
            .await?;
        Ok((AccountId(to), to_number(units)))
    }

    /// Returns the sequence number that the contract gave to the burn in a transaction. A
    /// reorganisation can change that number until the transaction's block is final.
    pub fn burn_in(&self, mined: &Mined) -> Option<u64> {
        mined.first_event_argument(self.address, "Burnt(uint256,bytes32,uint64)")
    }

    async fn send(&self, wallet: &Wallet, function: &str, arguments: &[AbiValue]) -> Result<Mined> {
        // Check that the contract exists, because a call to an address without code would succeed.
        self.status(self.node.pin_latest().await?).await?;
        wallet
            .send(Some(self.address), encode_call(function, arguments))
            .await
    }

    /// Mints the tokens for a transfer from the ledger. `signatures` holds the concatenated
    /// signatures of a quorum of the committee, ordered by signer.
    pub async fn mint(
        &self,
        wallet: &Wallet,
        transfer: &Outbound,
        signatures: Vec<u8>,
    ) -> Result<Mined> {
        let Outbound {
            id,
            to,
            units,
            deadline_s,
            ..
        } = *transfer;
        let arguments = [
            Word(id.0),
            abi_address(to),
            abi_uint(units),
            abi_uint(deadline_s),
            abi_bytes(signatures),
        ];
        self.send(
            wallet,
            "mint(bytes32,address,uint64,uint64,bytes)",
            &arguments,
        )
        .await
    }

    /// Burns `units` of the wallet's tokens, to move that amount to the ledger account `to`.
    pub async fn burn(&self, wallet: &Wallet, to: AccountId, units: u64) -> Result<Mined> {
        self.send(
            wallet,
            "burn(bytes32,uint64)",
            &[Word(to.0), abi_uint(units)],
        )
        .await
    }

    pub(crate) async fn pause(&self, wallet: &Wallet) -> Result<Mined> {
        self.send(wallet, "pause()", &[]).await
    }

    pub(crate) async fn resume(&self, wallet: &Wallet, signatures: Vec<u8>) -> Result<Mined> {
        self.send(wallet, "resume(bytes)", &[abi_bytes(signatures)])
            .await
    }

    pub(crate) async fn hand_over(
        &self,
        wallet: &Wallet,
        next: &Mandate,
        deadline_s: u64,
        old: Vec<u8>,
        new: Vec<u8>,
    ) -> Result<Mined> {
        let arguments = [
            signers_argument(next),
            abi_uint(next.daily_limit),
            abi_uint(next.minimum),
            abi_uint(deadline_s),
            abi_bytes(old),
            abi_bytes(new),
        ];
        self.send(
            wallet,
            "handOver(address[],uint64,uint64,uint64,bytes,bytes)",
            &arguments,
        )
        .await
    }
}
