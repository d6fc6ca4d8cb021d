//! Lists and edits the chain's parameters, using their names in `chain.toml`.

use wmall_chain_api::ParametersView;

use crate::exit::Failure;
use crate::output::table;

/// Sets one parameter, by its name in `chain.toml`.
pub(super) fn change(mut parameters: ParametersView, text: &String) -> Result<ParametersView, Failure> {
    let malformed = || {
        Failure::usage(format!(
            "{text:?} is not NAME=NUMBER with a known parameter name; run the command without --set to \
             list the names"
        ))
    };
    let (name, number) = text.split_once('=').ok_or_else(malformed)?;
    let (name, number) = (name.trim(), number.trim());
    let number = match name {
        "max_batch_bytes" => wmall_runtime::human::parse_bytes(number).map_err(Failure::usage)?,
        _ => number.parse().map_err(|_| malformed())?,
    };
    let small = u32::try_from(number).map_err(|_| malformed());
    let fees = &mut parameters.fees;
    match name {
        "checkpoint_interval" => return Err(Failure::usage("checkpoint_interval is fixed by the genesis")),
        "archive_bound" => parameters.archive_bound = number,
        "max_batches" => parameters.max_batches = small?,
        "max_batch_bytes" => parameters.max_batch_bytes = small?,
        "fees.asset" => fees.asset = small?,
        "fees.base" => fees.base = number,
        "fees.per_byte" => fees.per_byte = number,
        "fees.per_leaf" => fees.per_leaf = number,
        _ => return Err(malformed()),
    }
    Ok(parameters)
}

pub(super) fn parameter_rows(parameters: &ParametersView) -> Vec<Vec<String>> {
    let ParametersView { checkpoint_interval, archive_bound, max_batches, max_batch_bytes, fees } =
        parameters;
    let rows = [
        ("checkpoint_interval", *checkpoint_interval),
        ("archive_bound", *archive_bound),
        ("max_batches", u64::from(*max_batches)),
        ("max_batch_bytes", u64::from(*max_batch_bytes)),
        ("fees.asset", u64::from(fees.asset)),
        ("fees.base", fees.base),
        ("fees.per_byte", fees.per_byte),
        ("fees.per_leaf", fees.per_leaf),
    ];
    rows.map(|(name, value)| vec![name.to_string(), value.to_string()]).into()
}

pub(super) fn show_parameters(parameters: &ParametersView) -> String {
    table(&["parameter", "value"], parameter_rows(parameters))
}
