//! The forms that name guardians and replace a lost key.

use wmall_chain_runtime::recovery;
use wmall_chain_runtime::recovery::Guardians;

use crate::error::invalid_input;
use crate::wallet::dialog::{Dialog, FormResult, Intent};
use crate::wallet::forms::fields::{address_field, number_field};

pub(in crate::wallet::forms) async fn name_guardians(form: &mut Dialog<'_>) -> FormResult {
    let about =
        "If you lose your key, your guardians can replace it. You can object during the delay.";
    let fields = [
        address_field("accounts", "Addresses").hint("Separate them with spaces."),
        number_field("threshold", "How many must agree").value(1),
        number_field("days", "Delay in days").value(7),
    ];
    let [accounts, threshold, days] = form.ask("Name guardians", about, fields)?;

    let accounts = accounts
        .parse_required::<String>()?
        .split_whitespace()
        .map(|address| address.parse().map_err(invalid_input))
        .collect::<crate::error::Result<_>>()?;
    let guardians = Guardians {
        accounts,
        threshold: threshold.parse_required()?,
        delay_s: days.parse_required::<u32>()?.saturating_mul(86_400),
    };
    Ok(Intent::Act(recovery::Act::SetGuardians(guardians).body()))
}

pub(in crate::wallet::forms) async fn recover_account(form: &mut Dialog<'_>) -> FormResult {
    let about = "As a guardian, confirm in person that the owner asks for this. The new key gets the whole account.";
    let [account, key] = form.ask(
        "Recover an account",
        about,
        [
            address_field("account", "Address"),
            address_field("key", "New public key").hint("It starts with wmallpk1."),
        ],
    )?;

    let key = wmall_chain_api::parse_public_key(&key.parse_required::<String>()?)
        .map_err(invalid_input)?;
    Ok(Intent::Act(
        recovery::Act::Recover {
            account: account.parse_required()?,
            key,
        }
        .body(),
    ))
}

/// Serves the form that cancels all recovery requests to replace the account's key.
pub(in crate::wallet::forms) async fn keep_my_key(form: &mut Dialog<'_>) -> FormResult {
    let [] = form.ask(
        "Keep my key",
        "This cancels all requests to replace your key.",
        [],
    )?;
    Ok(Intent::Act(recovery::Act::Object.body()))
}
