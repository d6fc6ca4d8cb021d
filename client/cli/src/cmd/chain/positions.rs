//! `wmall chain positions` and `wmall chain close`. A position is an amount that an account holds
//! or owes in a module, apart from its balances.

use wmall_chain_runtime::{ClosingAction, OpenPosition, OpenPositions, description};

use super::prelude::*;

/// Returns the id by which `wmall chain close` selects the action that ends a position. The id is a
/// 128-bit hash of the action, so a validator cannot make the user sign a different action from the
/// one that was listed.
fn closing_action_id(action: &ClosingAction) -> String {
    let hash = blake3::hash(&wmall_ledger::encode(&action.body()));
    hash.to_hex()[..32].into()
}

/// An account's open positions, which are the amounts that it holds or owes in modules. Each comes
/// with the id of the action that closes it, if there is one.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownPositions {
    #[serde(flatten)]
    open: OpenPositions,
    /// For each position, the id that `wmall chain close` takes, or null.
    ids: Vec<Option<String>>,
}

pub(super) async fn format_open_positions(chain: &ChainClient, open: &OpenPositions) -> String {
    let row = |position: &OpenPosition, style: &mut wmall_chain_runtime::Style<'_>| {
        let kind = match position {
            OpenPosition { is_debt: true, .. } => "debt",
            OpenPosition {
                is_outgoing: true, ..
            } => "outgoing",
            OpenPosition {
                is_incoming: true, ..
            } => "incoming",
            _ => "held",
        };
        let amount = wmall_chain_runtime::Part::Amount {
            asset: position.asset,
            units: position.units,
        };
        let step = position
            .action
            .as_ref()
            .map(|action| description(&action.body(), None).render(style));

        vec![
            kind.into(),
            sanitize_for_terminal(&position.description.render(style)),
            amount.render(style),
            position.due_ms.map(format_timestamp).unwrap_or_default(),
            sanitize_for_terminal(&step.unwrap_or_default()),
            position
                .action
                .as_ref()
                .map(closing_action_id)
                .unwrap_or_default(),
        ]
    };
    let rows = AssetLabels::render(chain, |style| {
        Vec::from_iter(open.positions.iter().map(|position| row(position, style)))
    })
    .await;

    let mut text = format_table(
        &[
            "kind",
            "position",
            "amount",
            "due",
            "next step",
            "id of the step",
        ],
        rows,
    );
    if open.is_partial {
        text += "\n\nThere may be more positions than are listed.";
    }
    if open.is_frozen {
        text += "\n\nThe account is frozen.";
    }
    text
}

pub(super) async fn list_open_positions(
    context: &Context,
    chain: &ChainClient,
    account: AccountId,
) -> Outcome {
    let open = chain.positions(&account).await?;
    let text = format_open_positions(chain, &open).await;

    let ids = open
        .positions
        .iter()
        .map(|position| position.action.as_ref().map(closing_action_id))
        .collect();
    context
        .format
        .print(&ShownPositions { open, ids }, |_| text.clone())
}

/// Returns the actions with which the sending account can end its open positions, such as
/// cancelling an order or withdrawing a stake.
pub(super) async fn fetch_position_closing_actions(
    chain: &ChainClient,
    args: &ExecuteArgs,
) -> Outcome<impl Iterator<Item = ClosingAction> + use<>> {
    let open = chain.positions(&args.load_signing_key()?.account()).await?;
    Ok(open
        .positions
        .into_iter()
        .filter_map(|position| position.action))
}

pub(super) async fn close_position(
    context: &Context,
    chain: &ChainClient,
    id: &str,
    args: &ExecuteArgs,
) -> Outcome {
    let action = fetch_position_closing_actions(chain, args)
        .await?
        .find(|action| closing_action_id(action).eq_ignore_ascii_case(id.trim()));
    let action = action.ok_or_else(|| {
        Failure::with_error_code(
            "not_found",
            format!("no position of this account has the step {id:?}"),
        )
        .hint("an earlier `chain close` or a deadline may have ended it; `wmall chain positions` lists the steps")
    })?;

    sign_and_send_transaction(context, chain, action.body(), args).await
}
