//! Encodings, workbooks, statuses and source profiles.

use std::io::{Cursor, Write};

use serde_json::{Value, json};

use crate::sale::Refund::{self, Leaves};
use crate::webhook::Webhook;
use crate::*;

fn built_in_profile(name: &str) -> Profile {
    Profile::built_in(name).unwrap().parse().unwrap()
}

fn read_export_with_options(
    file: &[u8],
    change: impl FnOnce(&mut ExportOptions),
) -> Result<Export, String> {
    let mut options = ExportOptions::default();
    change(&mut options);
    let export =
        Export::inspect(file, &options, "1".parse().unwrap()).map_err(|why| why.to_string())?;
    export
        .findings
        .bad_rows
        .check()
        .map_err(|why| why.to_string())
        .map(|()| export)
}

fn net_points(file: &str, change: impl FnOnce(&mut ExportOptions)) -> Result<i64, String> {
    read_export_with_options(file.as_bytes(), change)
        .map(|Export { totals, .. }| totals.points_awarded as i64 - totals.points_reversed as i64)
}

#[test]
fn encoding_is_detected_or_reported_as_uncertain() {
    use encoding_rs::{BIG5, GBK, SHIFT_JIS, WINDOWS_1251};
    let read = |file: &[u8], name: &str| {
        read_export_with_options(file, |options| options.file.encoding = name.parse().ok())
            .map(|export| export.findings.preview)
    };

    for (encoding, member, note) in [
        (
            GBK,
            "金卡",
            "明前特级杭州西湖龙井绿茶，高山春季手工炒制罐装礼盒",
        ),
        (
            BIG5,
            "金卡",
            "台灣高山烏龍茶禮盒，春季手工採收，適合送給長輩",
        ),
        (
            SHIFT_JIS,
            "会員",
            "静岡県産の緑茶とほうじ茶のギフトセット、送料無料です",
        ),
        (
            WINDOWS_1251,
            "Иван",
            "Зелёный чай высшего сорта в подарочной упаковке, большая пачка",
        ),
    ] {
        let short = format!("reference,member,amount,note\n1,{member},20\n");
        let long = format!("{short}2,7,5,{note}\n");
        assert_eq!(
            read(&encoding.encode(&long).0, ""),
            read(long.as_bytes(), "")
        );

        let encoded = encoding.encode(&short).0;
        assert!(
            read(&encoded, "")
                .unwrap_err()
                .contains("encoding is uncertain")
        );
        assert_eq!(read(&encoded, encoding.name()), read(short.as_bytes(), ""));
        assert!(
            read(&encoded, "utf-8")
                .unwrap_err()
                .contains("not valid UTF-8")
        );

        assert!(
            read(
                &[&encoding.encode(&long).0, "3,银卡,5\n".as_bytes()].concat(),
                ""
            )
            .unwrap_err()
            .contains("some lines are UTF-8")
        );
    }

    assert!(
        read(&GBK.encode("reference,member,amount\n1,谢伟,5").0, "")
            .unwrap_err()
            .contains("\"谢伟\" in GBK")
    );

    let named = read_export_with_options(
        &GBK.encode("单号,会员,amount\n1,金卡,5元").0,
        |options| options.columns = "reference=单号,member=会员".parse().unwrap(),
    );
    assert!(named.unwrap().findings.preview[0].contains("金卡"));
}

#[test]
fn legacy_encoding_is_decoded_exactly_or_rejected() {
    use encoding_rs::{BIG5, GBK, UTF_8, WINDOWS_1252};
    for (encoding, address) in [
        (GBK, "浙江省杭州市西湖区文三路138号\r\n东方大厦5楼 前台收"),
        (GBK, "广东省深圳市南山区科技园南路12号 3栋2单元501室"),
        (BIG5, "台北市大安區忠孝東路四段100號5樓，請交給管理員"),
        (WINDOWS_1252, "Königstraße 5\r\n80331 München"),
        (UTF_8, "杭州"),
    ] {
        let decode = |text| crate::decode_text(&encoding.encode(text).0);
        assert_eq!(decode(address).unwrap(), address);
        for (end, _) in address.char_indices() {
            let start = &address[..end];
            assert_eq!(decode(start).as_deref().unwrap_or(start), start);
        }
    }

    assert!(
        crate::decode_text(&GBK.encode("杭州").0)
            .unwrap_err()
            .to_string()
            .contains("uncertain")
    );
    assert!(
        crate::decode_text(b"\x89PNG\r\n\x1a\n\0\0")
            .unwrap_err()
            .to_string()
            .contains("not a text")
    );
}

#[test]
fn workbook_gives_the_same_sales_as_csv() {
    let workbook_with = |member: &str, merged: &str| {
        let text = |at, text| format!(r#"<c r="{at}" t="inlineStr"><is><t>{text}</t></is></c>"#);
        let header = [
            text("B1", "reference"),
            text("C1", "member"),
            text("D1", "amount"),
        ]
        .concat();
        let row = |at, reference, amount| {
            format!(
                r#"<row r="{at}">{reference}<c r="C{at}" s="1">{member}</c><c r="D{at}"><v>{amount}</v></c></row>"#
            )
        };
        let rows = [
            row(2, text("B2", "销1"), "2.9999999999999996"),
            row(4, text("B4", "b"), "1.234"),
        ]
        .concat();

        let kind = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        let link = |to, target| {
            format!(
                r#"<Relationships><Relationship Id="s" Type="{kind}/{to}" Target="{target}"/></Relationships>"#
            )
        };

        let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
        for (name, content) in [
            ("xl/styles.xml", r#"<styleSheet><numFmts><numFmt numFmtId="164" formatCode="0000"/></numFmts><cellXfs><xf numFmtId="0"/><xf numFmtId="164" applyNumberFormat="1"/></cellXfs></styleSheet>"#.into()),
("_rels/.rels", link("officeDocument", "xl/workbook.xml")),
            ("xl/_rels/workbook.xml.rels", link("worksheet", "worksheets/sheet1.xml")),
            (
                "xl/workbook.xml",
                format!(
                    r#"<workbook xmlns:r="{kind}"><sheets><sheet name="Sales" sheetId="1" r:id="s"/></sheets></workbook>"#
                ),
            ),
            (
                "xl/worksheets/sheet1.xml",
                format!(r#"<worksheet><sheetData><row r="1">{header}</row>{rows}</sheetData><mergeCells><mergeCell ref="{merged}"/></mergeCells></worksheet>"#),
            ),
        ] {
            zip.start_file(name, zip::write::SimpleFileOptions::default()).unwrap();
            zip.write_all(content.as_bytes()).unwrap();
        }

        zip.finish().unwrap().into_inner()
    };
    let read =
        |file: &[u8]| read_export_with_options(file, |_| ()).map(|export| export.findings.preview);
    let workbook = |member| workbook_with(&format!("<v>{member}</v>"), "E2:E4");

    assert!(read(&workbook("42")).unwrap()[0].contains("\"0042\""));
    assert!(
        read(&workbook_with("<v>1</v>", "C2:C3"))
            .unwrap_err()
            .contains("merged")
    );
    assert!(
        read(&workbook_with("<f>A1</f><v/>", "E2:E4"))
            .unwrap_err()
            .contains("formula")
    );

    let csv = "reference,member,amount\n销1,13800138000,3.00\n\nb,13800138000,1.234";
    assert_eq!(
        read(&workbook("1.3800138E10")).unwrap(),
        read(csv.as_bytes()).unwrap()
    );

    assert!(
        read(&workbook("6222021234567890000"))
            .unwrap_err()
            .contains("rounded")
    );
    assert!(
        read(&workbook("1")[..200])
            .unwrap_err()
            .contains("not a readable xlsx")
    );
}

#[test]
fn rows_give_expected_points_or_errors() {
    let items = "1,7,4,,Latte\n1,7,4,,Mocha\n1,7,4,,Cake";
    for (rows, lines, expected) in [
        (items, "", Err("differs in another column")),
        (items, "sum", Ok(12)),
        (items, "once", Ok(4)),
        (
            "1,,0.60\n1,7,0.60\n1,7,9,void\n1,7,5,refunded\n2,,8",
            "sum",
            Ok(1),
        ),
        ("1,7,4\n1,8,4", "sum", Err("another member")),
        ("1,7,5,Refund,a\n1,,-5,Refund,b\n1,7,20,Sale", "", Ok(10)),
        (
            "1,7,30,paid\n2,7,500,Refunded\n3,8,70,已作废\n4,8,9,pending\n2,7,500,refund",
            "",
            Ok(30),
        ),
        (
            "1,7,30,refunded\n2,7,-10",
            "",
            Err("may repeat the one that line 2"),
        ),
        ("1,7,30,void\n2,7,30,refund", "", Err("may repeat")),
        ("1,7,30,void\n2,7,-10\n3,8,10,refunded", "", Ok(-10)),
        ("1,7,30,partially_refunded", "", Err("partly refunded")),
        (
            "1,7,10\n2,0,20\n3,#N/A,30\n4,散客,1\n合 计：,2,60\n,3,60,,Total",
            "",
            Ok(10),
        ),
        ("1,#REF!,10", "", Err("spreadsheet's error")),
        ("1,7,HK$25.50\n2,7,-HK$5", "", Ok(20)),
        ("1,7,\"R$ 1.234,50\"", "", Ok(1234)),
        ("1,7,25 kr\n2,7,kr. 10\n3,7,\"1,50 kr.\"", "", Ok(36)),
        ("1,7,25元\n2,7,￥5", "", Ok(30)),
        ("1,138****1234,5", "", Err("masked")),
        ("1,7,１２．５\n2,--,9", "", Ok(12)),
        ("1,7,5k", "", Err("not a number")),
    ] {
        let found = net_points(
            &format!("reference,member,amount,status,item\n{rows}"),
            |options| options.lines = lines.parse().ok(),
        );
        match expected {
            Ok(points) => assert_eq!(found, Ok(points), "{rows}"),
            Err(cause) => assert!(
                found.as_ref().is_err_and(|why| why.contains(cause)),
                "{rows}: {found:?}"
            ),
        }
    }

    assert_eq!(
        net_points(
            "reference,member,amount,状态,原单号\n1,7,80,,\n2,7,50,退款成功,1",
            |_| ()
        ),
        Ok(30)
    );

    let file = b"reference,member,amount\n1,7,5\n1,7,6\n2,7,x\n3,7,5,5\n4,7,5\n,7,5";
    let export =
        Export::inspect(&file[..], &ExportOptions::default(), "1".parse().unwrap()).unwrap();
    assert_eq!(
        Vec::from_iter(export.findings.bad_rows.rows.iter().map(|row| row.line)),
        [3, 4, 5, 7]
    );
}

#[test]
fn columns_with_the_names_of_their_fields_are_read() {
    for (file, columns, expected) in [
        ("amount,refunded\n1,7,30,10\n2,7,5,no", "", 25),
        ("amount,status,refunded\n1,7,30,partly_refunded,10", "", 20),
        ("amount,sale\n1,7,30\n2,,-20,1", "", 10),
        ("sale\n1,7,30", "amount=sale", 30),
    ] {
        let found = net_points(&format!("reference,member,{file}"), |options| {
            options.columns = columns.parse().unwrap_or_default();
        });
        assert_eq!(found, Ok(expected), "{file}");
    }
}

#[test]
fn advice_for_repeated_refunds_keeps_the_first_refund_as_it_was() {
    let read = |rows: &str| {
        let file = format!("reference,member,amount,type,time\n1,7,50,sale\n{rows}");
        read_export_with_options(file.as_bytes(), |_| ()).unwrap()
    };

    let mut repeated = read("1,7,10,refund\n1,7,10,refund");
    let warnings = repeated.findings.warnings.concat();
    assert!(warnings.contains("tells them apart") && !warnings.contains("--lines"));

    let before = repeated.batches_as_json().unwrap();
    let mut apart = read("1,7,10,refund,9:00\n1,7,10,refund,9:05");
    let after = apart.batches_as_json().unwrap();
    assert_eq!(apart.totals.points_reversed, 20);
    assert_eq!(before[1][0], after[1][0]);
    assert_eq!(after[1][0]["points"], -10);
}

#[test]
fn built_in_profiles_read_their_exports() {
    for (name, file) in [
        (
            "woocommerce",
            "id,status,customer_id,total\n1,processing,7,20.00\n2,completed,0,5.00\n3,on-hold,7,9.00",
        ),
        (
            "shopify",
            "Name,Email,Financial Status,Total,Lineitem name,Refunded Amount\n#1,a@example.com,partially_refunded,30.00,Mug,10.00\n#1,a@example.com,,,Pot,",
        ),
        (
            "square",
            "Payment ID,Customer ID,Total Collected,Event Type,Transaction Status\nP,C,-$5.00,Refund,Complete\nP,C,$25.00,Payment,Complete",
        ),
    ] {
        assert_eq!(
            net_points(file, |options| options.profile = built_in_profile(name)),
            Ok(20),
            "{name}"
        );
    }

    for (file, cause) in [
        (
            "id,status,customer_id,total\n1,shipped,7,5",
            "do not list \"shipped\"",
        ),
        ("id,customer_id,total\n1,7,5", "no column \"status\""),
    ] {
        assert!(
            net_points(file, |options| options.profile =
                built_in_profile("woocommerce"))
            .unwrap_err()
            .contains(cause)
        );
    }
}

#[test]
fn built_in_profiles_read_their_webhooks() {
    let webhook = |name| {
        Webhook::new(
            built_in_profile(name),
            b"asdf1234",
            Some("https://example.com/webhook".into()),
            "1".parse().unwrap(),
        )
        .unwrap()
    };

    // The example in Square's documentation.
    let mut headers = axum::http::HeaderMap::new();
    headers.insert(
        "x-square-hmacsha256-signature",
        "2kRE5qRU2tR+tBGlDwMEw2avJ7QM4ikPYD/PJ3bd9Og="
            .parse()
            .unwrap(),
    );
    assert_eq!(
        [r#"{"hello":"world"}"#, "{}"].map(|body| webhook("square")
            .authenticate(&headers, body.as_bytes())
            .is_ok()),
        [true, false]
    );

    let woo = |status, customer, refunds: Value| {
        (
            "woocommerce",
            json!({ "id": 1, "status": status, "customer_id": customer, "total": "30.00", "refunds": refunds }),
        )
    };
    let shopify = |status, refunded, test| {
        let refunds = json!([{ "transactions": [{ "kind": "refund", "status": "success", "amount": refunded }] }]);
        (
            "shopify",
            json!({ "name": "#1", "email": "a@example.com", "financial_status": status, "total_price": "30.00", "refunds": refunds, "test": test }),
        )
    };
    let square = |currency, refunded: Value| {
        let payment = json!({ "id": "P", "customer_id": "C", "status": "COMPLETED", "total_money": { "amount": 3000, "currency": currency }, "refunded_money": refunded });
        (
            "square",
            json!({ "data": { "type": "payment", "object": { "payment": payment } } }),
        )
    };

    for ((name, body), expected) in [
        (woo("processing", 7, json!([])), Some((30, None))),
        (
            woo(
                "completed",
                7,
                json!([{ "total": "-4.50" }, { "total": "-5.50" }]),
            ),
            Some((30, Some(Leaves(20)))),
        ),
        (woo("cancelled", 7, json!([])), Some((0, Some(Leaves(0))))),
        (woo("pending", 7, json!([])), None),
        (woo("completed", 0, json!([])), None),
        (
            shopify("partially_refunded", "10.00", false),
            Some((30, Some(Leaves(20)))),
        ),
        (
            shopify("refunded", "30.00", false),
            Some((30, Some(Leaves(0)))),
        ),
        (shopify("paid", "30.00", true), None),
        (
            square("USD", json!({ "amount": 1000 })),
            Some((30, Some(Leaves(20)))),
        ),
        (square("JPY", Value::Null), Some((3000, None))),
        (("square", json!({ "data": { "type": "refund" } })), None),
        (
            (
                "default",
                json!({ "reference": "r", "member": null, "amount": -5, "refund_of": "s" }),
            ),
            Some((
                -5,
                Some(Refund::Of {
                    sale: Some("s".into()),
                    ordinal: 1,
                }),
            )),
        ),
    ] {
        assert_eq!(
            webhook(name)
                .parse(body.to_string().as_bytes())
                .unwrap()
                .map(|sale| (sale.points, sale.refund)),
            expected,
            "{body}"
        );
    }
}
