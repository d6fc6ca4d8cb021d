//! The EVM module: WMALL that is locked for an ERC-20 token, and the stablecoin vaults of payment gateways.
//!
//! Execution never reads the EVM chain. It counts the statements of a voted committee, and stores their signatures for
//! any relay. docs/business/design/evm.md describes the protocol.

mod action;
mod address;
mod committee;
mod error;
mod health;
mod positions;
mod query;
mod state;
mod transfers;

pub use self::action::Act;
pub use self::address::{EvmAddress, keccak, payee_in, withdrawal_reference};
use self::error::Error;
pub use self::health::{REPORT_EVERY_MS, problems};
pub use self::query::{OpenTransfer, Overview};
pub use self::state::{
    Attestation, BRIDGE, BURNS, Bridge, Burn, MAX_ATTESTATIONS, Mandate, Matter, Outbound,
    Progress, Signatory, TRANSFERS, Token, VAULTS, Vault, VaultQuote, Vote, quorum,
};
use self::state::{HEALTH_REPORTS, LOCKED_WMALL_ACCOUNT, OPEN_TRANSFERS};
use crate::members::{self, Role};
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;
use crate::reserve::PAYOUT_COUNTS;
use crate::wmall::WMALL;

pub(crate) struct Evm;

fn open_vault(
    context: &mut Context<'_, '_>,
    evm_chain: u64,
    address: EvmAddress,
    quote: VaultQuote,
) -> Outcome {
    require(
        context,
        quote.decimals <= 18,
        "a price has at most 18 decimals",
    )?;

    let gateway = members::require_active_member(context, &context.sender, Role::Gateway)?;
    let at = Position(gateway.id.into());
    // Allow only one vault per gateway. A second vault would not know which withdrawals the first
    // has already paid out.
    ensure(context.get(&VAULTS, &at).is_none(), Error::HasVault)?;

    let first_payout = context.get(&PAYOUT_COUNTS, &gateway.id).unwrap_or(0);
    context.put(
        &VAULTS,
        &at,
        &Vault {
            gateway: gateway.account,
            member: gateway.id,
            evm_chain,
            address,
            quote,
            first_payout,
        },
    );
    Ok(())
}

fn record_health_report(context: &mut Context<'_, '_>, is_healthy: bool) -> Outcome {
    let sender = context.sender;
    let is_signer = context
        .get(&BRIDGE, &())
        .is_some_and(|bridge| bridge.mandates().any(|mandate| mandate.has(&sender)));
    let vault = members::require_member(context, &sender)
        .ok()
        .and_then(|member| context.get(&VAULTS, &Position(member.id.into())));
    ensure(is_signer || vault.is_some(), Error::NotSigner)?;

    context.put(&HEALTH_REPORTS, &sender, &(context.time.0, is_healthy));
    Ok(())
}

impl Module for Evm {
    const NUMBER: u16 = EVM_MODULE;
    const NAME: &'static str = "evm";
    const SINCE: u16 = 4;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const HAS_DECISIONS: bool = true;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&BRIDGE, &TRANSFERS, &BURNS, &VAULTS];

    type Act = Act;
    /// The module's only scheduled action resumes paying out WMALL for burnt tokens, for example
    /// once a new day has reset the daily limit.
    type Due = ();
    type Event = ();
    type Query = query::Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        ensure(
            act.electorate().is_none() || context.sender == wmall_ledger::council(),
            Code::NotCouncil,
        )?;

        match act {
            Act::Appoint { token, mandate } => {
                committee::appoint_committee(context, token, mandate)
            }
            Act::Halt { is_halted } => transfers::update_bridge(context, |_, bridge| {
                bridge.is_halted = is_halted;
                Ok(())
            }),
            Act::Send {
                to,
                units,
                timeout_s,
                ref reference,
            } => run_once_per_reference(context, reference, &act.body(), |context| {
                transfers::start_transfer_to_evm(context, to, units, timeout_s)
            }),
            Act::Attest(all) => transfers::update_bridge(context, |context, bridge| {
                committee::apply_attestations(context, bridge, all)
            }),
            Act::Cover { units } => transfers::update_bridge(context, |context, bridge| {
                transfers::donate_wmall_to_back_tokens(context, bridge, units)
            }),
            Act::Pause => transfers::update_bridge(context, committee::pause_bridge),
            Act::Report { is_healthy } => record_health_report(context, is_healthy),
            Act::OpenVault {
                evm_chain,
                address,
                quote,
            } => open_vault(context, evm_chain, address, quote),
        }
    }

    fn run_due((): (), context: &mut Context<'_, '_>) -> Outcome {
        transfers::update_bridge(context, |_, _| Ok(()))
    }

    /// Halts an inherited bridge. A successor chain can lack its predecessor's last transfers, so
    /// the council must compare both sides before reopening it.
    fn launch(
        _: NoSection,
        _: &wmall_ledger::Genesis,
        launch: &mut wmall_ledger::Launch<'_>,
    ) -> Result<(), wmall_ledger::BadGenesis> {
        launch.run(EVM_MODULE, |context| {
            if let Some(bridge) = context.get(&BRIDGE, &()) {
                context.put(
                    &BRIDGE,
                    &(),
                    &Bridge {
                        is_halted: true,
                        ..bridge
                    },
                );
            }
            Ok(())
        })
    }

    fn broken_invariant(state: Reader<'_>) -> StateReadResult<Option<String>> {
        let Some((bridge, wmall)) = state.get(&BRIDGE, &())?.zip(state.get(&WMALL, &())?) else {
            return Ok(None);
        };

        let open = read_all_values(state, &OPEN_TRANSFERS)?
            .into_iter()
            .map(|(id, _)| state.get(&TRANSFERS, &id))
            .collect::<StateReadResult<Vec<_>>>()?;
        let holds = sum_as_u128(open.iter().flatten().map(|transfer| transfer.units))
            == bridge.pending.into()
            && bridge.released <= bridge.minted
            && balance(state, &pot(EVM_MODULE, LOCKED_WMALL_ACCOUNT), wmall)?
                >= bridge.locked().into();
        Ok((!holds).then(|| "the transfers do not add up, or are not covered".into()))
    }
}
