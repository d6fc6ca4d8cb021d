//! The assets module: creates assets, and issues, burns and transfers their units.

mod action;
mod error;
mod positions;

use wmall_ledger::{MAX_NAME, name_length};

use self::action::AssetCreated;
pub use self::action::{Act, MAX_AHEAD_MS, MAX_DECIMALS, MAX_OUTPUTS};
use self::error::Error;
use crate::equity::{has_commitment_lapsed, record_commitment};
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::settlement::{Escrow, begin_escrow, end_escrow, move_deposit_cover};

const SCHEDULED_TRANSFERS_ACCOUNT: &str = "scheduled";
/// The committee behind each scheduled transfer of the foundation. Needs protocol 6.
const TRANSFER_COMMITTEES: Table<TransactionId, u32> = Table::new(ASSETS_MODULE, "committees");

/// Returns the module account that holds the units of scheduled transfers until they are due.
pub(crate) fn scheduled_transfers_account() -> AccountId {
    pot(ASSETS_MODULE, SCHEDULED_TRANSFERS_ACCOUNT)
}

pub(crate) struct AssetsModule;

impl Module for AssetsModule {
    const NUMBER: u16 = ASSETS_MODULE;
    const NAME: &'static str = "assets";
    const SINCE: u16 = 1;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const HAS_TOPICS: bool = true;
    const DUE_IS_BATCH: bool = false;

    type Act = Act;
    type Due = (AssetId, AccountId, u64);
    type Event = AssetCreated;
    type Query = NoQuery;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        let sender = context.sender;
        match act {
            Act::Transfer { asset, outputs } => {
                let is_valid_count = (1..=MAX_OUTPUTS).contains(&outputs.len());
                if !is_valid_count || outputs.iter().any(|(_, units)| *units == 0) {
                    let reason = format!(
                        "a transfer needs 1 to {MAX_OUTPUTS} recipients, each receiving at least 1 unit"
                    );
                    return Err(context.reject(Code::OutOfBounds, reason).into());
                }

                for (to, units) in outputs {
                    context.transfer((&sender, &to), asset, units)?;
                    move_deposit_cover(context, asset, sender, Some(to), units)?;
                }
            }
            Act::Create { name, decimals } => {
                let length = name_length(&name, context.protocol());
                if !(1..=MAX_NAME).contains(&length) || decimals > MAX_DECIMALS {
                    return Err(Code::OutOfBounds.into());
                }

                let id = context
                    .create_asset(name, decimals, sender)
                    .ok_or(Code::Overflow)?;
                context.emit("asset-created".into(), encode(&AssetCreated { asset: id }));
            }
            Act::Issue { asset, to, units } => {
                let known = context.asset(asset).ok_or(Code::UnknownAsset)?;
                ensure(known.issuer == sender, Code::NotIssuer)?;
                ensure(units != 0, Code::OutOfBounds)?;
                context.issue(&to, asset, units)?;
            }
            Act::Burn { asset, units } => {
                ensure(units != 0, Code::OutOfBounds)?;
                if context.is_rule_active(Rule::BackedPoint)
                    && context.get(&POINT, &()) == Some(asset)
                {
                    return Err(Error::BackedAsset.into());
                }

                context.burn(&sender, asset, units)?;
                move_deposit_cover(context, asset, sender, None, units)?;
            }
            Act::Schedule {
                asset,
                to,
                units,
                at_ms,
            } => {
                let ahead = at_ms.saturating_sub(context.time.0);
                if units == 0 || !(1..=MAX_AHEAD_MS).contains(&ahead) {
                    let reason = "a scheduled transfer needs at least 1 unit and a time within the next ten years";
                    return Err(context.reject(Code::OutOfBounds, reason).into());
                }

                context.check_account(&to)?;
                record_commitment(context, &TRANSFER_COMMITTEES, &{ context.id }, at_ms)?;

                let waiting =
                    context.payable_module_account(ASSETS_MODULE, SCHEDULED_TRANSFERS_ACCOUNT);
                context.transfer((&sender, &waiting), asset, units)?;
                begin_escrow(
                    context,
                    asset,
                    Escrow {
                        units,
                        until_ms: at_ms,
                    },
                )?;

                let due = encode(&(asset, to, units));
                if context.is_rule_active(Rule::NamedTimers) {
                    context.appoint(to);
                    context.schedule_named(Priority::User, Time(at_ms), &(sender, context.id), due);
                } else {
                    context.schedule(Time(at_ms), due);
                }
            }
            Act::Cancel { transaction, at_ms } => {
                // A freeze postpones the transfer, so it may still be pending after its due time.
                let is_in_time = context.time.0 < at_ms || context.is_rule_active(Rule::Freezes);
                let due = context
                    .cancel_named(Priority::User, Time(at_ms), &(sender, transaction))
                    .filter(|_| is_in_time);
                let (asset, _, units): Self::Due =
                    decode_payload(&due.ok_or(Error::NotScheduled)?)?;

                end_escrow(
                    context,
                    asset,
                    sender,
                    Escrow {
                        units,
                        until_ms: at_ms,
                    },
                )?;
                pay_out_scheduled_transfer(context, asset, sender, units)?;
            }
        }

        Ok(())
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        let (asset, to, units) = due;
        if context.is_rule_active(Rule::Freezes) {
            ensure(!context.is_suspended(&context.sender), Fault::Suspended)?;
        }

        let sender = context.sender;
        let has_lapsed =
            has_commitment_lapsed(context, &sender, &TRANSFER_COMMITTEES, &context.id)?;
        let payee = if has_lapsed { sender } else { to };
        pay_out_scheduled_transfer(context, asset, payee, units)
    }
}

/// Pays out a scheduled transfer. Before protocol 5, a frozen sender's transfer is refunded
/// instead.
fn pay_out_scheduled_transfer(
    context: &mut Context<'_, '_>,
    asset: AssetId,
    to: AccountId,
    units: u64,
) -> Outcome {
    let to = if crate::members::is_frozen(context, &context.sender) {
        context.sender
    } else {
        to
    };

    let pot = context.pot(SCHEDULED_TRANSFERS_ACCOUNT);
    match to == context.sender {
        true => context.return_to_owner(&pot, &to, asset, units)?,
        false => context.transfer((&pot, &to), asset, units)?,
    }
    move_deposit_cover(context, asset, context.sender, Some(to), units)
}
