//! `wmall chain statement`: the proven changes of an account's balance.

use wmall_chain_runtime::Change;

use crate::cmd::chain::account::format_account;
use crate::cmd::chain::amount::AssetLabels;
use crate::cmd::prelude::*;

/// All changes to an account's balance of one asset, up to a block.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Statement {
    account: Hex,
    asset: u32,
    height: u64,
    changes: Vec<BalanceChange>,
    /// The balance before the first change, in units, as a decimal string.
    opening_text: String,
    /// The amounts of this asset that the account currently holds or owes in modules, apart from
    /// its balance, such as open orders and stakes. One validator reports them, without a proof.
    positions: Vec<wmall_chain_runtime::OpenPosition>,
    /// Whether the account may have more positions than are listed.
    has_more_positions: bool,
}

#[derive(Serialize, JsonSchema)]
struct BalanceChange {
    time_ms: u64,
    id: Hex,
    other: Hex,
    units: i128,
    balance: u64,
    /// `units` and `balance` as decimal strings.
    units_text: String,
    balance_text: String,
}

impl BalanceChange {
    pub(super) fn new(change: &Change) -> Self {
        let units = i128::from(change.balance) - i128::from(change.before);
        let Change {
            time,
            by,
            other,
            balance,
            ..
        } = *change;
        Self {
            time_ms: time.0,
            id: by.into(),
            other: other.into(),
            units,
            balance,
            units_text: units.to_string(),
            balance_text: balance.to_string(),
        }
    }

    pub(super) fn table_row(&self, show: impl Fn(u64) -> String) -> Vec<String> {
        let Self {
            time_ms,
            id,
            other,
            units,
            balance,
            ..
        } = *self;
        let change = format!(
            "{}{}",
            if units < 0 { '-' } else { '+' },
            show(units.unsigned_abs() as u64)
        );
        vec![
            format_timestamp(time_ms),
            id.to_string(),
            format_account(other),
            change,
            show(balance),
        ]
    }
}

pub(crate) async fn print_balance_statement(
    context: &Context,
    chain: &ChainClient,
    account: AccountId,
    asset: AssetId,
) -> Outcome {
    let (changes, height) = chain.statement(&account, asset).await?;
    let opening = match changes.first() {
        Some(first) => first.before,
        None => chain.opening_balance(&account, asset).await?,
    };

    let mut open = match chain.positions(&account).await {
        // A validator of an older release does not have the query for open positions, so show none.
        Err(wmall_client::ChainError::NotFound(_)) => Default::default(),
        // Only warn: the proven part of the statement does not depend on the positions.
        Err(why) => {
            eprintln!("warning: cannot list the open positions: {why}");
            let mut unknown = wmall_chain_runtime::OpenPositions::default();
            unknown.is_partial = true;
            unknown
        }
        Ok(open) => open,
    };
    open.positions.retain(|position| position.asset == asset);
    let footer = match open.positions.is_empty() && !open.is_partial {
        true => String::new(),
        false => format!(
            "\n\n{}",
            crate::cmd::chain::positions::format_open_positions(chain, &open).await
        ),
    };

    let changes = changes.iter().map(BalanceChange::new).collect();
    let statement = Statement {
        account: account.into(),
        asset: asset.0,
        height,
        changes,
        opening_text: opening.to_string(),
        positions: open.positions,
        has_more_positions: open.is_partial,
    };
    let labels = AssetLabels::fetch(chain, [asset]).await;
    context.format.print(&statement, |statement| {
        let name = labels.name(asset);
        let height = statement.height;
        let opening = labels.format_amount(asset, opening);
        let head = format!(
            "{name}, complete as of block {height}; --asset selects another asset\n\
             opening balance: {opening}\n\n"
        );

        let heads = ["time", "transaction", "from or to", "change", "balance"];
        head + &format_table(
            &heads,
            statement
                .changes
                .iter()
                .map(|change| change.table_row(|units| labels.format_amount(asset, units))),
        ) + &footer
    })
}
