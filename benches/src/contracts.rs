//! Compares contracts with plain transfers, and measures the gas of a mint.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::json;
use wasm_encoder as wasm;
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::contracts::{Act, Call, Funds, MAX_LIMIT, account_of};
use wmall_chain_runtime::evm::{EvmAddress, Mandate, Outbound, Progress, Signatory};
use wmall_chain_runtime::{assets, members};
use wmall_evm::{EvmKey, Message, Node, TokenContract, Wallet};
use wmall_ledger::{AccountId, AssetId, BLOCK_WORK, Body, TransactionId};

use crate::business::{FundedDevnet, POINT_ASSET_ID, compare_rates};
use crate::execution::InMemoryLedger;
use crate::report::Report;
use crate::{RUNS_PER_MEASUREMENT, median};

const STAMP_CARD_WASM: &[u8] = include_bytes!("../../client/contracts/build/stamp-card.wasm");
const MISBEHAVING_CONTRACT_WASM: &[u8] =
    include_bytes!("../../client/contracts/build/misbehave.wasm");
/// Result code of a call that exceeds its work limit.
const WORK_LIMIT_EXCEEDED_CODE: u16 = 2406;
/// The expensive methods, with their result codes.
const EXPENSIVE_METHODS: [(&str, u16); 6] = [
    ("spin", WORK_LIMIT_EXCEEDED_CODE),
    ("divide", WORK_LIMIT_EXCEEDED_CODE),
    ("fill", WORK_LIMIT_EXCEEDED_CODE),
    ("read", WORK_LIMIT_EXCEEDED_CODE),
    ("identify", WORK_LIMIT_EXCEEDED_CODE),
    ("write", 0),
];
/// Number of calls with the largest work limit that fill a block.
const CALLS_PER_FULL_BLOCK: u64 = BLOCK_WORK.div_ceil(MAX_LIMIT);
/// Number of transfers that fill a block.
const TRANSFERS_PER_FULL_BLOCK: u64 = BLOCK_WORK / 832;

fn deploy_contract_body(code: &[u8], arguments: &[&str]) -> Body {
    Act::Deploy {
        name: "bench".into(),
        code: code.into(),
        arguments: arguments.iter().map(ToString::to_string).collect(),
    }
    .body()
}

fn call_contract_body(contract: u32, method: &str, prefix: u64, limit: u64) -> Body {
    let call = Call {
        contract,
        method: method.into(),
        arguments: vec![format!("{prefix}/")],
        funds: None,
    };
    Act::Call {
        call,
        limit,
        reference: String::new(),
    }
    .body()
}

/// Builds a WebAssembly module of nearly the maximum size. It is slow to compile, because it enters
/// thousands of `if` blocks while many operands are on the stack.
fn slow_to_compile_module(seed: u32) -> Vec<u8> {
    let mut body = wasm::Function::new([(60, wasm::ValType::I32)]);
    let code = &mut body.instructions();
    (0..60).for_each(|local| _ = code.local_get(local));
    (0..5900).for_each(|local| {
        _ = code
            .local_get(local % 60)
            .if_(wasm::BlockType::Empty)
            .return_()
            .end()
            .local_tee(local % 60)
    });
    code.i32_const(seed as i32).return_().end();

    let mut types = wasm::TypeSection::new();
    types.ty().function([], []);
    let memory = wasm::MemoryType {
        minimum: 0,
        maximum: None,
        memory64: false,
        shared: false,
        page_size_log2: None,
    };

    let mut module = wasm::Module::new();
    module
        .section(&types)
        .section(wasm::FunctionSection::new().function(0))
        .section(wasm::MemorySection::new().memory(memory));
    module
        .section(wasm::ExportSection::new().export("run", wasm::ExportKind::Func, 0))
        .section(wasm::CodeSection::new().function(&body));
    module.finish()
}

/// Times contract calls and transfers on an in-memory ledger, so that only execution is measured.
/// On real validators, signature checks and consensus make the transfers look slower.
fn benchmark_in_memory(report: &mut Report) -> Result<()> {
    const SHOP_PUBLIC_KEY: [u8; 32] = [7; 32];
    let (mut ledger, council) = InMemoryLedger::new()?;
    let shop = AccountId::of(&SHOP_PUBLIC_KEY);
    let admit = members::Act::Admit {
        account: shop,
        name: "shop".into(),
        roles: vec![members::Role::Merchant],
        deposit: 0,
    };
    let asset = AssetId(wmall_ledger::Reader(&ledger.state).asset_count()?);
    let setup = [
        assets::Act::Create {
            name: "a".into(),
            decimals: 0,
        }
        .body(),
        assets::Act::Issue {
            asset,
            to: shop,
            units: 1 << 40,
        }
        .body(),
        deploy_contract_body(MISBEHAVING_CONTRACT_WASM, &[]),
    ];
    ledger.run(&[(council, admit.body())])?;
    ledger.run(&setup.map(|body| (SHOP_PUBLIC_KEY, body)))?;

    // Deploy several times as many modules as the cache holds.
    (0..600).try_for_each(|seed| {
        ledger
            .run(&[(
                SHOP_PUBLIC_KEY,
                deploy_contract_body(&slow_to_compile_module(seed), &[]),
            )])
            .map(drop)
    })?;
    let trial = json!({ "try": { "call": { "contract": 500, "method": "run", "arguments": ["0/"] }, "at_ms": 0 } });
    let load = wmall_chain_runtime::query("contracts", trial, &ledger.state)?["work"]
        .as_u64()
        .unwrap_or(0);

    let mut time = |count: u64, code, make: &dyn Fn(u64) -> Body| {
        let block = |run| {
            Vec::from_iter(
                (run * count..(run + 1) * count).map(|index| (SHOP_PUBLIC_KEY, make(index))),
            )
        };
        (0..RUNS_PER_MEASUREMENT as u64)
            .map(|run| Ok(ledger.run_expecting(&block(run), code)?.0))
            .collect::<Result<_>>()
            .map(median)
    };

    let payee = |index: u64| AccountId(blake3::hash(&index.to_le_bytes()).into());
    let plain = time(TRANSFERS_PER_FULL_BLOCK, 0, &|index| {
        assets::Act::Transfer {
            asset,
            outputs: vec![(payee(index), 1)],
        }
        .body()
    })?;
    report.add_row_without_target(
        "executing a block of transfers",
        &format!("{plain:.0} ms"),
        "",
    );

    for (method, code) in EXPENSIVE_METHODS {
        report.add_row_with_maximum(
            &format!("executing a block of `{method}`"),
            time(CALLS_PER_FULL_BLOCK, code, &|index| {
                call_contract_body(1, method, index, MAX_LIMIT)
            })? / plain,
            3.0,
            "times",
        );
    }

    let cold = time(BLOCK_WORK / (load + 512), 0, &|index| {
        call_contract_body(index as u32 + 2, "run", 0, load)
    })?;
    report.add_row_with_maximum(
        "executing a block of uncached modules",
        cold / plain,
        3.0,
        "times",
    );
    Ok(())
}

async fn benchmark_on_validators(net: &mut FundedDevnet, report: &mut Report) -> Result<()> {
    const BLOCK_COUNT: u64 = 4;
    net.run_as_merchant(deploy_contract_body(MISBEHAVING_CONTRACT_WASM, &[]))
        .await?;
    net.run_as_merchant(deploy_contract_body(STAMP_CARD_WASM, &["1", "10", "1"]))
        .await?;
    net.run_as_merchant(
        members::Act::Delegate {
            account: account_of(2),
            right: members::Right::Till,
            daily_limit: u64::MAX,
        }
        .body(),
    )
    .await?;

    let buy = Call {
        contract: 2,
        method: "buy".into(),
        arguments: Vec::new(),
        funds: Some(Funds {
            asset: POINT_ASSET_ID,
            units: 1,
        }),
    };
    let buy = net
        .chain
        .contract_call(buy, net.key("merchant-1")?.account(), String::new())
        .await?;

    let mut runs = Vec::new();
    for _ in 0..RUNS_PER_MEASUREMENT {
        runs.push([
            net.transfer_rate().await?,
            net.send_from_each_account(10, |_, _| buy.clone()).await?,
        ]);
    }
    let [transfers, stamps] = [0, 1].map(|at| median(runs.iter().map(|run| run[at]).collect()));
    compare_rates(
        report,
        "stamp-card calls",
        stamps,
        "transfers",
        transfers,
        0.3,
    );

    for (method, code) in EXPENSIVE_METHODS {
        let mut signed = Vec::new();
        for index in 0..BLOCK_COUNT * CALLS_PER_FULL_BLOCK {
            signed.push(
                net.chain
                    .sign(
                        &KeyFile::generate()?,
                        call_contract_body(1, method, index, MAX_LIMIT),
                    )
                    .await?,
            );
        }

        let started = Instant::now();
        let done = futures_util::future::try_join_all(signed.iter().map(|one| net.chain.send(one)))
            .await?;
        ensure!(
            done.iter().all(|proven| proven.receipt.code == code),
            "`{method}` has another result"
        );

        let ratio = started.elapsed().as_secs_f64()
            / BLOCK_COUNT as f64
            / (TRANSFERS_PER_FULL_BLOCK as f64 / transfers);
        report.add_row_with_maximum(
            &format!("a block's work of `{method}`, on validators"),
            ratio,
            3.0,
            "times",
        );
    }
    Ok(())
}

/// Returns the gas of a token's first mint, which is its most expensive.
async fn measure_mint_gas() -> Result<u64> {
    let (_anvil, url) = wmall_tests::anvil::start();
    let wallet = Wallet::new(Node::new(&url, false)?, EvmKey::generate()?);
    wallet
        .node
        .request(
            "anvil_setBalance",
            json!([wallet.key.address(), "0xffffffffffffffff"]),
        )
        .await?;

    let mut keys = (0..21)
        .map(|_| EvmKey::generate())
        .collect::<Result<Vec<_>, _>>()?;
    keys.sort_by_key(EvmKey::address);
    let signers = keys
        .iter()
        .map(|key| Signatory {
            account: AccountId([0; 32]),
            address: key.address(),
        })
        .collect();
    let mandate = Mandate {
        number: 1,
        signers,
        daily_limit: u64::MAX,
        minimum: 1,
    };

    let ledger = [1; 32];
    let token = TokenContract::deployed(
        &wallet.node,
        TokenContract::deploy(&wallet, ledger, &mandate).await?,
        ledger,
        &mandate,
    )
    .await?;

    let transfer = &Outbound {
        id: TransactionId([2; 32]),
        number: 0,
        to: EvmAddress([3; 20]),
        units: 1 << 40,
        sent_ms: 0,
        deadline_s: u64::MAX,
        progress: Progress::Open,
    };
    let digest = Message::Mint {
        committee: 1,
        transfer,
    }
    .digest(ledger, &token);
    let signatures = keys[..15]
        .iter()
        .flat_map(|key| key.sign(&digest))
        .collect();

    Ok(TokenContract::open(&wallet.node, &token)
        .await?
        .mint(&wallet, transfer, signatures)
        .await?
        .gas)
}

pub(crate) async fn run(directory: &Path, binary: &Path, report: &mut Report) -> Result<()> {
    report.add_row_with_maximum(
        "a mint with 15 signatures",
        measure_mint_gas().await? as f64,
        250_000.0,
        "gas",
    );
    benchmark_in_memory(report)?;

    let mut net = FundedDevnet::up(directory, binary, wmall_ledger::NEWEST_PROTOCOL).await?;
    benchmark_on_validators(&mut net, report).await?;
    crate::contract_floods::run(&mut net, 1, 3, report).await?;
    Ok(net.devnet.down()?)
}
