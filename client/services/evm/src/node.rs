//! JSON-RPC calls to one trusted EVM node. Error messages omit the node's URL, which can contain an
//! API key.

use std::time::Duration;

use data_encoding::HEXLOWER_PERMISSIVE as HEX;
use serde_json::{Value, json};
use wmall_chain_api::Hex;
use wmall_chain_runtime::evm::{EvmAddress, keccak};

use crate::abi::{Word, decode_words, to_number};
use crate::error::{EvmError, Result, Revert, invalid_error};

const RPC_REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// The JSON-RPC error code of a reverted call.
const REVERTED_ERROR_CODE: i64 = 3;

/// A client of an EVM node.
#[derive(Clone)]
pub struct Node {
    client: reqwest::Client,
    url: reqwest::Url,
}

/// The block whose state a call reads.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum At {
    /// The newest block, which can still be replaced.
    Latest,
    /// The newest finalized block.
    Finalized,
    /// The block with this hash.
    Hash([u8; 32]),
}

pub(crate) struct Block {
    pub(crate) at: At,
    pub(crate) number: u64,
    pub(crate) time_s: u64,
    pub(crate) base_fee: u128,
}

/// A successful transaction. Its block may not be final.
#[derive(Debug, Clone)]
pub struct Mined {
    /// The transaction's hash.
    pub hash: Hex,
    /// The number of the block that contains the transaction.
    pub block: u64,
    /// The gas used.
    pub gas: u64,
    /// The contract that the transaction created, if any.
    pub created: Option<EvmAddress>,
    logs: Value,
}

impl Mined {
    /// Returns the first argument of a contract's first event with this signature.
    pub(crate) fn first_event_argument(&self, contract: EvmAddress, event: &str) -> Option<u64> {
        let is_event = |log: &&Value| {
            parse_address(&log["address"]) == Some(contract)
                && parse_word(&log["topics"][0]).ok() == Some(keccak(event.as_bytes()))
        };
        parse_word(&self.logs.as_array()?.iter().find(is_event)?["topics"][1])
            .ok()
            .map(to_number)
    }
}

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

fn parse_bytes(value: &Value) -> Result<Vec<u8>> {
    HEX.decode(strip_hex_prefix(value)?.as_bytes())
        .map_err(|_| malformed())
}

fn parse_word(value: &Value) -> Result<Word> {
    parse_bytes(value)?.try_into().map_err(|_| malformed())
}

fn parse_address(value: &Value) -> Option<EvmAddress> {
    value.as_str()?.parse().ok()
}

fn parse_quantity<T: TryFrom<u128>>(value: &Value) -> Result<T> {
    u128::from_str_radix(strip_hex_prefix(value)?, 16)
        .ok()
        .and_then(|number| number.try_into().ok())
        .ok_or_else(malformed)
}

fn unreachable(error: reqwest::Error) -> EvmError {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| {
        error.source()
    });
    EvmError::Unreachable(causes.last().map(ToString::to_string).unwrap_or_default())
}

impl Node {
    /// Creates a client. Plain HTTP needs a loopback address or `allow_plain_http`, because anyone
    /// who can alter the node's responses can forge deposits.
    pub fn new(url: &str, allow_plain_http: bool) -> Result<Self> {
        let url = reqwest::Url::parse(url.trim())
            .map_err(|why| invalid_error(format!("the EVM node's URL is invalid: {why}")))?;
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_local = host == "localhost"
            || host
                .parse::<std::net::IpAddr>()
                .is_ok_and(|ip| ip.is_loopback());

        let client = reqwest::Client::builder()
            .timeout(RPC_REQUEST_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none());
        let client = match url.scheme() {
            "http" if is_local || allow_plain_http => client.no_proxy().tls_certs_only([]),
            "https" => client,
            _ => {
                return Err(invalid_error(
                    "the EVM node's URL needs https, or http with loopback or --allow-plain-http",
                ));
            }
        };

        Ok(Self {
            client: client.build().map_err(unreachable)?,
            url,
        })
    }

    /// Calls any method, and returns its result.
    pub async fn request(&self, method: &str, params: Value) -> Result<Value> {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let request = self
            .client
            .post(self.url.clone())
            .header("content-type", "application/json")
            .body(request.to_string());
        let mut response = request.send().await.map_err(unreachable)?;

        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(unreachable)? {
            body.extend(chunk);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err(EvmError::Unreachable("its response exceeds 8 MiB".into()));
            }
        }

        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let error = &body["error"];
        match (error["code"].as_i64(), parse_bytes(&error["data"])) {
            (Some(_), Ok(data)) if !data.is_empty() => {
                Err(EvmError::Reverted(Revert::from_revert_data(&data)))
            }
            (Some(REVERTED_ERROR_CODE), _) => Err(EvmError::Reverted(Revert::Other)),
            (Some(_), _) => Err(EvmError::Rejected(format!(
                "{:.200}",
                error["message"].as_str().unwrap_or_default()
            ))),
            (None, _) => body.get("result").cloned().ok_or_else(|| {
                EvmError::Unreachable(format!("HTTP {} without a result", response.status()))
            }),
        }
    }

    pub(crate) async fn request_quantity<T: TryFrom<u128>>(
        &self,
        method: &str,
        params: Value,
    ) -> Result<T> {
        parse_quantity(&self.request(method, params).await?)
    }

    /// Returns the id of the node's chain.
    pub async fn chain_id(&self) -> Result<u64> {
        self.request_quantity("eth_chainId", json!([])).await
    }

    pub(crate) async fn check_chain(&self, expected: u64) -> Result<()> {
        let found = self.chain_id().await?;
        if found == expected {
            Ok(())
        } else {
            Err(EvmError::OtherChain { expected, found })
        }
    }

    /// Returns the block `latest` or `finalized`.
    pub(crate) async fn block(&self, tag: &str) -> Result<Block> {
        let block = self
            .request("eth_getBlockByNumber", json!([tag, false]))
            .await?;
        Ok(Block {
            at: At::Hash(parse_word(&block["hash"])?),
            number: parse_quantity(&block["number"])?,
            time_s: parse_quantity(&block["timestamp"])?,
            base_fee: parse_quantity::<u64>(&block["baseFeePerGas"])?.into(),
        })
    }

    /// Whether a transaction's block is final.
    pub async fn is_final(&self, mined: &Mined) -> Result<bool> {
        Ok(mined.block <= self.block("finalized").await?.number)
    }

    /// Waits up to an hour until a transaction is final, and returns the contract that it created.
    pub async fn finally_created(&self, Mined { hash, .. }: Mined) -> Result<EvmAddress> {
        let wait = async {
            loop {
                // Read the finalized block before the receipt. In the other order, a reorganisation
                // between the two reads could replace the receipt's block unnoticed.
                if let Ok(finalized) = self.block("finalized").await
                    && let Ok(Some(mined)) = self.mined(hash).await
                    && mined.block <= finalized.number
                {
                    return mined.created;
                }
                tokio::time::sleep(Duration::from_secs(2)).await;
            }
        };

        tokio::time::timeout(Duration::from_secs(3600), wait)
            .await
            .ok()
            .flatten()
            .ok_or(EvmError::NoContract)
    }

    /// Calls a read-only contract function that returns `N` words.
    pub(crate) async fn call_view_function<const N: usize>(
        &self,
        contract: EvmAddress,
        call: Vec<u8>,
        at: At,
    ) -> Result<[Word; N]> {
        let block = match at {
            At::Latest => json!("latest"),
            At::Finalized => json!("finalized"),
            At::Hash(hash) => json!({ "blockHash": hex(&hash), "requireCanonical": true }),
        };
        decode_words(&parse_bytes(
            &self
                .request(
                    "eth_call",
                    json!([{ "to": contract, "data": hex(&call) }, block]),
                )
                .await?,
        )?)
    }

    /// Returns a mined transaction, or `None` if no block contains it. Fails with
    /// [`EvmError::Failed`] if the transaction failed in its block.
    pub async fn mined(&self, hash: Hex) -> Result<Option<Mined>> {
        let receipt = self
            .request("eth_getTransactionReceipt", json!([hex(&hash.0)]))
            .await?;
        if receipt.is_null() {
            return Ok(None);
        }
        if parse_quantity::<u8>(&receipt["status"])? != 1 {
            return Err(EvmError::Failed(hash));
        }

        Ok(Some(Mined {
            hash,
            block: parse_quantity(&receipt["blockNumber"])?,
            gas: parse_quantity(&receipt["gasUsed"])?,
            created: parse_address(&receipt["contractAddress"]),
            logs: receipt["logs"].clone(),
        }))
    }

    pub(crate) async fn transaction_input(&self, hash: Hex) -> Result<Vec<u8>> {
        parse_bytes(
            &self
                .request("eth_getTransactionByHash", json!([hex(&hash.0)]))
                .await?["input"],
        )
    }
}

impl Block {
    /// Fails if the block is over an hour old.
    pub(crate) fn check_recent(&self) -> Result<()> {
        let is_old = (wmall_runtime::clock::now_ms() / 1000).saturating_sub(self.time_s) > 3600;
        if is_old {
            Err(invalid_error(
                "the newest is over an hour old by this machine's clock",
            ))
        } else {
            Ok(())
        }
    }
}
