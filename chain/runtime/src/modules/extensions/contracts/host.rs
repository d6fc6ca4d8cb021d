//! The host functions. They run with the contract's account as the only authority.

use wmall_ledger::SYMBOLS;
use wmall_wasm::{Function, Host, Program, Stop};

use super::action::{Event, Funds, MODULE_NAME};
use super::error::Error;
use super::payments;
use super::state::{Contract, SLOTS, Slot, slot_position};
use crate::members::{self, Right};
use crate::modules::prelude::*;
use crate::points::{self, Change, Customer, Entry};
use crate::settlement::move_deposit_cover;

const MAX_KEY_BYTES: usize = 192;
const MAX_VALUE_BYTES: usize = 1024;
const MAX_TOPIC_BYTES: usize = 32;
/// The work of reading a contract's key, which may need the disk. The ledger's usual charges come
/// on top.
const STORAGE_READ_WORK_COST: u64 = 256;
/// The extra work of writing a contract's key, which changes the state trie.
const STORAGE_WRITE_WORK_COST: u64 = 512;
const ADDRESS_PARSING_WORK_COST: u64 = 64;

/// The host side of one contract call.
struct ContractHost<'a, 'b, 'c> {
    context: &'a mut Context<'b, 'c>,
    contract: &'a Contract,
    caller: AccountId,
    input: &'a str,
    funds: Option<Funds>,
    has_seen_funds: bool,
    /// How much of the payment attached to this call the contract has already paid out.
    passed_on: u64,
    /// The output so far, or the failure of a host function.
    outcome: Outcome<String>,
}

/// Pays `to` from the sender's account. If the payment is in bought points, their cover (the
/// backing by the merchant's deposit) moves to the recipient too.
pub(super) fn transfer(
    context: &mut Context<'_, '_>,
    to: AccountId,
    asset: AssetId,
    units: u64,
) -> Outcome {
    let from = context.sender;
    transfer_if_nonzero(context, &from, &to, asset, units)?;
    move_deposit_cover(context, asset, from, Some(to), units)
}

fn parse_units(text: &str) -> Outcome<u64> {
    text.parse().map_err(|_| Error::Trapped.into())
}

impl ContractHost<'_, '_, '_> {
    fn parse_address(&self, address: &str) -> Outcome<AccountId> {
        self.context.charge(ADDRESS_PARSING_WORK_COST);
        address.parse().map_err(|_| {
            Error::Rejected {
                reason: format!("{address:?} is not an address"),
            }
            .into()
        })
    }

    fn asset_id_for_symbol(&self, symbol: &str) -> Outcome<AssetId> {
        self.context
            .get(&SYMBOLS, &symbol.into())
            .ok_or(Code::UnknownAsset.into())
    }

    fn load_slot(&mut self, key: &str) -> Outcome<(Position, Option<Slot>)> {
        require(
            self.context,
            is_valid_text(key, MAX_KEY_BYTES),
            "a contract's key has 1 to 192 bytes",
        )?;

        self.context.charge(STORAGE_READ_WORK_COST);
        let at = slot_position(self.contract.id, key);
        let slot = self.context.get(&SLOTS, &at);
        require(
            self.context,
            slot.as_ref().is_none_or(|slot| slot.key == key),
            "the key's hash collides with another's",
        )?;
        Ok((at, slot))
    }

    /// Records that the contract has paid `units` to `to`, so that its owner cannot refund the same
    /// money later.
    ///
    /// The amount is deducted from the caller's refundable payments, up to the funds attached to
    /// this call. Any rest is deducted from the recipient's refundable payments.
    fn deduct_payout_from_refundable_payments(
        &mut self,
        to: AccountId,
        asset: AssetId,
        units: u64,
    ) {
        let attached = self
            .funds
            .filter(|funds| funds.asset == asset)
            .map_or(0, |funds| funds.units);
        let from_caller = attached.saturating_sub(self.passed_on).min(units);
        self.passed_on = self.passed_on.saturating_add(from_caller);

        for (payer, units) in [
            (self.caller, from_caller),
            (to, units.saturating_sub(from_caller)),
        ] {
            if units > 0 {
                payments::update_net_payment(
                    self.context,
                    self.contract.id,
                    payer,
                    asset,
                    |paid| paid.saturating_sub(units),
                );
            }
        }
    }

    fn run_read_only_function(&mut self, function: Function, fields: &[&str]) -> Outcome<String> {
        Ok(match (function, fields) {
            (Function::Input, [""]) => self.input.into(),
            (Function::Caller, [""]) => self.caller.address(),
            (Function::Owner, [""]) => self.contract.owner.address(),
            (Function::Address, [""]) => self.context.sender.address(),
            (Function::Address, [text]) => self.parse_address(text)?.address(),
            (Function::Time, [""]) => self.context.time.0.to_string(),
            (Function::Funds, [symbol]) => {
                let asset = self.asset_id_for_symbol(symbol)?;
                let funds = self.funds.filter(|funds| funds.asset == asset);
                self.has_seen_funds |= funds.is_some();
                funds.map_or(0, |funds| funds.units).to_string()
            }
            (Function::Balance, [symbol]) => self
                .context
                .holding(&self.context.sender, self.asset_id_for_symbol(symbol)?)
                .balance
                .to_string(),
            (Function::Get, [key]) => self
                .load_slot(key)?
                .1
                .map(|slot| slot.value)
                .unwrap_or_default(),
            _ => return Err(Error::Trapped.into()),
        })
    }

    fn run_host_function(&mut self, function: Function, fields: &[&str]) -> Outcome<String> {
        let contract = self.contract.id;
        match (function, fields) {
            (Function::Output, &[text]) => self.outcome = Ok(text.into()),
            (Function::Fail, &[reason]) => {
                return Err(Error::Rejected {
                    reason: reason.into(),
                }
                .into());
            }
            (Function::Set, &[key, value]) => {
                require(
                    self.context,
                    value.len() <= MAX_VALUE_BYTES,
                    "a contract's value has at most 1,024 bytes",
                )?;

                let (at, _) = self.load_slot(key)?;
                self.context.charge(STORAGE_WRITE_WORK_COST);
                match value {
                    "" => self.context.delete(&SLOTS, &at),
                    _ => self.context.put(
                        &SLOTS,
                        &at,
                        &Slot {
                            key: key.into(),
                            value: value.into(),
                        },
                    ),
                }
            }
            (Function::Pay, [to, symbol, units]) => {
                let to = self.parse_address(to)?;
                let asset = self.asset_id_for_symbol(symbol)?;
                let units = parse_units(units)?;
                transfer(self.context, to, asset, units)?;
                self.deduct_payout_from_refundable_payments(to, asset, units);
            }
            (Function::Award, [merchant, customer, units, reference]) => {
                let merchant = self.parse_address(merchant)?;
                members::authorize_merchant_or_staff(self.context, &merchant, Right::Till)
                    .map_err(|_| Error::NotTill)?;

                let change = Change::Award {
                    customer: Customer::Account(self.parse_address(customer)?),
                    units: parse_units(units)?,
                };
                let entry = Entry {
                    reference: format!("contract-{contract}/{reference}"),
                    change,
                };
                points::record_entry_for_contract(self.context, &merchant, &entry)?;
            }
            (Function::Emit, &[topic, text]) => {
                require(
                    self.context,
                    is_valid_text(topic, MAX_TOPIC_BYTES),
                    "an event's topic has 1 to 32 bytes",
                )?;
                emit_event(
                    self.context,
                    MODULE_NAME,
                    &Event::Emitted {
                        contract,
                        owner: self.contract.owner,
                        topic: topic.into(),
                        text: text.into(),
                    },
                );
            }
            _ => return self.run_read_only_function(function, fields),
        }
        Ok(String::new())
    }
}

impl Host for ContractHost<'_, '_, '_> {
    fn charge(&mut self, work: u64) -> Result<u64, Stop> {
        self.context
            .charge(work)
            .then(|| self.context.work_left())
            .ok_or(Stop)
    }

    fn call(&mut self, function: Function, fields: &[&str]) -> Result<String, Stop> {
        self.run_host_function(function, fields).map_err(|failure| {
            self.outcome = Err(failure);
            Stop
        })
    }
}

/// Runs a method for the sender, and returns its output. The contract's account already has the funds.
pub(super) fn run_contract_method(
    context: &mut Context<'_, '_>,
    contract: &Contract,
    program: &Program,
    method: Option<&str>,
    input: &str,
    funds: Option<Funds>,
) -> Outcome<String> {
    let caller = context.sender;
    context.as_pot(&contract.id.to_string(), |context| {
        let mut host = ContractHost {
            context,
            contract,
            caller,
            input,
            funds,
            has_seen_funds: false,
            passed_on: 0,
            outcome: Ok(String::new()),
        };

        let has_returned = program.run(method, &mut host).result.is_ok();
        let output = host.outcome?;
        ensure(has_returned, Error::Trapped)?;
        // Fail if the contract never looked at the attached funds. Otherwise a payment in the wrong
        // asset, or to the wrong method, would be lost.
        ensure(funds.is_none() || host.has_seen_funds, Error::UnwantedFunds).map(|()| output)
    })
}
