//! Deploys and calls contracts.

use std::sync::Arc;
use wmall_ledger::AcceptedPayments;
use wmall_wasm::Function;

use wmall_ledger::WORK_UNIT;
use wmall_wasm::{Encodings, MAX_CODE, Program, explain_rejection};

use super::action::{Call, Event, Funds, MODULE_NAME};
use super::error::Error;
use super::host::{self, transfer};
use super::payments;
use super::state::{CODE, Contract, LAST_CONTRACT_ID, MAX_LIMIT};
use crate::members;
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;

const INIT_METHOD: &str = "init";
const MAX_NAME_CHARACTERS: usize = 64;
const MAX_INPUT_BYTES: usize = 16 << 10;

/// Returns the work limit of a deployment, which covers compiling the module and running `init`.
pub(super) fn deployment_work_limit(code: &[u8]) -> u64 {
    (code.len().min(MAX_CODE) as u64)
        .saturating_mul(32)
        .saturating_add(400_000)
}

fn join_arguments(context: &mut Context<'_, '_>, arguments: &[String]) -> Outcome<String> {
    let input = arguments.join("\0");
    let is_valid = input.len() <= MAX_INPUT_BYTES
        && arguments
            .iter()
            .all(|text| is_valid_text(text, MAX_INPUT_BYTES));
    require(
        context,
        is_valid,
        "arguments are not empty, have no control characters, and take at most 16 KiB",
    )?;
    Ok(input)
}

fn compile(context: &Context<'_, '_>, code: &[u8]) -> Outcome<Arc<Program>> {
    let encodings = if context.is_rule_active(Rule::PaddedTableIndexes) {
        Encodings::Padded
    } else {
        Encodings::Short
    };

    Program::load_with(code, encodings).map_err(|why| {
        Error::InvalidCode {
            reason: explain_rejection(code, encodings, &why),
        }
        .into()
    })
}

fn load_program(context: &Context<'_, '_>, contract: &Contract) -> Outcome<Arc<Program>> {
    ensure(contract.is_enabled, Error::Disabled)?;
    context.charge(contract.load_work);
    compile(
        context,
        &context.get(&CODE, &contract.code).ok_or(Error::OverLimit)?,
    )
}

/// Calls `run` with a prepaid work limit, and returns its result and the work used.
fn with_work_limit<T>(
    context: &mut Context<'_, '_>,
    limit: u64,
    run: impl FnOnce(&mut Context<'_, '_>) -> Outcome<T>,
) -> Outcome<(T, u64)> {
    match context.prepaid(limit, run) {
        Some((result, work)) => Ok((result?, work)),
        // The work limit was exceeded. Report that, and not the error of whichever step was running
        // at the time.
        None => Err(context.reject(
            Error::OverLimit.into(),
            format!("the contract needs more than {limit} work"),
        )),
    }
}

pub(super) fn deploy(
    context: &mut Context<'_, '_>,
    name: String,
    code: Vec<u8>,
    arguments: &[String],
) -> Outcome {
    let deploy = |context: &mut Context<'_, '_>| {
        let owner = members::require_sender_is_active_member(context)?.account;
        require_name(
            context,
            is_valid_name(&name, MAX_NAME_CHARACTERS, context.protocol()),
            "a contract's name has 1 to 64 characters, on one line",
        )?;
        let input = join_arguments(context, arguments)?;

        let program = compile(context, &code)?;
        let module = &program.instrumented;
        context.charge(module.load_work);
        let has_method = |name: &str| module.methods.iter().any(|method| method == name);
        require(
            context,
            has_method(INIT_METHOD) || input.is_empty(),
            "the contract has no method `init`, so it takes no arguments",
        )?;

        let contract = Contract {
            id: context
                .get(&LAST_CONTRACT_ID, &())
                .unwrap_or(0)
                .checked_add(1)
                .ok_or(Code::Overflow)?,
            name,
            owner,
            code: blake3::hash(&code).into(),
            methods: module
                .methods
                .iter()
                .filter(|method| *method != INIT_METHOD)
                .cloned()
                .collect(),
            load_work: module.load_work,
            is_enabled: true,
            is_script: has_method("ballot")
                && has_method("tally")
                && module.imports.iter().all(|import| import.is_pure()),
            is_approved: false,
        };

        context.put(&LAST_CONTRACT_ID, &(), &contract.id);
        context.put(&CODE, &contract.code, &code);
        contract.save(context);
        if context.is_rule_active(Rule::ModuleAccounts) {
            // Let the contract's account accept plain transfers only if the contract imports the
            // balance function. Otherwise it could not notice such funds, or pay them out.
            let sees_balance = module.imports.contains(&Function::Balance);
            let intake = if sees_balance {
                AcceptedPayments::Open
            } else {
                AcceptedPayments::Booked
            };
            context.register_module_account(CONTRACTS_MODULE, &contract.id.to_string(), intake)?;
        }

        emit_event(
            context,
            MODULE_NAME,
            &Event::Deployed {
                contract: contract.id,
            },
        );

        host::run_contract_method(
            context,
            &contract,
            &program,
            has_method(INIT_METHOD).then_some(INIT_METHOD),
            &input,
            None,
        )
    };

    with_work_limit(context, deployment_work_limit(&code), deploy).map(drop)
}

/// Returns the work that a call pays for. A nonzero limit counts as at least `WORK_UNIT`, because
/// less would be free.
pub(super) fn work_charged_for_call(limit: u64) -> u64 {
    if limit == 0 {
        0
    } else {
        limit.clamp(WORK_UNIT, MAX_LIMIT)
    }
}

/// Runs a contract call, unless a call with the same `reference` has already run.
///
/// The sender pays for the whole work `limit` even if the call fails or is a duplicate, because the
/// mempool has reserved that work. A retry can set `limit` to 0.
pub(super) fn call_contract_unless_duplicate(
    context: &mut Context<'_, '_>,
    call: &Call,
    limit: u64,
    reference: &str,
) -> Outcome {
    let mut unpaid = work_charged_for_call(limit);
    let outcome = run_once_per_reference(
        context,
        reference,
        &encode_action_body(CONTRACTS_MODULE, call),
        |context| {
            require(
                context,
                limit <= MAX_LIMIT,
                "a call's limit is at most 2,000,000",
            )?;
            unpaid = unpaid.saturating_sub(limit);
            invoke_contract_method(context, call, limit, reference)
        },
    );

    context.charge(unpaid);
    outcome
}

fn invoke_contract_method(
    context: &mut Context<'_, '_>,
    call: &Call,
    limit: u64,
    reference: &str,
) -> Outcome {
    let (output, work) = with_work_limit(context, limit, |context| {
        let input = join_arguments(context, &call.arguments)?;
        let contract = Contract::load(context, call.contract)?;
        ensure(
            !members::is_frozen(context, &contract.owner),
            Error::Disabled,
        )?;
        ensure(
            contract.methods.contains(&call.method),
            Error::UnknownMethod,
        )?;

        let program = load_program(context, &contract)?;
        if let Some(funds) = call.funds {
            take_payment(context, &contract, funds, reference)?;
        }

        host::run_contract_method(
            context,
            &contract,
            &program,
            Some(&call.method),
            &input,
            call.funds,
        )
    })?;

    emit_event(context, MODULE_NAME, &Event::Returned { output, work });
    Ok(())
}

fn take_payment(
    context: &mut Context<'_, '_>,
    contract: &Contract,
    funds: Funds,
    reference: &str,
) -> Outcome {
    let Funds { asset, units } = funds;
    require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;
    let account = context.payable_module_account(CONTRACTS_MODULE, &contract.id.to_string());
    transfer(context, account, asset, units)?;

    if context.is_rule_active(Rule::ContractPayments) {
        let payer = context.sender;
        payments::update_net_payment(context, contract.id, payer, asset, |paid| {
            paid.saturating_add(units)
        });
        emit_event(
            context,
            MODULE_NAME,
            &Event::Paid {
                contract: contract.id,
                owner: contract.owner,
                payer,
                funds,
                reference: reference.into(),
            },
        );
    }
    Ok(())
}

pub(crate) fn approved_script(context: &Context<'_, '_>, id: u32) -> Outcome<Contract> {
    let script = Contract::load(context, id)?;
    ensure(script.is_enabled, Error::Disabled)?;
    ensure(script.is_approved, Error::NotApproved).map(|()| script)
}

/// Runs a voting script. It cannot change the state, so the caller may go on after a failure.
pub(crate) fn run_script(
    context: &mut Context<'_, '_>,
    script: &Contract,
    method: &str,
    arguments: &[String],
    limit: u64,
) -> Outcome<String> {
    let run = |context: &mut Context<'_, '_>| {
        let program = load_program(context, script)?;
        host::run_contract_method(
            context,
            script,
            &program,
            Some(method),
            &arguments.join("\0"),
            None,
        )
    };
    Ok(with_work_limit(context, limit, run)?.0)
}
