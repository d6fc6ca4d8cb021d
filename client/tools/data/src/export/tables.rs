//! Turns transactions and orders into rows of JSON Lines. docs/business/guides/data.md documents every column.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use time::macros::format_description;
use wmall_chain_api::PlaceView;
use wmall_chain_runtime::mall::{OrderDetails, OrderState};
use wmall_chain_runtime::{decode_act, decode_event, result_code};
use wmall_ledger::{AccountId, LedgerEvent, Receipt, Unsigned};

pub(super) const OPENING_BALANCES_TABLE: &str = "opening_balances";
/// Number of leading characters of an address that depend only on the first half of the account id.
const ADDRESS_PREFIX_CHARS: usize = 31;

/// The rows of one part: for each table, its JSON Lines and its row count.
#[derive(Default)]
pub(super) struct BufferedTables(pub(super) BTreeMap<&'static str, (Vec<u8>, u64)>);

fn format_timestamp(at_ms: u64) -> Option<String> {
    let at = time::UtcDateTime::from_unix_timestamp_nanos(i128::from(at_ms) * 1_000_000).ok()?;
    at.format(format_description!(
        "[year]-[month]-[day] [hour]:[minute]:[second].[subsecond digits:3]"
    ))
    .ok()
}

/// Splits an action or an event into the name of its variant, and its fields as JSON text.
fn variant_name_and_fields(value: &Value) -> (Option<&str>, String) {
    match value
        .as_object()
        .filter(|fields| fields.len() == 1)
        .and_then(|fields| fields.iter().next())
    {
        Some((name, fields)) => (Some(name), fields.to_string()),
        None => (
            value.as_str(),
            if value.is_object() {
                value.to_string()
            } else {
                "{}".into()
            },
        ),
    }
}

impl BufferedTables {
    pub(super) fn byte_count(&self) -> usize {
        self.0.values().map(|(bytes, _)| bytes.len()).sum()
    }

    pub(super) fn row_count(&self) -> u64 {
        self.0.values().map(|(_, rows)| rows).sum()
    }

    pub(super) fn add_row(&mut self, table: &'static str, row: &Value) {
        let (bytes, rows) = self.0.entry(table).or_default();
        bytes.extend(row.to_string().bytes().chain(*b"\n"));
        *rows += 1;
    }

    /// Adds the rows of a transaction, its movements and its events. `unsigned` is `None` for a
    /// scheduled action, and for a transaction of which the caller sees only its own part.
    pub(super) fn add_transaction(
        &mut self,
        place: PlaceView,
        at_ms: u64,
        unsigned: Option<&Unsigned>,
        receipt: &Receipt,
    ) {
        let time = format_timestamp(at_ms);
        let id = receipt.id;
        let (module, action) = unsigned
            .and_then(|unsigned| decode_act(&unsigned.body))
            .unzip();
        let (name, fields) = variant_name_and_fields(action.as_ref().unwrap_or(&Value::Null));
        let row = json!({
            "transaction_id": id, "height": place.height, "position": place.index, "time": time,
            "sender": unsigned.map(|unsigned| unsigned.sender.address()), "module": module, "action": name, "fields": fields,
            "result": if receipt.code == 0 { "ok" } else { result_code(receipt.code).name }, "fee": receipt.fee,
        });
        self.add_row("transactions", &row);

        for event in &receipt.events {
            let (kind, asset, from, to, units) = match LedgerEvent::of(event) {
                Some(LedgerEvent::Transfer {
                    asset,
                    from,
                    to,
                    units,
                }) => ("transfer", asset, Some(from), Some(to), units),
                Some(LedgerEvent::Issue { asset, to, units }) => {
                    ("issue", asset, None, Some(to), units)
                }
                Some(LedgerEvent::Burn { asset, from, units }) => {
                    ("burn", asset, Some(from), None, units)
                }
                Some(LedgerEvent::Fee { asset, from, units }) => (
                    "fee",
                    asset,
                    Some(from),
                    Some(wmall_ledger::fee_pot()),
                    units,
                ),
                _ => {
                    let (module, data) = decode_event(event).unzip();
                    let (name, fields) =
                        variant_name_and_fields(data.as_ref().unwrap_or(&Value::Null));
                    let row = json!({
                        "transaction_id": id, "time": time, "module": module, "topic": event.topic, "event": name, "fields": fields,
                    });
                    self.add_row("events", &row);
                    continue;
                }
            };

            let [payer, payee] = [from, to].map(|account| account.as_ref().map(AccountId::address));
            let row = json!({
                "transaction_id": id, "time": time, "kind": kind, "asset": asset, "payer": payer, "payee": payee, "units": units,
            });
            self.add_row("movements", &row);
        }
    }

    pub(super) fn add_opening_balance(
        &mut self,
        at_ms: u64,
        account: &AccountId,
        holding: &wmall_ledger::Holding,
    ) {
        let address = account.address();
        let is_complete = wmall_ledger::account_key(account) != account.0;
        let row = json!({
            "time": format_timestamp(at_ms),
            "account": is_complete.then_some(&address),
            "account_prefix": address[..ADDRESS_PREFIX_CHARS],
            "asset": holding.asset,
            "units": holding.balance,
        });
        self.add_row(OPENING_BALANCES_TABLE, &row);
    }

    pub(super) fn add_order(&mut self, closed_ms: u64, sale: &OrderDetails) {
        let OrderDetails { order, lines, .. } = sale;
        let charges = sale.charges();
        let [fee, commission, proceeds, points] = order.payout.map_or([0; 4], |paid| {
            [paid.fee, paid.commission, paid.proceeds, paid.points]
        });

        let row = json!({
            "order_id": order.id, "merchant": order.merchant.address(), "buyer": order.buyer.address(), "state": order.state,
            "placed": order.entered_ms(OrderState::Placed).and_then(format_timestamp), "closed": format_timestamp(closed_ms),
            "fulfilment": charges.fulfilment, "method": charges.method, "coupon": charges.coupon,
            "goods": charges.goods, "discount": charges.discount, "delivery_fee": charges.delivery_fee,
            "total": order.total, "refunded": order.refunded, "fee": fee, "commission": commission, "proceeds": proceeds,
            "points": points,
        });
        self.add_row("orders", &row);

        for change in &order.history {
            let row = json!({ "order_id": order.id, "time": format_timestamp(change.at_ms), "state": change.state, "note": change.note });
            self.add_row("order_states", &row);
        }

        for (line, paid) in lines
            .iter()
            .zip(charges.shares(lines, |line| line.quantity))
        {
            let row = json!({
                "order_id": order.id, "sku": line.sku, "product": line.product, "price": line.price,
                "quantity": line.quantity, "returned": line.returned, "paid": paid,
            });
            self.add_row("order_lines", &row);
        }
    }
}
