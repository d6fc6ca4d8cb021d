//! The loyalty part of the demo: a customer earns points at one merchant, and spends them at
//! another.

use wmall_chain_runtime::{exchange, points};

use super::merchants::{connect_as, execute_action, load_party_key};
use crate::demo_output::Say;
use crate::error::{DevnetError, node_error};
use crate::layout::Layout;

const POINTS_EARNED: u64 = 500;
const POINTS_SPENT: u64 = 100;

pub(crate) async fn run_steps(layout: &Layout, say: Say<'_>) -> Result<(), DevnetError> {
    let customer = super::production::new_party(layout, "customer", false)?;
    let chain = connect_as(layout, "customer")?;
    let shop = load_party_key(layout, "merchant-1")?;
    let tea = shop.account();
    let noodles = load_party_key(layout, "merchant-2")?.account();

    say(
        "13. A customer earns loyalty points at one merchant, converts them, and spends them at another:",
    );
    let change = points::Change::Award {
        customer: points::Customer::Account(customer.account()),
        units: POINTS_EARNED,
    };
    let entries = vec![points::Entry {
        reference: "receipt-1".into(),
        change,
    }];
    execute_action(
        &connect_as(layout, "merchant-1")?,
        &shop,
        points::Act::Record {
            merchant: tea,
            entries,
        }
        .body(),
    )
    .await?;
    say(&format!(
        "   the Tea House awarded {POINTS_EARNED} TEA for a sale"
    ));

    let limit = chain
        .quote(Some(tea), Some(noodles), POINTS_EARNED)
        .await
        .map_err(node_error)?;
    let convert = exchange::Act::Convert {
        from: tea,
        to: noodles,
        units: POINTS_EARNED,
        limit,
        reference: String::new(),
    };
    execute_action(&chain, &customer, convert.body()).await?;
    say(&format!(
        "   the customer converted them to {limit} NOODLE, through the stable coin POINT"
    ));

    execute_action(
        &chain,
        &customer,
        points::Act::Redeem {
            merchant: noodles,
            units: POINTS_SPENT,
            reference: "lunch".into(),
        }
        .body(),
    )
    .await?;
    say(&format!(
        "   the Noodle Bar took {POINTS_SPENT} NOODLE for a lunch; both merchants' statements record the trade"
    ));
    Ok(())
}
