//! `chain council`: decisions as files that pass from hand to hand until enough of the council have signed
//! them.

use std::path::Path;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::{ChainApiClient, Hex, KeyFile, ParametersView};
use wmall_chain_runtime::council::{Act, Ready};
use wmall_client::{ChainClient, harm_of_membership};
use wmall_ledger::{Body, Parameters, Transaction, decode, encode};
use wmall_rbft::{Epoch, PublicKey};

use super::Context;
use super::files::{load, read};
use crate::args::CouncilCommand;
use crate::exit::Failure;
use crate::output::{line, table};

/// A decision in words, for those who are to sign it.
#[derive(Serialize, JsonSchema)]
pub(super) struct Decision {
    id: Hex,
    /// The last block time at which it counts, in milliseconds since the Unix epoch.
    valid_until_ms: u64,
    /// Signatures that it needs.
    needed: u8,
    /// The keys that have signed it.
    signed_by: Vec<Hex>,
    #[serde(flatten)]
    act: ShownAct,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum ShownAct {
    /// The validators, each with its address if it is new.
    Validators(Vec<(Hex, Option<String>)>),
    Parameters(ParametersView),
}

pub(super) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: CouncilCommand,
) -> Result<(), Failure> {
    match command {
        CouncilCommand::Seats { add, remove, force, out } => {
            let joining = add.iter().map(|file| read_ready(file)).collect::<Result<Vec<_>, _>>()?;
            let seats = chain.validators().await?.seats;
            let mut keys: Vec<PublicKey> = seats.iter().map(|seat| seat.key.0).collect();
            if let Some(unknown) = remove.iter().find(|key| !keys.contains(&key.0)) {
                return Err(Failure::usage(format!("{unknown} is no validator; `chain seats` lists them")));
            }
            keys.retain(|key| !remove.iter().any(|removed| removed.0 == *key));
            keys.extend(joining.iter().map(|ready| ready.key));
            let body = Act::Membership { keys, joining }.body();
            check_membership(chain, &body, force).await?;
            draft(context, chain, body, &out).await
        }
        CouncilCommand::Parameters { set, out } => {
            let now = chain.any().await?.parameters().await;
            let now = now.map_err(|e| Failure::check("unavailable", e.to_string()))?;
            let next = set.iter().try_fold(now, change)?;
            match out {
                Some(out) => {
                    draft(context, chain, Act::Parameters(Parameters::from(&next)).body(), &out).await
                }
                None => context.format.print(&next, show_parameters),
            }
        }
        CouncilCommand::Show { file } => show(context, &read_decision(&file)?),
        CouncilCommand::Sign { sign, file } => {
            let mut decision = read_decision(&file)?;
            if decision.signatures.len() >= usize::from(decision.unsigned.signatures) {
                return Err(Failure::usage("the decision has all signatures that it needs")
                    .hint("`chain submit` sends it"));
            }
            load(&sign.key)?.add_to(&mut decision);
            write(&file, &encode(&decision))?;
            show(context, &decision)
        }
    }
}

/// Rejects a membership change that would leave too few running validators. With `force`, only warns.
pub(super) async fn check_membership(chain: &ChainClient, body: &Body, force: bool) -> Result<(), Failure> {
    let Some(Act::Membership { keys, .. }) = Act::of(body) else { return Ok(()) };
    match harm_of_membership(&chain.statuses().await, &chain.validators().await?.seats, &keys) {
        Some(harm) if force => eprintln!("warning: {harm}"),
        Some(harm) => {
            let hint =
                "start the new validators as followers first (docs/guides/validator.md), or use --force";
            return Err(Failure::refused(format!("this change would halt the chain: {harm}")).hint(hint));
        }
        None => {}
    }
    Ok(())
}

/// A validator's word that it may be given a seat.
pub(super) async fn ready(
    chain: &ChainClient,
    key: &KeyFile,
    address: &wmall_proto::Address,
    out: &Path,
) -> Result<(), Failure> {
    let epoch = Epoch(chain.validators().await?.epoch);
    let signer = (key.public(), &key.signer() as &dyn wmall_rbft::Signer);
    write(out, &encode(&Ready::sign(&chain.genesis().id(), epoch, address.to_string(), signer)))?;
    line(&format!("{}: the council gives it a seat with `chain council seats --add`", out.display()))
}

async fn draft(context: &Context, chain: &ChainClient, body: Body, out: &Path) -> Result<(), Failure> {
    let decision = chain.draft(body).await?;
    write(out, &encode(&decision))?;
    show(context, &decision)
}

fn write(file: &Path, bytes: &[u8]) -> Result<(), Failure> {
    std::fs::write(file, bytes).map_err(|e| Failure::local(format!("cannot write {}", file.display()), &e))
}

fn read_decision(file: &Path) -> Result<Transaction, Failure> {
    decode(&read(file)?).map_err(|e| Failure::usage(format!("{} is no decision: {e}", file.display())))
}

fn read_ready(file: &Path) -> Result<Ready, Failure> {
    let hint = "`chain ready` writes such a file";
    decode(&read(file)?).map_err(|e| Failure::usage(format!("{}: {e}", file.display())).hint(hint))
}

/// Sets one parameter, by its name in `chain.toml`.
fn change(mut parameters: ParametersView, text: &String) -> Result<ParametersView, Failure> {
    let malformed =
        || Failure::usage(format!("{text:?} is not NAME=NUMBER, with a name that is shown without --set"));
    let (name, number) = text.split_once('=').ok_or_else(malformed)?;
    let number = match name {
        "max_batch_bytes" => wmall_runtime::human::parse_bytes(number).map_err(Failure::usage)?,
        _ => number.parse().map_err(|_| malformed())?,
    };
    let small = u32::try_from(number).map_err(|_| malformed());
    let fees = &mut parameters.fees;
    match name {
        "archive_bound" => parameters.archive_bound = number,
        "max_batches" => parameters.max_batches = small?,
        "max_batch_bytes" => parameters.max_batch_bytes = small?,
        "fees.asset" => fees.asset = small?,
        "fees.base" => fees.base = number,
        "fees.per_byte" => fees.per_byte = number,
        "fees.per_leaf" => fees.per_leaf = number,
        _ => return Err(malformed()),
    }
    Ok(parameters)
}

fn parameter_rows(parameters: &ParametersView) -> Vec<Vec<String>> {
    let ParametersView { checkpoint_interval, archive_bound, max_batches, max_batch_bytes, fees } =
        parameters;
    let rows = [
        ("checkpoint_interval", *checkpoint_interval),
        ("archive_bound", *archive_bound),
        ("max_batches", u64::from(*max_batches)),
        ("max_batch_bytes", u64::from(*max_batch_bytes)),
        ("fees.asset", u64::from(fees.asset)),
        ("fees.base", fees.base),
        ("fees.per_byte", fees.per_byte),
        ("fees.per_leaf", fees.per_leaf),
    ];
    rows.map(|(name, value)| vec![name.to_string(), value.to_string()]).into()
}

fn show_parameters(parameters: &ParametersView) -> String {
    table(&["parameter", "value"], parameter_rows(parameters))
}

fn show(context: &Context, decision: &Transaction) -> Result<(), Failure> {
    let unsigned = &decision.unsigned;
    let act =
        Act::of(&unsigned.body).ok_or_else(|| Failure::usage("this transaction is no act of the council"))?;
    let act = match act {
        Act::Membership { keys, joining } => {
            let address =
                |key| joining.iter().find(|ready| ready.key == key).map(|ready| ready.address.clone());
            ShownAct::Validators(keys.into_iter().map(|key| (Hex(key), address(key))).collect())
        }
        Act::Parameters(parameters) => ShownAct::Parameters((&parameters).into()),
    };
    let shown = Decision {
        id: unsigned.id().into(),
        valid_until_ms: unsigned.valid_until_ms,
        needed: unsigned.signatures,
        signed_by: decision.signatures.iter().map(|signed| Hex(signed.key)).collect(),
        act,
    };
    context.format.print(&shown, |shown| {
        let what = match &shown.act {
            ShownAct::Validators(seats) => {
                let row = |(key, address): &(Hex, Option<String>)| {
                    vec![key.to_string(), address.clone().unwrap_or_else(|| "as it is".into())]
                };
                table(&["validator", "address"], seats.iter().map(row))
            }
            ShownAct::Parameters(parameters) => show_parameters(parameters),
        };
        let (signed, needed) = (shown.signed_by.len(), shown.needed);
        let next = if signed >= usize::from(needed) {
            "`chain submit` sends it"
        } else {
            "`chain council sign` signs it"
        };
        format!("{}\n\n{what}\n\n{signed} of {needed} signatures; {next}", shown.id)
    })
}
