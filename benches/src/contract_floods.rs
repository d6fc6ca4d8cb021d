//! Measures how long a transfer takes to become final while contracts are flooded with queries or calls.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use serde_json::json;
use wasm_encoder as wasm;
use wmall_chain_api::{ChainApiClient, KeyFile};
use wmall_chain_runtime::assets;
use wmall_chain_runtime::contracts::{Act, Call};
use wmall_client::ChainClient;
use wmall_ledger::Body;

use crate::business::{FundedDevnet, POINT_ASSET_ID};
use crate::ledger::{connect, validator_pids_and_addresses};
use crate::median;
use crate::report::Report;

const FLOOD_DURATION: Duration = Duration::from_secs(15);
/// Number of connections in a flood. Each has one request in progress.
const FLOOD_CONNECTION_COUNT: usize = 32;
/// Size of the largest request that a contract can make to the host.
const EVENT_BYTES: usize = 2048;
/// Number of events that each contract call emits. This is about the most that a call can emit with
/// the highest allowed limit on its computation.
const EVENTS_PER_CALL: i32 = 400;

/// Builds a WebAssembly contract whose method `shout` emits events of the maximum size in a loop.
fn build_event_flood_contract() -> Vec<u8> {
    let mut types = wasm::TypeSection::new();
    types
        .ty()
        .function([wasm::ValType::I32; 2], [wasm::ValType::I32]);
    types.ty().function([], []);
    let memory = wasm::MemoryType {
        minimum: 1,
        maximum: None,
        memory64: false,
        shared: false,
        page_size_log2: None,
    };

    let mut body = wasm::Function::new([(1, wasm::ValType::I32)]);
    let code = &mut body.instructions();
    code.loop_(wasm::BlockType::Empty);
    code.i32_const(0)
        .i32_const(EVENT_BYTES as i32)
        .call(0)
        .drop();
    code.local_get(0).i32_const(1).i32_add().local_tee(0);
    code.i32_const(EVENTS_PER_CALL)
        .i32_lt_u()
        .br_if(0)
        .end()
        .end();

    let mut request = vec![b'x'; EVENT_BYTES];
    request[1] = 0;

    let mut module = wasm::Module::new();
    module
        .section(&types)
        .section(wasm::ImportSection::new().import("host", "emit", wasm::EntityType::Function(0)))
        .section(wasm::FunctionSection::new().function(1))
        .section(wasm::MemorySection::new().memory(memory))
        .section(wasm::ExportSection::new().export("shout", wasm::ExportKind::Func, 1))
        .section(wasm::CodeSection::new().function(&body))
        .section(wasm::DataSection::new().active(0, &wasm::ConstExpr::i32_const(0), request));
    module.finish()
}

/// Returns the median time to finality of single transfers, in milliseconds, while `load` runs until its deadline.
async fn measure_finality_ms(
    (chain, key): (&ChainClient, &KeyFile),
    load: impl AsyncFnOnce(Instant) -> Result<()>,
) -> Result<f64> {
    let until = Instant::now() + FLOOD_DURATION;
    let probe = async {
        let transfer = assets::Act::Transfer {
            asset: POINT_ASSET_ID,
            outputs: vec![(KeyFile::generate()?.account(), 1)],
        };
        tokio::time::sleep(FLOOD_DURATION / 5).await;

        let mut times = Vec::new();
        while Instant::now() < until {
            let signed = chain.sign(key, transfer.body()).await?;
            let started = Instant::now();
            ensure!(
                chain.send(&signed).await?.receipt.code == 0,
                "a transfer failed"
            );
            times.push(started.elapsed().as_secs_f64() * 1e3);
        }
        Ok(median(times))
    };

    Ok(tokio::try_join!(probe, load(until))?.0)
}

async fn flood_with_queries(net: &FundedDevnet, contract: u32, until: Instant) -> Result<()> {
    let query = json!({ "try": { "call": { "contract": contract, "method": "spin", "arguments": [] }, "at_ms": 0 } });
    let caller = async |(_, address)| {
        let client = connect(address).await?;
        while Instant::now() < until {
            client.query("contracts".into(), query.clone()).await?;
        }
        Ok(())
    };

    let addresses = validator_pids_and_addresses(&net.devnet)
        .into_iter()
        .cycle()
        .take(FLOOD_CONNECTION_COUNT);
    try_join_all(addresses.map(caller)).await.map(drop)
}

async fn flood_with_calls(chain: &ChainClient, call: &Body, until: Instant) -> Result<()> {
    let caller = async |_| {
        while Instant::now() < until {
            let signed = chain.sign(&KeyFile::generate()?, call.clone()).await?;
            ensure!(
                chain.send(&signed).await?.receipt.code == 0,
                "a call failed"
            );
        }
        Ok(())
    };

    try_join_all((0..FLOOD_CONNECTION_COUNT).map(caller))
        .await
        .map(drop)
}

/// Runs the contract flood benchmarks. `spinner` is the id of a deployed contract whose method
/// `spin` runs until it exceeds its work limit. `next` is the id that the next deployed contract
/// will get.
pub(crate) async fn run(
    net: &mut FundedDevnet,
    spinner: u32,
    next: u32,
    report: &mut Report,
) -> Result<()> {
    let key = net.key("merchant-1")?;
    let chain = FundedDevnet::client(&net.devnet)?;
    let prober = (&chain, &key);

    net.run_as_merchant(
        Act::Deploy {
            name: "shouter".into(),
            code: build_event_flood_contract(),
            arguments: Vec::new(),
        }
        .body(),
    )
    .await?;
    let call = Call {
        contract: next,
        method: "shout".into(),
        arguments: Vec::new(),
        funds: None,
    };
    let shout = chain
        .contract_call(call, key.account(), String::new())
        .await?;

    let full_load = async |until| {
        while Instant::now() < until {
            net.transfer_rate().await?;
        }
        Ok(())
    };
    let reference = measure_finality_ms(prober, full_load).await?;
    report.add_row_without_target(
        "finality under a full load of transfers",
        &format!("{reference:.0} ms"),
        "",
    );

    let queries = measure_finality_ms(prober, async |until| {
        flood_with_queries(net, spinner, until).await
    })
    .await?;
    report.add_row_with_maximum(
        "finality under contract queries",
        queries / reference,
        2.0,
        "times",
    );

    let events = measure_finality_ms(prober, async |until| {
        flood_with_calls(&net.chain, &shout, until).await
    })
    .await?;
    report.add_row_with_maximum(
        "finality under the largest events",
        events / reference,
        2.0,
        "times",
    );
    Ok(())
}
