//! The wallet's forms, by domain. The function `NAME` serves `/do/NAME`, so it cannot be renamed.

#![deny(dead_code, unused_variables)]

mod core;
mod equity;
mod extensions;
mod fields;
mod growth;
mod loyalty;
mod mall;
mod selling;

use futures_util::FutureExt;

use super::dialog::{Dialog, FormResult};
use crate::error::not_found;

pub(super) async fn run(name: &str, dialog: &mut Dialog<'_>) -> FormResult {
    macro_rules! routes {
        ($($domain:ident: $($form:ident)*;)*) => {
            match name {
                $($(stringify!($form) => $domain::$form(dialog).boxed(),)*)*
                _ => return Err(not_found("there is no such form").into()),
            }
        };
    }

    let handler = routes! {
        core: send request_payment pay_request sign_in_to_explorer
            name_guardians recover_account keep_my_key grant_allowance
            admit_member set_status set_parameter
            review_decision;
        loyalty: convert redeem withdraw link_membership award refund offer_link upload_till_export set_rate keep_awards_pending
            add_to_deposit take_from_deposit add_staff remove_staff dispute rule list_in_basket;
        equity: claim_dividends claim_rewards buy sell cancel_order trade_with_treasury lock_wmall elect
            stand_for_election retire propose vote cast_ballot;
        extensions: call_contract send_to_evm withdraw_stablecoin;
        mall: checkout accept_order ship_order reject_order withdraw_order confirm_receipt return_goods
            refund_return refund_order keep_goods release_payment dispute_order rule_on_order rate_product open_shop change_terms
            choose_currency close_shop withdraw_stake list_product upload_catalogue change_stock delist bid buy_report;
        selling: set_delivery_method remove_delivery_method set_locations change_conditions mark_service set_sale_price
            issue_coupon end_coupon record_stock block_customer share_sales set_report_prices buy_provider_report;
        growth: accept_invitation claim_wmall start_campaign fund_rewards turn_on_messages admit_data_provider;
    };
    handler.await
}
