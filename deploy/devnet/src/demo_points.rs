//! The loyalty part of the demo: a customer earns points at one merchant, and spends them at
//! another.

use wmall_chain_runtime::{exchange, points};

use crate::demo_chain::Say;
use crate::error::{DevnetError, failed};
use crate::layout::Layout;
use crate::merchants::{act, connect_as, key_of};

const EARNED: u64 = 500;
const SPENT: u64 = 100;

pub(crate) async fn run_steps(layout: &Layout, say: Say<'_>) -> Result<(), DevnetError> {
    let customer = crate::production::new_party(layout, "customer", false)?;
    let chain = connect_as(layout, "customer")?;
    let shop = key_of(layout, "merchant-1")?;
    let tea = shop.account();
    let noodles = key_of(layout, "merchant-2")?.account();

    say(
        "13. A customer earns loyalty points at one merchant, converts them, and spends them at another:",
    );
    let change = points::Change::Award {
        customer: points::Customer::Account(customer.account()),
        units: EARNED,
    };
    let entries = vec![points::Entry {
        reference: "receipt-1".into(),
        change,
    }];
    act(
        &connect_as(layout, "merchant-1")?,
        &shop,
        points::Act::Record {
            merchant: tea,
            entries,
        }
        .body(),
    )
    .await?;
    say(&format!("   the Tea House awarded {EARNED} TEA for a sale"));

    let limit = chain
        .quote(Some(tea), Some(noodles), EARNED)
        .await
        .map_err(failed)?;
    let convert = exchange::Act::Convert {
        from: tea,
        to: noodles,
        units: EARNED,
        limit,
        reference: String::new(),
    };
    act(&chain, &customer, convert.body()).await?;
    say(&format!(
        "   the customer converted them to {limit} NOODLE, through the stable coin POINT"
    ));

    act(
        &chain,
        &customer,
        points::Act::Redeem {
            merchant: noodles,
            units: SPENT,
            reference: "lunch".into(),
        }
        .body(),
    )
    .await?;
    say(&format!(
        "   the Noodle Bar took {SPENT} NOODLE for a lunch; both merchants' statements record the trade"
    ));
    Ok(())
}
