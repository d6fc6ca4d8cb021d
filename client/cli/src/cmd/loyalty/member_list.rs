//! Reads the file of member numbers for `wmall points rotate-secret`.

use std::collections::BTreeMap;

use super::merchant::parse_member_number;
use crate::cmd::chain::prelude::*;

/// Maps each customer's member number to the receipt reference of one sale to that customer, if the
/// file gives one. The sale identifies the customer's card when the old member secret is lost.
type SaleReferencesByMemberNumber = BTreeMap<String, Option<String>>;

fn normalise_and_unquote_cell(cell: &str) -> &str {
    wmall_chain_api::normalise_id(cell).trim_matches('"').trim()
}

/// Splits a line into a customer's member number and the reference of a sale. Returns `None` for a
/// header or a spreadsheet's empty row.
fn split_number_and_reference(line: &str) -> Result<Option<(String, String)>, String> {
    let cells = wmall_till::split_line_into_cells(&line.replace('，', ","));
    if cells.len() > 2 {
        return Err(format!(
            "{line:?}: the line has more than two columns; quote a reference that contains a separator"
        ));
    }
    let [number, reference] = [0, 1].map(|at| {
        cells
            .get(at)
            .map_or("", |cell| normalise_and_unquote_cell(cell))
    });

    let is_header = number == "sep=" || reference.eq_ignore_ascii_case("reference");
    Ok((!cells.is_empty() && !is_header).then(|| (number.into(), reference.into())))
}

fn parse_member_numbers(
    text: &str,
    has_references: bool,
) -> Result<SaleReferencesByMemberNumber, String> {
    let profile = wmall_till::Profile::default();
    let mut numbers = SaleReferencesByMemberNumber::new();
    for line in text.split(['\n', '\r']).map(|line| line.trim_matches(' ')) {
        let cells = match has_references {
            true => split_number_and_reference(line)?,
            false => Some((line.trim().trim_matches('"').to_owned(), String::new()))
                .filter(|(number, _)| !number.is_empty()),
        };
        let Some((number, reference)) = cells else {
            continue;
        };

        let number = parse_member_number(&number).map_err(|why| format!("{line:?}: {why}"))?;
        let is_full_width = number.contains(|digit| ('０'..='９').contains(&digit));
        let known_reference = numbers.entry(number.clone()).or_default();
        if reference.is_empty() {
            continue;
        }

        // Reject any line whose member number may be wrong. The customer balance ("card") on which
        // the referenced sale was booked will be assigned to this number. A card can be moved to
        // the new secret only once, so a wrong move cannot be redone.
        if profile.member(&number)?.is_none() {
            return Err(format!("{line:?}: the number stands for a guest"));
        }
        if is_full_width {
            return Err(format!(
                "{line:?}: the number has full-width digits, which a till does not send"
            ));
        }
        if *known_reference.get_or_insert_with(|| reference.clone()) != reference {
            return Err(format!(
                "{line:?}: another line has a different sale for this number"
            ));
        }
    }

    Ok(numbers)
}

/// Reads one member number per line. With `has_references`, each number may be followed by the
/// reference of a sale.
pub(super) fn read_member_numbers(
    file: &Path,
    has_references: bool,
) -> Outcome<SaleReferencesByMemberNumber> {
    let text = wmall_runtime::text::read(file)
        .map_err(|error| Failure::local(format!("cannot read {}", file.display()), &error))?;

    let hint = match has_references {
        true => "write one line NUMBER,REFERENCE for each customer",
        false => "write one member number per line",
    };
    let numbers = parse_member_numbers(&text, has_references)
        .map_err(|why| Failure::usage(why).hint(hint))?;

    let without_reference = Vec::from_iter(
        numbers
            .iter()
            .filter(|(_, sale)| has_references && sale.is_none()),
    );
    if let Some((first, _)) = without_reference.first() {
        eprintln!(
            "warning: {} line(s), such as {first:?}, have no reference and move no card",
            without_reference.len()
        );
    }

    Ok(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spreadsheet_variations_read_like_the_clean_file() {
        let clean = SaleReferencesByMemberNumber::from([
            ("1001".into(), Some("rc-1".into())),
            ("1002".into(), None),
        ]);
        for text in [
            "1001,rc-1\n1002",
            "sep=;\r\n1001;rc-1;\r\n;;\r\n1002;;\r\n",
            "NUMBER\tREFERENCE\n1001\trc-1\n1002\t\n",
            "\"1001\", \"rc-1\"\n1001.0，rc-1\n=\"1002\"",
        ] {
            assert_eq!(
                parse_member_numbers(text, true).as_ref(),
                Ok(&clean),
                "{text:?}"
            );
        }
    }

    #[test]
    fn quoted_reference_keeps_its_separator_and_quote() {
        let numbers = parse_member_numbers("1001;\"a;b,c\"\"d\"", true).unwrap();
        assert_eq!(numbers["1001"].as_deref(), Some("a;b,c\"d"));
    }

    #[test]
    fn malformed_or_duplicate_member_lines_are_rejected() {
        for text in [
            "１００１,rc-1",
            "1001,rc-1\n1001,rc-2",
            "\trc-1",
            "1001,rc,1",
            "#DIV/0!,rc-1",
            "#N/A,rc-1",
            "138****1001,rc-1",
        ] {
            assert!(parse_member_numbers(text, true).is_err(), "{text:?}");
        }
    }
}
