//! Proof files: ledger data with the evidence to verify it offline, given only the genesis.

use bincode::{Decode, Encode};
use jsonrpsee_ws_client::WsClient;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};
use wmall_chain_api::{ChainApiClient, DecodedView, Hex};
use wmall_chain_runtime::equity::{GRANTS, Grant, INCOME_TOTALS, Income};
use wmall_chain_runtime::exchange::{RATES, Rate};
use wmall_chain_runtime::gov::{ELECTION, Election, PROPOSALS, Proposal};
use wmall_chain_runtime::members::{MEMBERS, Member};
use wmall_chain_runtime::points::{PROGRAMS, Program};
use wmall_chain_runtime::private::{PrivateRecord, RECORDS, record_position};
use wmall_chain_runtime::reserve::{BASKET, GATEWAYS, Gateway, Listing};
use wmall_chain_runtime::settlement::{
    DEPOSITS, Deposit, STATEMENTS, Statement, statement_position,
};
use wmall_client_light::{ChainError, Connection, Network, failed};
use wmall_ledger::{
    ASSET_TERMS, AccountId, Asset, AssetId, AssetTerms, CertifiedCheckpoint, FinalReceipt, Genesis,
    Header, Holding, Key, KeyProof, LightClient, Position, Transaction, TransactionId, asset_key,
    decode, encode, holding_key,
};
use wmall_rbft::{Digest, Zip215};

use crate::ChainClient;

const PROOF_FILE_MAGIC: &[u8] = b"wmall proof 1\n";

/// Something that a proof file can prove. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Claim {
    /// The header of a final block.
    Block { height: u64 },
    /// A final transaction, or a scheduled action, with its receipt.
    Transaction { id: TransactionId },
    /// An account's balance of one asset.
    Balance { account: AccountId, asset: AssetId },
    /// An asset's name, decimals, issuer and supply.
    Asset { asset: AssetId },
    /// An asset's symbol and cap.
    Terms { asset: AssetId },
    /// A member of the consortium, with its number.
    Member { account: AccountId },
    /// A merchant's loyalty points programme.
    Points { merchant: AccountId },
    /// The exchange rate between a merchant's points and POINT.
    Rate { merchant: AccountId },
    /// The settlement deposit of the consortium member with this number.
    Deposit { member: u32 },
    /// A consortium member's settlement statement for a period that has ended.
    Statement { member: u32, period: u32 },
    /// The money that a payment gateway has attested to holding. `member` is the gateway's member
    /// number.
    Gateway { member: u32 },
    /// An asset's entry in the basket, the pool of merchants' points that backs POINT.
    Listing { asset: AssetId },
    /// The shares of the WMALL supply that are each granted to a single beneficiary, and how much
    /// of each has been released.
    Grants,
    /// The totals of the network's income.
    Income,
    /// The election in progress, or else the most recent one, with its votes.
    Election,
    /// A proposal, with its votes.
    Proposal { id: u64 },
    /// The commitment `id` to a private record, in the `collection` with this number.
    PrivateRecord {
        collection: u32,
        #[serde(with = "wmall_ledger::json::Hexadecimal")]
        id: [u8; 32],
    },
}

/// Decodes a state value to JSON.
type JsonDecoder = fn(&[u8]) -> Result<Value, ChainError>;

fn decode_to_json<T: Decode<()> + Serialize>(value: &[u8]) -> Result<Value, ChainError> {
    Ok(json!(decode::<T>(value)?))
}

fn balance_to_json(value: &[u8]) -> Result<Value, ChainError> {
    Ok(json!({ "units": decode::<Holding>(value)?.balance.to_string() }))
}

impl Claim {
    /// Returns the key under which the ledger's state stores the claimed value, and the function
    /// that decodes the value. Returns `None` for a claim about a block or a transaction.
    fn state_key_and_decoder(self) -> Option<(Key, JsonDecoder)> {
        Some(match self {
            Self::Block { .. } | Self::Transaction { .. } => return None,
            Self::Balance { account, asset } => (holding_key(&account, asset), balance_to_json),
            Self::Asset { asset } => (asset_key(asset), decode_to_json::<Asset>),
            Self::Terms { asset } => (ASSET_TERMS.key(&asset), decode_to_json::<AssetTerms>),
            Self::Member { account } => (MEMBERS.key(&account), decode_to_json::<Member>),
            Self::Points { merchant } => (PROGRAMS.key(&merchant), decode_to_json::<Program>),
            Self::Rate { merchant } => (RATES.key(&merchant), decode_to_json::<Rate>),
            Self::Deposit { member } => (
                DEPOSITS.key(&Position(member.into())),
                decode_to_json::<Deposit>,
            ),
            Self::Statement { member, period } => (
                STATEMENTS.key(&statement_position(member, period)),
                decode_to_json::<Statement>,
            ),
            Self::Gateway { member } => (
                GATEWAYS.key(&Position(member.into())),
                decode_to_json::<Gateway>,
            ),
            Self::Listing { asset } => (
                BASKET.key(&Position(asset.0.into())),
                decode_to_json::<Listing>,
            ),
            Self::PrivateRecord { collection, id } => (
                RECORDS.key(&record_position(collection, &id)),
                decode_to_json::<PrivateRecord>,
            ),
            Self::Grants => (GRANTS.key(&()), decode_to_json::<Vec<Grant>>),
            Self::Income => (INCOME_TOTALS.key(&()), decode_to_json::<Income>),
            Self::Election => (ELECTION.key(&()), decode_to_json::<Election>),
            Self::Proposal { id } => (
                PROPOSALS.key(&Position(id.into())),
                decode_to_json::<Proposal>,
            ),
        })
    }
}

/// The proof of one claim, as a proof file stores it.
#[derive(Debug, Clone, Encode, Decode)]
enum ClaimEvidence {
    Block(Header, Vec<Digest>, CertifiedCheckpoint),
    Receipt(Box<FinalReceipt>, Option<Transaction>),
    State(Claim, KeyProof, CertifiedCheckpoint),
}

/// A claim that a proof file has proven.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Proven {
    /// What is proven.
    pub claim: Claim,
    /// The height of the block that the claim is about, or after which the state had this value. A
    /// later state may differ.
    pub height: u64,
    /// Time of that block, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The value, with amounts in base units. Null if the entry is proven to be absent.
    pub value: Value,
}

impl ClaimEvidence {
    fn checkpoint(&self) -> &CertifiedCheckpoint {
        match self {
            Self::Block(.., checkpoint) | Self::State(.., checkpoint) => checkpoint,
            Self::Receipt(proof, _) => &proof.checkpoint,
        }
    }

    fn verify(&self, light: &LightClient) -> Result<Proven, ChainError> {
        let invalid = |why: &str| ChainError::NotProven(why.into());
        let (claim, (height, time), value) = match self {
            Self::Block(header, path, checkpoint) => {
                light.check_block((header.sequence, &header.hash()), path, checkpoint, &Zip215)?;
                let hash = Hex::from(header.hash());
                let parent = Hex::from(header.parent);
                let value = json!({ "hash": hash, "parent": parent, "transactions": header.count });
                (
                    Claim::Block {
                        height: header.sequence.0,
                    },
                    (header.sequence, header.time),
                    value,
                )
            }
            Self::Receipt(proof, transaction) => {
                light.check_receipt(proof, &Zip215)?;
                let FinalReceipt {
                    receipt, header, ..
                } = &**proof;
                if transaction
                    .as_ref()
                    .is_some_and(|transaction| transaction.unsigned.id() != receipt.id)
                {
                    return Err(invalid("the transaction is not that of the receipt"));
                }

                // The proof covers only the transaction's id, which does not depend on the
                // signatures. Leave the signatures out, so that they are not shown as proven.
                let signed = transaction.clone().map(|found| Transaction {
                    signatures: Vec::new(),
                    ..found
                });
                let value = json!(DecodedView::new(signed.as_ref(), receipt));
                (
                    Claim::Transaction { id: receipt.id },
                    (header.sequence, header.time),
                    value,
                )
            }
            Self::State(claim, proof, certified) => {
                light.check(certified, &Zip215)?;
                let (key, show) = claim
                    .state_key_and_decoder()
                    .ok_or_else(|| invalid("the claim is not about the state"))?;
                let checkpoint = &certified.checkpoint;
                let value = proof
                    .verify(&checkpoint.state, &key)
                    .map_err(|why| invalid(&why.to_string()))?;
                (
                    *claim,
                    (checkpoint.sequence, checkpoint.time),
                    value.map_or(Ok(Value::Null), show)?,
                )
            }
        };

        Ok(Proven {
            claim,
            height: height.0,
            time_ms: time.0,
            value,
        })
    }
}

/// Verifies a file that [`ChainClient::proof_file`] wrote, and returns what it proves.
///
/// # Errors
///
/// [`ChainError::NotProven`] if the file is malformed, or if any claim does not hold for this genesis.
pub fn verify_proof_file(file: &[u8], genesis: &Genesis) -> Result<Vec<Proven>, ChainError> {
    let body = file
        .strip_prefix(PROOF_FILE_MAGIC)
        .ok_or_else(|| ChainError::NotProven("this is not a proof file".into()))?;
    let (ends, mut all): (Vec<CertifiedCheckpoint>, Vec<ClaimEvidence>) = decode(body)?;
    if all.is_empty() {
        return Err(ChainError::NotProven("the file has no claims".into()));
    }

    // The light client only moves forward, so verify in epoch order.
    all.sort_by_key(|evidence| evidence.checkpoint().checkpoint.epoch);
    let mut light = LightClient::new(genesis)?;
    let mut ends = ends.iter().peekable();
    let verify = |evidence: &ClaimEvidence| {
        while let Some(end) =
            ends.next_if(|end| end.checkpoint.epoch < evidence.checkpoint().checkpoint.epoch)
        {
            light.follow(end, &Zip215)?;
        }
        evidence.verify(&light)
    };
    all.iter().map(verify).collect()
}

async fn fetch_evidence(
    network: &Network,
    client: &WsClient,
    claim: Claim,
) -> Result<ClaimEvidence, ChainError> {
    if let Claim::Block { height } = claim {
        let found = network.fetch_block(client, height).await?;
        return Ok(ClaimEvidence::Block(
            found.block.header,
            found.path,
            found.checkpoint,
        ));
    }

    if let Claim::Transaction { id } = claim {
        let view = client.transaction(id.into()).await.map_err(failed)?;
        let proof = view
            .proof
            .ok_or_else(|| ChainError::NotFound(format!("transaction {id} is not final yet")))?;
        return Ok(ClaimEvidence::Receipt(
            decode(&proof.0)?,
            view.transaction.map(|bytes| decode(&bytes.0)).transpose()?,
        ));
    }

    let view = client
        .state_proof(Hex(claim
            .state_key_and_decoder()
            .map_or([0; 32], |(key, _)| key)))
        .await
        .map_err(failed)?;
    Ok(ClaimEvidence::State(
        claim,
        decode(&view.proof.0)?,
        decode(&view.checkpoint.0)?,
    ))
}

impl ChainClient {
    /// Returns a verified proof file for these claims. Claims about the state are proven at a recent checkpoint.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if a block or transaction is not final.
    pub async fn proof_file(&self, claims: &[Claim]) -> Result<Vec<u8>, ChainError> {
        let request = |client: Connection| async move {
            let mut all = Vec::new();
            for claim in claims {
                all.push(fetch_evidence(&self.network, &client, *claim).await?);
            }

            let epoch = all
                .iter()
                .map(|evidence| evidence.checkpoint().checkpoint.epoch.0)
                .max();
            let (_, ends) = self.network.light_at(&client, epoch.unwrap_or(0)).await?;
            let file = [PROOF_FILE_MAGIC, &encode(&(ends, all))].concat();
            verify_proof_file(&file, &self.network.genesis).map(|_| file)
        };
        self.network
            .inquire(self.connect_nearest().await?, request)
            .await
    }
}
