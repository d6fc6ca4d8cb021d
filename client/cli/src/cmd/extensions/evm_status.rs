//! `wmall evm status` and `wmall evm show`.

use wmall_chain_runtime::evm::{
    BURNS, Bridge, EvmAddress, Mandate, Outbound, Overview, Progress, TRANSFERS, Vault, quorum,
};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::reserve;
use wmall_evm::{
    At, EvmError, Mined, Node, TokenContract, TokenStatus, VaultBooks, VaultContract,
    VaultCurrency, VaultStatus, approvals, bridge, overview, payout_id, vault_of,
};
use wmall_ledger::{LedgerEvent, TransactionId};

use super::evm_options::EvmNodeArgs;
use crate::cmd::chain::prelude::*;
use crate::cmd::equity::units::format_wmall;
use crate::cmd::loyalty::merchant::format_point_amount;

/// The state of the bridge and the vaults, on the ledger and on the EVM chain.
#[derive(Serialize, JsonSchema)]
pub(crate) struct EvmStatus {
    #[serde(flatten)]
    ledger: Overview,
    /// The state of the ERC-20 token contract in the latest EVM block. Null if no EVM node was
    /// given.
    token: Option<TokenStatus>,
    /// The state of each stablecoin vault on the EVM chain that the given node serves.
    terms: Vec<VaultStatus>,
    /// The vaults with coins that nobody is owed. A vault is missing if the caller may not read its
    /// gateway's records.
    surpluses: Vec<VaultSurplus>,
    /// The owner of each vault in `terms`, in the same order.
    owners: Vec<EvmAddress>,
    #[serde(skip)]
    currencies: Vec<VaultCurrency>,
}

/// The coins in a vault that nobody is owed, such as those that were sent straight to it.
#[derive(Serialize, JsonSchema)]
struct VaultSurplus {
    gateway: AccountId,
    /// The value of the coins, in units of POINT.
    #[serde(with = "Decimal")]
    units: u64,
}

#[derive(Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum CrossingState {
    /// The bridge's committee of signers has not yet signed or attested this movement of funds.
    AwaitsSigners,
    /// The committee has signed, and anyone can mint the tokens with `evm relay`.
    AwaitsRelay,
    /// The transaction is in an EVM block that is not final yet.
    AwaitsFinality,
    /// The ledger has not released the funds yet, because of the bridge's daily limit or because
    /// the bridge is paused.
    AwaitsRelease,
    /// The gateway has not paid the withdrawal yet.
    AwaitsGateway,
    /// The transfer's deadline has passed. It will be refunded, unless its tokens were minted on
    /// the EVM chain.
    Expired,
    Delivered,
    Refunded,
    /// A stablecoin deposit is final on the EVM chain. Its gateway is responsible for crediting it
    /// on the ledger.
    Deposited,
}

/// A movement of funds between the ledger and an EVM chain: a transfer, burn, deposit or
/// withdrawal.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Crossing {
    /// The id of the originating transaction, on either chain.
    id: Hex,
    state: CrossingState,
    to: String,
    /// The amount with its symbol.
    amount: String,
    /// The deadline of a transfer to the EVM chain, in milliseconds since the Unix epoch.
    deadline_ms: Option<u64>,
}

fn bridge_committee_fields(label: &'static str, mandate: &Mandate) -> Vec<(&'static str, String)> {
    let Mandate {
        number,
        signers,
        daily_limit,
        minimum,
    } = mandate;
    let head = format!(
        "{number}: {} of {} sign; at least {} WMALL, and {} a day",
        quorum(signers.len()),
        signers.len(),
        format_wmall(*minimum),
        format_wmall(*daily_limit)
    );

    [(label, head)]
        .into_iter()
        .chain(signers.iter().map(|one| {
            (
                "signer",
                format!("{}:{}", one.account.address(), one.address),
            )
        }))
        .collect()
}

fn describe_evm_status(
    EvmStatus {
        ledger,
        token,
        terms,
        surpluses,
        owners,
        currencies,
    }: &EvmStatus,
) -> String {
    let mut rows = vec![(
        "bridge",
        ledger
            .bridge
            .as_ref()
            .map_or("none", Bridge::state)
            .to_string(),
    )];

    if let Some(bridge) = &ledger.bridge {
        let pause = if token.is_some_and(|token| token.is_paused) {
            ", paused"
        } else {
            ""
        };
        rows.push((
            "token",
            format!(
                "{} on EVM chain {}{pause}",
                bridge.token.address, bridge.token.evm_chain
            ),
        ));
        rows.push((
            "locked",
            format!(
                "{} WMALL, of which {} in open transfers",
                format_wmall(bridge.locked()),
                format_wmall(bridge.pending)
            ),
        ));
        rows.extend(token.map(|token| ("supply", format!("{} WMALL", format_wmall(token.supply)))));
        rows.extend(
            bridge
                .mandate
                .iter()
                .flat_map(|mandate| bridge_committee_fields("committee", mandate)),
        );
        rows.extend(
            bridge
                .next
                .iter()
                .flat_map(|mandate| bridge_committee_fields("appointed", mandate)),
        );
    }

    for vault in &ledger.vaults {
        rows.push((
            "vault",
            format!(
                "{} on EVM chain {}, of {}",
                vault.address,
                vault.evm_chain,
                vault.gateway.address()
            ),
        ));
        let vaults = terms.iter().zip(owners).zip(currencies);
        for ((one, owner), currency) in vaults.filter(|((one, _), _)| one.gateway == vault.gateway)
        {
            let price = match currency.code() {
                Some(code) => format!(
                    "1 of the coin {} is 1 {code}, at the exchange rate",
                    one.coin
                ),
                None => format!("{} of the coin {} for 1 POINT", one.price, one.coin),
            };
            let [least, most, balance] =
                [one.minimum, one.daily_limit, one.balance].map(|units| currency.show(units));
            rows.push(("owner", owner.to_string()));
            rows.push(("price", price));
            rows.push(("limits", format!("{least} to {most}; it holds {balance}")));

            for surplus in surpluses.iter().filter(|one| one.gateway == vault.gateway) {
                let value = currency.show(surplus.units);
                rows.push((
                    "surplus",
                    format!("coins worth {value} back nothing; `evm owner sweep` returns them"),
                ));
            }
        }
    }

    format_fields(
        rows.into_iter().chain(
            ledger
                .problems
                .iter()
                .map(|problem| ("problem", problem.clone())),
        ),
    )
}

impl EvmStatus {
    async fn add_vault(
        &mut self,
        chain: &ChainClient,
        node: &Node,
        vault: &Vault,
    ) -> Result<(), EvmError> {
        let contract = VaultContract::open(node, vault).await?;
        let head = node.pin_latest().await?;
        let books = VaultBooks::read(&contract, head).await?;
        let currency = VaultCurrency::read(chain, vault).await?;
        self.owners.push(contract.owner(head).await?);
        self.currencies.push(currency);
        self.terms.push(books.status.clone());

        if books.status.is_stopped() {
            let problem = format!("vault {}: its owner has stopped it", vault.address);
            self.ledger.problems.push(problem);
        }

        match contract.check_can_pay_out(&books.status, head).await {
            Err(frozen @ EvmError::VaultFrozen) => {
                let problem = format!("vault {}: {frozen}", vault.address);
                self.ledger.problems.push(problem);
            }
            checked => checked?,
        }

        let gateway = vault.gateway;
        if let Ok(units @ 1..) = books.surplus(chain, vault, &contract).await {
            self.surpluses.push(VaultSurplus { gateway, units });
        }
        Ok(())
    }
}

pub(super) async fn print_evm_status(
    context: &Context,
    chain: &ChainClient,
    node: Option<Node>,
) -> Outcome {
    let mut shown = EvmStatus {
        ledger: overview(chain).await?,
        token: None,
        terms: Vec::new(),
        surpluses: Vec::new(),
        owners: Vec::new(),
        currencies: Vec::new(),
    };

    if let Some(node) = &node {
        let warn = |what, why| eprintln!("warning: {what}: {why}");
        if let Some(Bridge { token, .. }) = &shown.ledger.bridge {
            let status = async {
                TokenContract::open(node, token)
                    .await?
                    .status(node.pin_latest().await?)
                    .await
            };
            shown.token = status.await.map_err(|why| warn(token.address, why)).ok();
        }

        // Fetch the bridge's totals from the ledger again, now that the token's supply has been
        // read. The earlier totals could miss a transfer that was minted in between, which would
        // look unbacked.
        if let Some(token) = shown.token
            && let unbacked @ 1.. = token.unbacked(&bridge(chain).await?)
        {
            shown.ledger.problems.push(format!(
                "{} WMALL of the token is unbacked",
                format_wmall(unbacked)
            ));
        }

        for vault in shown.ledger.vaults.clone() {
            if let Err(why) = shown.add_vault(chain, node, &vault).await {
                warn(vault.address, why);
            }
        }
    }

    context.format.print(&shown, describe_evm_status)
}

async fn transfer_to_evm_status(
    chain: &ChainClient,
    node: Option<Node>,
    transfer: Outbound,
) -> Outcome<Crossing> {
    let bridge = bridge(chain).await?;
    let is_minted = async |at| match &node {
        Some(node) => {
            TokenContract::open(node, &bridge.token)
                .await?
                .is_minted(transfer.id, at)
                .await
        }
        None => Ok(false),
    };

    let deadline_ms = transfer.deadline_s * 1000;
    let needed = quorum(
        bridge
            .mandate
            .as_ref()
            .map_or(0, |mandate| mandate.signers.len()),
    );
    let state = match transfer.progress {
        Progress::Minted => CrossingState::Delivered,
        Progress::Refunded => CrossingState::Refunded,
        _ if is_minted(At::Finalized).await? => CrossingState::Delivered,
        _ if is_minted(At::Latest).await? => CrossingState::AwaitsFinality,
        _ if now_ms() > deadline_ms => CrossingState::Expired,
        _ if approvals(chain, &bridge, &transfer).await? < needed => CrossingState::AwaitsSigners,
        _ => CrossingState::AwaitsRelay,
    };

    let amount = format!("{} WMALL", format_wmall(transfer.units));
    Ok(Crossing {
        id: transfer.id.into(),
        state,
        to: transfer.to.to_string(),
        amount,
        deadline_ms: Some(deadline_ms),
    })
}

impl Crossing {
    /// Creates the status of a token burn or vault deposit that is in an EVM block, but not final
    /// yet.
    pub(super) fn awaiting_finality(mined: &Mined, to: AccountId, amount: String) -> Self {
        Self {
            id: mined.hash,
            state: CrossingState::AwaitsFinality,
            to: to.address(),
            amount,
            deadline_ms: None,
        }
    }

    pub(super) fn print(&self, context: &Context) -> Outcome {
        context.format.print(self, |one| {
            let head = [
                ("id", one.id.to_string()),
                ("state", variant_name(one.state)),
                ("amount", one.amount.clone()),
                ("to", one.to.clone()),
            ];
            format_fields(
                head.into_iter()
                    .chain(one.deadline_ms.map(|ms| ("deadline", format_timestamp(ms)))),
            )
        })
    }
}

/// Returns the burn or deposit that the EVM transaction `mined` made, if any.
async fn burn_or_deposit_status(
    chain: &ChainClient,
    node: &Node,
    mined: &Mined,
) -> Outcome<Option<Crossing>> {
    let Overview { bridge, vaults, .. } = overview(chain).await?;
    let is_final = node.is_final(mined).await?;

    if let Some(bridge) = bridge
        && let Ok(token) = TokenContract::open(node, &bridge.token).await
        && let Some(number) = token.burn_in(mined)
    {
        let (to, units) = token.burnt(number, node.pin_latest().await?).await?;
        let state = match chain.latest_entry(&BURNS, &number).await? {
            _ if !is_final => CrossingState::AwaitsFinality,
            None => CrossingState::AwaitsSigners,
            Some(burn) if burn.released < units => CrossingState::AwaitsRelease,
            Some(_) => CrossingState::Delivered,
        };
        return Ok(Some(Crossing {
            state,
            ..Crossing::awaiting_finality(mined, to, format!("{} WMALL", format_wmall(units)))
        }));
    }

    for vault in &vaults {
        if let Ok(contract) = VaultContract::open(node, vault).await
            && let Some(number) = contract.deposit_in(mined)
        {
            let (to, units) = contract.deposited(number, node.pin_latest().await?).await?;
            let amount = VaultCurrency::read(chain, vault).await?.show(units);
            let state = if is_final {
                CrossingState::Deposited
            } else {
                CrossingState::AwaitsFinality
            };
            return Ok(Some(Crossing {
                state,
                ..Crossing::awaiting_finality(mined, to, amount)
            }));
        }
    }

    Ok(None)
}

/// Returns the withdrawal that the ledger transaction `id` requested, if any.
async fn stablecoin_withdrawal_status(
    chain: &ChainClient,
    node: &Node,
    id: Hex,
) -> Outcome<Option<Crossing>> {
    let status = chain.transaction_status(id).await?;
    let Some((sent, proof)) = status.transaction.zip(status.receipt) else {
        return Ok(None);
    };

    let hold = proof.receipt.ledger_events().find_map(|event| {
        if let LedgerEvent::Hold { hold, .. } = event {
            Some(hold)
        } else {
            None
        }
    });
    let Some((
        reserve::Act::Withdraw {
            gateway,
            units,
            reference,
        },
        hold,
    )) = reserve::Act::of(&sent.unsigned.body).zip(hold)
    else {
        return Ok(None);
    };

    let holder = sent.unsigned.sender;
    let vault = VaultContract::open(node, &vault_of(chain, &gateway).await?).await?;
    let payout = payout_id(&holder, units, &reference);
    let query = queries::IsReturned {
        gateway,
        withdrawal: hold,
    };

    let state = if vault.is_paid(payout, At::Finalized).await? {
        CrossingState::Delivered
    } else if vault.is_paid(payout, At::Latest).await? {
        CrossingState::AwaitsFinality
    } else if chain
        .run_query_at_min_height(proof.header.sequence.0, query)
        .await?
    {
        CrossingState::Refunded
    } else {
        CrossingState::AwaitsGateway
    };

    let to = reference.split(' ').next().unwrap_or_default().into();
    Ok(Some(Crossing {
        id,
        state,
        to,
        amount: format!("{} POINT", format_point_amount(units)),
        deadline_ms: None,
    }))
}

pub(super) async fn show_cross_chain_transfer(
    context: &Context,
    chain: &ChainClient,
    node: &EvmNodeArgs,
    id: Hex,
) -> Outcome {
    if let Some(transfer) = chain.latest_entry(&TRANSFERS, &TransactionId(id.0)).await? {
        return transfer_to_evm_status(chain, node.optional_node()?, transfer)
            .await?
            .print(context);
    }

    let node = &node.required_node()?;
    if let Some(bridge) = overview(chain).await?.bridge
        && let Ok(token) = TokenContract::open(node, &bridge.token).await
        && token.is_minted(TransactionId(id.0), At::Latest).await?
    {
        return Err(Failure::with_error_code(
            "not_found",
            "the token has minted this transfer, but the ledger lacks it",
        )
        .hint("do not send it again; docs/business/guides/evm.md has the steps after a successor chain"));
    }

    // Waiting for a lagging replica takes time, so it comes last.
    let found = match node.mined(id).await? {
        Some(mined) => burn_or_deposit_status(chain, node, &mined).await?,
        None => match stablecoin_withdrawal_status(chain, node, id).await? {
            None if let Some(mined) = node.mined_despite_lag(id).await? => {
                burn_or_deposit_status(chain, node, &mined).await?
            }
            withdrawal => withdrawal,
        },
    };

    let not_found = Failure::with_error_code(
        "not_found",
        "no block of either chain has a transfer, a burn, a deposit or a withdrawal with this id",
    );
    found
        .ok_or(
            not_found
                .hint("give the id that `evm send`, `return`, `deposit` or `withdraw` has printed"),
        )?
        .print(context)
}
