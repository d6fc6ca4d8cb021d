//! Generates the test vectors that the Rust, Python and TypeScript SDKs share: a sample of every
//! kind of action and event, a key, and a signed transaction.

use serde_json::{Value, json};
use wmall_chain_api::{Bytes, Hex, KeyFile, MemberSecret};
use wmall_chain_runtime::{decode_act, decode_event, payments};
use wmall_ledger::{AssetId, Body, Event, Transaction, Unsigned, encode};

use crate::sources::{Layout, Schema, UNIT_TYPE_LAYOUT};

/// Appends an encoded sample value of `layout` to `out`. Field values depend on their offset, so
/// that mixed-up fields show in tests. `variant` selects the variant of each enum, and whether
/// options are set.
fn encode_sample(schema: &Schema, layout: &Layout, variant: usize, out: &mut Vec<u8>) {
    let fill = |out: &mut Vec<u8>, length: usize| {
        out.extend(
            (out.len()..)
                .take(length)
                .map(|at| 201u8.wrapping_add(at as u8)),
        )
    };
    match schema.resolve(layout) {
        Layout::Primitive("unit") => {}
        Layout::Primitive("bool") => out.push(1),
        Layout::Primitive("string" | "bytes") => {
            out.extend(encode(&format!("thé 茶 {}", out.len())))
        }
        Layout::Primitive("account" | "id") => fill(out, 32),
        // JSON numbers must stay exact in JavaScript.
        Layout::Primitive("u64") => out.extend((1 << 52 | out.len() as u64).to_le_bytes()),
        Layout::Primitive(number) => fill(out, number[1..].parse::<usize>().unwrap() / 8),
        Layout::Fixed(length) => fill(out, *length),
        Layout::Array(item, length) => {
            (0..*length).for_each(|_| encode_sample(schema, item, variant, out))
        }
        Layout::List(item) => {
            out.extend(4u64.to_le_bytes());
            (0..4).for_each(|variant| encode_sample(schema, item, variant, out));
        }
        Layout::Option(_) if variant % 3 == 2 => out.push(0),
        Layout::Option(item) => {
            out.push(1);
            encode_sample(schema, item, variant, out);
        }
        Layout::Tuple(items) => items
            .iter()
            .for_each(|item| encode_sample(schema, item, variant, out)),
        Layout::Struct(fields) => fields
            .iter()
            .for_each(|(_, field)| encode_sample(schema, field, variant, out)),
        Layout::Enum(variants) => {
            out.extend(((variant % variants.len()) as u32).to_le_bytes());
            encode_sample(schema, &variants[variant % variants.len()].1, variant, out);
        }
        Layout::Named(_) => unreachable!(),
    }
}

/// Returns encoded samples of a layout: one per variant for an enum, none for the unit type, and
/// otherwise one.
fn encoded_samples(schema: &Schema, layout: &Layout) -> Vec<Vec<u8>> {
    let count = match schema.resolve(layout) {
        &UNIT_TYPE_LAYOUT => 0,
        Layout::Enum(variants) => variants.len(),
        _ => 1,
    };
    let one = |variant| {
        let mut out = Vec::new();
        encode_sample(schema, layout, variant, &mut out);
        out
    };

    (0..count).map(one).collect()
}

/// Returns the SDKs' shared test vectors as JSON lines. Each sample is encoded from `schema` and
/// then decoded by the real Rust codec, which checks that the schema is right.
pub fn generate_test_vectors(schema: &Schema) -> String {
    let key = KeyFile::of_seed([1; 32]);
    let sponsor = KeyFile::of_seed([2; 32]);
    let note = payments::Note {
        memo: "thé 茶".into(),
        reference: "order-1".into(),
    };
    let transfer = payments::Act::Transfer {
        asset: AssetId(3),
        to: sponsor.account(),
        units: u64::MAX,
        note,
    };
    let unsigned = Unsigned {
        version: 1,
        chain: [9; 32],
        sender: key.account(),
        lane: 4,
        nonce: 5,
        valid_until_ms: 1_800_000_000_000,
        max_fee: 6,
        fee_payer: Some(sponsor.account()),
        signatures: 2,
        body: transfer.body(),
    };

    let mut transaction = Transaction {
        unsigned,
        signatures: Vec::new(),
    };
    [&key, &sponsor]
        .iter()
        .for_each(|key| key.add_to(&mut transaction));

    let secret = MemberSecret::of(&key);
    let members = [
        " 7\u{3000}",
        "7.0",
        "7,00",
        "7.000",
        "'007",
        "=\" 7.0\"",
        "''7",
        "a.0",
        "７.0",
        "\u{85}7",
        "\u{feff}7",
        "7\u{1c}",
    ]
    .map(|number| (number, secret.member(number)));
    let mut lines = vec![json!({
        "address": key.account().address(),
        "fingerprint": Hex(secret.fingerprint()),
        "member": secret.member("17850"),
        "members": members,
        "transaction": Bytes(encode(&transaction)),
    })];

    for module in &schema.modules {
        let line = |kind: &str, bytes: Vec<u8>, decoded: Option<(&str, Value)>| {
            let (name, mut value) = decoded
                .unwrap_or_else(|| panic!("the layout of a {} {kind} is wrong", module.name));
            // The JSON form of a `rejoin` action omits its `nonce`. Add it back, because the SDKs
            // must encode it.
            if let Some(rejoin) = value.get_mut("rejoin") {
                rejoin["nonce"] = json!(u64::from_le_bytes(*bytes.last_chunk().unwrap()));
            }
            json!({ "kind": kind, "module": name, "bytes": Bytes(bytes), "json": value })
        };

        for payload in encoded_samples(schema, &module.action) {
            lines.push(line(
                "action",
                payload.clone(),
                decode_act(&Body {
                    module: module.number,
                    payload,
                }),
            ));
        }

        for data in encoded_samples(schema, &module.event) {
            let event = Event {
                module: module.number,
                topic: String::new(),
                data: data.clone(),
            };
            lines.push(line("event", data, decode_event(&event)));
        }
    }

    lines.iter().map(|line| format!("{line}\n")).collect()
}
