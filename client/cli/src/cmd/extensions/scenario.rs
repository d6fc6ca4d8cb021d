//! `wmall contract test`: runs the calls of a TOML file in the SDK's sandbox.

use std::collections::BTreeMap;

use serde::Deserialize;
use wmall_chain_runtime::contracts::{Act, Call, Event, Funds, MAX_CODE, MAX_LIMIT, account_of};
use wmall_client::{PlanError, Sandbox};
use wmall_ledger::SYMBOLS;

use crate::cmd::chain::prelude::*;
use crate::cmd::files::read_at_most;

/// The id of the contract under test, which is the first to be deployed in the sandbox.
const CONTRACT_UNDER_TEST_ID: u32 = 1;
const TEST_FILE_FORMAT_HINT: &str = "docs/business/guides/contracts.md describes the test file";

/// The content of a test file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ContractTestScenario {
    #[serde(default)]
    merchants: Vec<String>,
    daily_limit: Option<u64>,
    #[serde(default)]
    init: Vec<ScenarioValue>,
    call: Vec<ScenarioCall>,
}

/// An argument or expected output. A string `@name` stands for the address of that account.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string or a whole number")]
enum ScenarioValue {
    String(String),
    Number(u64),
}

/// One `[[call]]` of a test file, with its expected results.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScenarioCall {
    #[serde(default, with = "wmall_runtime::human::duration")]
    wait: u64,
    caller: Option<String>,
    method: String,
    #[serde(default)]
    arguments: Vec<ScenarioValue>,
    pay: Option<String>,
    limit: Option<u64>,
    returns: Option<ScenarioValue>,
    emits: Option<Vec<String>>,
    /// The name of the result code that the call must fail with.
    fails: Option<String>,
    #[serde(default)]
    balances: BTreeMap<String, Vec<String>>,
}

/// The outcome of one contract call from a test file.
#[derive(Serialize, JsonSchema)]
pub(crate) struct TestedCall {
    method: String,
    /// Null if the call failed.
    work: Option<u64>,
    /// The contract call's output, or a description of why the call failed.
    result: String,
    /// The expectations that did not hold.
    mismatches: Vec<String>,
}

fn account_by_name(sandbox: &mut Sandbox, name: &str) -> Outcome<AccountId> {
    Ok(if name == "contract" {
        account_of(CONTRACT_UNDER_TEST_ID)
    } else {
        sandbox.account(name)?.account()
    })
}

impl ScenarioValue {
    fn resolve(&self, sandbox: &mut Sandbox) -> Outcome<String> {
        match self {
            Self::Number(number) => Ok(number.to_string()),
            Self::String(text) => text.strip_prefix('@').map_or(Ok(text.clone()), |name| {
                Ok(account_by_name(sandbox, name)?.address())
            }),
        }
    }
}

/// Parses a text such as `2.50 POINT`, and returns the asset's decimals too.
fn parse_funds(sandbox: &Sandbox, text: &str) -> Outcome<(Funds, u8)> {
    let find = || {
        let (amount, symbol) = text.trim().split_once(char::is_whitespace)?;
        let asset = sandbox
            .state()
            .get(&SYMBOLS, &symbol.trim().to_uppercase())
            .ok()??;
        Some((amount, asset, sandbox.state().asset(asset).ok()??.decimals))
    };
    let (amount, asset, decimals) = find().ok_or_else(|| {
        Failure::usage(format!(
            "{text:?} is not an amount of a known asset, such as \"2.50 POINT\""
        ))
    })?;

    Ok((
        Funds {
            asset,
            units: parse_amount(amount, decimals)?,
        },
        decimals,
    ))
}

impl ScenarioCall {
    fn run(self, sandbox: &mut Sandbox) -> Outcome<TestedCall> {
        sandbox.wait(self.wait)?;

        let call = Call {
            contract: CONTRACT_UNDER_TEST_ID,
            method: self.method.clone(),
            arguments: self
                .arguments
                .iter()
                .map(|text| text.resolve(sandbox))
                .collect::<Outcome<_>>()?,
            funds: self
                .pay
                .map(|text| parse_funds(sandbox, &text))
                .transpose()?
                .map(|(funds, _)| funds),
        };
        let caller = sandbox.account(
            self.caller
                .as_deref()
                .unwrap_or("customer")
                .trim_start_matches('@'),
        )?;
        let act = Act::Call {
            call,
            limit: self.limit.unwrap_or(MAX_LIMIT),
            reference: String::new(),
        };

        let mut tested = TestedCall {
            method: self.method,
            work: None,
            result: String::new(),
            mismatches: Vec::new(),
        };
        let mut topics = Vec::new();
        let mut failure = None;
        match sandbox.run(&caller, act.body()) {
            Ok(receipt) => Event::of(&receipt).for_each(|event| match event {
                Event::Returned { output, work } => {
                    tested.result = output;
                    tested.work = Some(work);
                }
                Event::Emitted { topic, .. } => topics.push(topic),
                _ => {}
            }),
            Err(PlanError::Rejected(why)) => {
                failure = Some(why.result().name);
                tested.result = format!("{}: {why}", why.result().name);
            }
            Err(error) => return Err(error.into()),
        }

        if failure != self.fails.as_deref() {
            tested.mismatches.push(format!(
                "expected {}",
                self.fails.as_deref().unwrap_or("success")
            ));
        }

        let returns = self.returns.map(|text| text.resolve(sandbox)).transpose()?;
        tested.mismatches.extend(
            returns
                .filter(|text| *text != tested.result)
                .map(|text| format!("expected the output {text:?}")),
        );
        tested.mismatches.extend(
            self.emits
                .filter(|all| *all != topics)
                .map(|all| format!("expected the events {all:?}, got {topics:?}")),
        );

        for (name, text) in self
            .balances
            .iter()
            .flat_map(|(name, all)| all.iter().map(move |text| (name, text)))
        {
            let holder = account_by_name(sandbox, name)?;
            let (Funds { asset, units }, decimals) = parse_funds(sandbox, text)?;
            let held = sandbox
                .state()
                .holding(&holder, asset)
                .ok()
                .flatten()
                .map_or(0, |held| held.balance);
            tested.mismatches.extend((held != units).then(|| {
                format!(
                    "{name} has {} instead of {text}",
                    show_amount(held, decimals)
                )
            }));
        }

        Ok(tested)
    }
}

pub(super) fn read_contract_code(file: &Path) -> Outcome<Vec<u8>> {
    read_at_most(file, MAX_CODE as u64).map_err(|failure| {
        if file.exists() {
            failure
        } else {
            failure.hint("`npm run build` compiles a project")
        }
    })
}

/// Deploys `code` in a new sandbox, and makes the calls of the test `file`.
fn run_scenario(file: &Path, code: &Path) -> Outcome<Vec<TestedCall>> {
    let mut scenario: ContractTestScenario = wmall_runtime::config::load_file(file)
        .map_err(|why| Failure::usage(why).hint(TEST_FILE_FORMAT_HINT))?;

    let sandbox = &mut Sandbox::new()?;
    scenario
        .merchants
        .extend(scenario.merchants.is_empty().then(|| "shop".into()));
    for name in &scenario.merchants {
        sandbox
            .merchant(
                name,
                account_of(CONTRACT_UNDER_TEST_ID),
                scenario.daily_limit.unwrap_or(u64::MAX),
            )
            .map_err(|why| {
                Failure::usage(format!("merchant {name:?}: {why}"))
                    .hint("a merchant's name is also the symbol of its points")
            })?;
    }

    let arguments = scenario
        .init
        .iter()
        .map(|text| text.resolve(sandbox))
        .collect::<Outcome<_>>()?;
    let owner = sandbox.account(&scenario.merchants[0])?;
    sandbox.run(
        &owner,
        Act::Deploy {
            name: "test".into(),
            code: read_contract_code(code)?,
            arguments,
        }
        .body(),
    )?;

    let run = |(number, step): (u32, ScenarioCall)| {
        step.run(sandbox).map_err(|why| {
            Failure::usage(format!(
                "{}, call {number}: {}",
                file.display(),
                why.reason()
            ))
            .hint(TEST_FILE_FORMAT_HINT)
        })
    };
    (1..).zip(scenario.call).map(run).collect()
}

pub(super) fn run(context: &Context, path: PathBuf, code: Option<PathBuf>) -> Outcome {
    let file = if path.is_dir() {
        path.join("test.toml")
    } else {
        path
    };
    let results = run_scenario(&file, &code.unwrap_or(file.with_file_name("contract.wasm")))?;

    let row = |(number, one): (u32, &TestedCall)| {
        let verdict = if one.mismatches.is_empty() {
            "ok".into()
        } else {
            format!("FAILED: {}", one.mismatches.join("; "))
        };
        let work = one.work.map(|work| work.to_string()).unwrap_or_default();
        vec![
            number.to_string(),
            sanitize_for_terminal(&one.method),
            work,
            sanitize_for_terminal(&verdict),
            sanitize_for_terminal(&one.result),
        ]
    };
    context.format.print(&results, |all| {
        format_table(
            &["call", "method", "work", "test", "result"],
            (1..).zip(all).map(row),
        )
    })?;

    match results
        .iter()
        .filter(|one| !one.mismatches.is_empty())
        .count()
    {
        0 => Ok(()),
        failed => Err(Failure::with_error_code(
            "mismatch",
            format!("{failed} of {} calls differ from the test", results.len()),
        )
        .hint("run `npm run build` after each change of the contract")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples_pass_and_wrong_expectations_fail() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../contracts");
        let mismatches = |file: &Path, name| {
            let all = run_scenario(file, &root.join(format!("build/{name}.wasm"))).unwrap();
            Vec::from_iter(all.into_iter().flat_map(|one| one.mismatches))
        };

        for name in ["stamp-card", "joint-promotion", "ranked-choice"] {
            assert_eq!(
                mismatches(&root.join(format!("scenarios/{name}.toml")), name),
                [""; 0]
            );
        }

        let file = tempfile::NamedTempFile::new().unwrap();
        let wrong = "init=[1,2,3]\n[[call]]\nmethod='stamps'\nreturns=1\nemits=['a']\nfails='b'\nbalances.shop=['1 POINT']";
        std::fs::write(&file, wrong).unwrap();
        assert_eq!(mismatches(file.path(), "stamp-card").len(), 4);
    }
}
