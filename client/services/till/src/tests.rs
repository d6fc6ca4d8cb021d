mod providers;
mod sources;

use wmall_chain_runtime::points::MemberId;
use wmall_ledger::AccountId;

use crate::queue::{PushOutcome, Queue, QueuedSale};
use crate::*;

const VALID_EXPORT_CSV: &str =
    "reference,member,amount\nR1,1001,1234.50\nR2,,3.00\nR3,1001,-5.99\nR4,Zoë,0.99\n";
const VALID_EXPORT_TOTALS: Totals = Totals {
    rows: 4,
    without_member: 1,
    duplicates: 0,
    without_points: 1,
    awards: 1,
    reversals: 1,
    members: 2,
    points_awarded: 1234,
    points_reversed: 5,
};

fn read_export_totals(bytes: &[u8], mark: Option<DecimalMark>) -> Result<Totals, String> {
    let export = Export::read(bytes, &Columns::default(), mark, "1.00".parse().unwrap());
    export
        .map(|export| export.totals)
        .map_err(|error| error.to_string())
}

#[test]
fn ordinary_variations_give_the_same_totals() {
    let utf16 = |text: String, bytes: fn(u16) -> [u8; 2]| {
        Vec::from_iter(text.encode_utf16().flat_map(bytes))
    };
    let german = "sep=;\r\nUmsätze, März\r\n\r\n Amount ;MEMBER;Reference;Note;\r\n1.234,50 €;1001,0;R1;\"a;\r\nb\";\r\n;;;;\r\n\
                  3;NULL;R2\r\n# page 2\r\nAmount;Member;Reference\r\n5,99-;'1001;R3\r\n0,99;Zoë;R4";
    let variations = [
        VALID_EXPORT_CSV.into(),
        format!("\u{feff}{VALID_EXPORT_CSV}").into_bytes(),
        VALID_EXPORT_CSV.replace('\n', "\r").into_bytes(),
        VALID_EXPORT_CSV
            .replace("1234.50", "1.2345E+03")
            .replace("0.99", "9.9e-1")
            .into_bytes(),
        VALID_EXPORT_CSV.replace(',', " | ").into_bytes(),
        VALID_EXPORT_CSV
            .replace("1234.50", "\"$1,234.50\"")
            .replace("-5.99", "($5.99)")
            .into_bytes(),
        VALID_EXPORT_CSV
            .replace("1234.50", "1\u{a0}234.50 CHF")
            .replace('-', "\u{2212}")
            .replace(",1001,", ",=\"1001\",")
            .into_bytes(),
        utf16(
            format!("\u{feff}{}", VALID_EXPORT_CSV.replace(',', "\t")),
            u16::to_le_bytes,
        ),
        utf16(format!("\u{feff}{german}"), u16::to_be_bytes),
        utf16(VALID_EXPORT_CSV.into(), u16::to_le_bytes),
        encoding_rs::WINDOWS_1252.encode(german).0.into_owned(),
    ];

    for bytes in variations {
        assert_eq!(
            read_export_totals(&bytes, None),
            Ok(VALID_EXPORT_TOTALS),
            "{}",
            String::from_utf8_lossy(&bytes)
        );
    }

    assert_eq!(
        read_export_totals(
            format!("{VALID_EXPORT_CSV}R1,1001,1234.5\n").as_bytes(),
            None
        ),
        Ok(Totals {
            rows: 5,
            duplicates: 1,
            ..VALID_EXPORT_TOTALS
        })
    );

    assert_eq!(
        read_export_totals(
            format!("{}\nTotal,3004,1232.50", VALID_EXPORT_CSV.trim_end()).as_bytes(),
            None
        ),
        Ok(Totals {
            rows: 5,
            without_member: 2,
            ..VALID_EXPORT_TOTALS
        })
    );
}

#[test]
fn bad_row_is_reported_with_its_line() {
    let endless = format!("R5,1,\"{}", "x\n".repeat(1 << 20));
    let cases = [
        ("R5,1,12,50", "has 4 fields"),
        ("R5;1;12", "has 1 fields"),
        ("R5,1,", "not a number"),
        ("R5,1,1e99", "not a number"),
        ("R5,1,--5", "not a number"),
        ("R5,1,25.-", "not a number"),
        ("R5,1,5,", "has 4 fields"),
        ("R5,\"1\nR6,1,5\n\",5", "contain the next rows"),
        ("R5,1,\"12,50\"", "another decimal mark"),
        ("R5,1,4006381333931", "more than 1000000000 points"),
        (",1,5", "reference is empty"),
        ("R5,1.23E+15,5", "rounded"),
        ("R1,1001,5", "line 2 has the same reference"),
        ("R5,,\"5\nR6,1,5", "quote is not closed"),
        (&endless, "quote is not closed"),
    ];

    for (row, cause) in cases {
        for end in ["\n", "\r\n", "\r"] {
            let error = read_export_totals(
                format!("{VALID_EXPORT_CSV}\n{row}\n")
                    .replace('\n', end)
                    .as_bytes(),
                None,
            )
            .unwrap_err();
            assert!(
                error.starts_with("line 7: ") && error.contains(cause),
                "{cause}: {error}"
            );
        }
    }

    for (text, cause) in [
        ("", "empty"),
        (
            "invoice,member,amount\n1,2,3",
            r#"["reference"]; the closest row has "invoice""#,
        ),
        ("reference,member,amount,Amount\n", "two columns"),
        (
            "reference,member,amount\n1,1,€5\n2,1,£5",
            "line 3: the amount \"£5\" is not in €",
        ),
    ] {
        assert!(
            read_export_totals(text.as_bytes(), None)
                .unwrap_err()
                .contains(cause),
            "{text}"
        );
    }
}

#[test]
fn ambiguous_decimal_mark_needs_evidence() {
    let awarded = |rows: &str, mark| {
        read_export_totals(format!("reference;member;amount\n{rows}").as_bytes(), mark)
            .map(|totals| totals.points_awarded)
    };

    assert!(
        awarded("1;1;7\n2;1;1.234", None)
            .unwrap_err()
            .starts_with("line 3: the amount \"1.234\" is ambiguous")
    );

    assert_eq!(
        [DecimalMark::Point, DecimalMark::Comma].map(|mark| awarded("1;1;1.234", Some(mark))),
        [Ok(1), Ok(1234)]
    );
    assert_eq!(
        ["0.5", "0,5"].map(|evidence| awarded(&format!("1;1;1.234\n2;1;{evidence}"), None)),
        [Ok(1), Ok(1234)]
    );

    assert!(
        read_export_totals(b"reference,member,amount\n1,1,25.000", None)
            .unwrap_err()
            .contains("ambiguous")
    );
    assert!(
        read_export_totals(b"reference,member,amount\n1,1,\"1,234\"", None)
            .unwrap_err()
            .contains("ambiguous")
    );
}

#[test]
fn queue_survives_restart_and_rejects_damaged_files() {
    let directory = tempfile::tempdir().unwrap();
    let merchant = AccountId([1; 32]);
    let open = |merchant| Queue::<QueuedSale>::open(directory.path(), &merchant);
    let sale = |reference: &str, points| QueuedSale {
        reference: reference.into(),
        member: Some(wmall_chain_api::MemberIds::Canonical(MemberId([2; 16]))),
        points,
        refund: None,
    };

    let mut queue = open(merchant).unwrap();
    let pushed = [sale("../a", 1), sale("b", -2), sale("b", -2), sale("b", 3)]
        .map(|sale| queue.push(&sale).unwrap());
    assert_eq!(
        (pushed, queue.len()),
        (
            [
                PushOutcome::Stored,
                PushOutcome::Stored,
                PushOutcome::Stored,
                PushOutcome::Conflict
            ],
            2
        )
    );
    assert!(open(merchant).is_err(), "the directory is locked");

    queue.remove(0).unwrap();
    drop(queue);
    for name in ["damaged.json", "interrupted.json.new"] {
        std::fs::write(directory.path().join("pending").join(name), "{").unwrap();
    }

    assert!(
        open(AccountId([3; 32])).is_err(),
        "it belongs to another merchant"
    );

    let mut queue = open(merchant).unwrap();
    assert_eq!(
        (
            queue.peek_items(0, 9).unwrap(),
            queue.rejected_count().unwrap()
        ),
        (vec![sale("b", -2)], 1)
    );

    queue.reject(0, "used").unwrap();
    queue.push(&sale("b", 3)).unwrap();
    queue.reject(0, "used").unwrap();
    assert_eq!(queue.rejected_count().unwrap(), 3);

    // A sale that cannot be written is not acknowledged.
    std::fs::remove_dir_all(directory.path().join("pending")).unwrap();
    assert!(queue.push(&sale("c", 1)).is_err());
}
