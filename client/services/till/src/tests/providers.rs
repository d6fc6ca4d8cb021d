//! The bills of WeChat Pay and Alipay, and the agreement of files with webhooks. All data is made up.

use serde_json::{Value, json};

use crate::sale::Refund;
use crate::webhook::Webhook;
use crate::*;

fn profile(name: &str) -> Profile {
    Profile::built_in(name).unwrap().parse().unwrap()
}

fn read(name: &str, file: &[u8]) -> Export {
    let options = ExportOptions {
        profile: profile(name),
        ..ExportOptions::default()
    };
    let export = Export::inspect(file, &options, "1".parse().unwrap()).unwrap();
    export.findings.bad_rows.check().unwrap();
    export
}

/// Returns the awarded and the reversed points, which must not depend on the encoding or on a repeated day.
fn points(name: &str, lines: &[&str]) -> (u64, u64) {
    let text = lines.join("\r\n") + "\r\n";
    let totals = |file: &[u8]| {
        let totals = read(name, file).totals;
        (totals.points_awarded, totals.points_reversed)
    };

    let expected = totals(text.as_bytes());
    assert_eq!(totals(&encoding_rs::GB18030.encode(&text).0), expected);
    assert_eq!(totals(text.repeat(2).as_bytes()), expected);
    expected
}

#[test]
fn wechat_trade_bill_counts_each_successful_refund() {
    let header = "交易时间,商户订单号,用户标识,交易类型,交易状态,应结订单金额,商户退款单号,退款金额,退款状态";
    let bill = [
        header,
        "`1,`P1,`oA,`JSAPI,`SUCCESS,`45.00,`0,`0.00,`",
        "`2,`P2,`oB,`MICROPAY,`SUCCESS,`30.00,`0,`0.00,`",
        "`3,`P1,`oA,`JSAPI,`REFUND,`0.00,`R1,`10.00,`SUCCESS",
        "`3,`P1,`oA,`JSAPI,`REFUND,`45.00,`R2,`10.00,`PROCESSING",
        "`4,`P1,`oA,`JSAPI,`REFUND,`0.00,`R3,`5.00,`FAIL",
        "`5,`P2,`oB,`MICROPAY,`REVOKED,`0.00,`P2,`30.00,`SUCCESS",
        "总交易单数,应结订单总金额,退款总金额,,,,,,",
        "`6,`75.00,`50.00",
    ];
    assert_eq!(points("wechat", &bill), (75, 50));

    let cleaned = [
        "单号,会员号,状态,实收金额,退款金额",
        "P1,oA,paid,45.00,0.00",
        "P1,oA,REFUND,0.00,45.00",
    ];
    assert_eq!(points("default", &cleaned), (45, 45));
}

#[test]
fn default_profile_reads_common_chinese_headers() {
    for header in ["小票号,会员号,金额", "订单编号,会员卡号,消费金额"] {
        assert_eq!(points("default", &[header, "P1,88,45.00"]), (45, 0));
    }

    // The amount that was paid counts, and not the one before a discount.
    let both = ["小票号,会员号,金额,实收金额", "P1,88,45.00,40.00"];
    assert_eq!(points("default", &both), (40, 0));
}

#[test]
fn sale_refunded_in_fractions_keeps_no_point() {
    let bill = [
        "支付宝交易号,业务类型,对方账户,商家实收（元）,退款批次号",
        "1,交易,林,10.00,",
        "1,退款,林,-4.50,a",
        "1,退款,林,-5.50,b",
    ];
    assert_eq!(points("alipay", &bill), (10, 10));
}

#[test]
fn direction_in_a_tills_own_file_skips_only_expenses() {
    let file = [
        "单号,会员号,实收金额,收支",
        "S1,1001,40,收款",
        "S2,1001,5,",
        "R1,1001,-30,支出",
        "E1,茶厂,900,支出",
    ];
    assert_eq!(points("default", &file), (45, 30));

    let unsigned = [
        "单号,会员号,实收金额,状态,原单号,收支",
        "S1,1001,40,已支付,,收入",
        "R1,1001,30,退款成功,S1,支出",
    ];
    assert_eq!(points("default", &unsigned), (40, 30));
}

#[test]
fn wechat_app_bill_counts_only_takings() {
    let bill = [
        "-----微信支付账单明细列表-----,,,,,",
        "交易类型,交易对方,收/支,金额(元),当前状态,交易单号",
        "二维码收款,小林,收入,¥20.00,已收钱,1\t",
        "二维码收款,小周,收入,¥30.00,已退款(￥12.00),2\t",
        "二维码收款-退款,小周,支出,¥12.00,已退款￥12.00,3\t",
        "二维码收款,*明,收入,¥7.00,已收钱,4\t",
        "商户消费,茶厂,支出,¥900.00,支付成功,5\t",
        "茶厂-退款,茶厂,收入,¥90.00,已全额退款,6\t",
        "微信红包,小林,收入,¥8.00,已存入零钱,7\t",
        "零钱提现,银行,/,¥100.00,提现已到账,8\t",
    ];
    assert_eq!(points("wechat", &bill), (50, 12));
}

#[test]
fn alipay_bills_count_takings_and_their_refunds() {
    let details = [
        "#支付宝业务明细查询",
        "支付宝交易号,业务类型,对方账户,商家实收（元）,退款批次号/请求号",
        "1\t,交易\t,*林(100****0001)\t,20.00,\t",
        "2\t,交易\t,*周(100****0002)\t,30.00,\t",
        "1\t,退款\t,*林(100****0001)\t,-5.00,1\t",
        "2\t,退款\t,*周(100****0002)\t,-5.00,1\t",
        "#交易合计：2笔，商家实收共50.00元,,,,",
    ];
    assert_eq!(points("alipay", &details), (50, 10));

    let statement = [
        "对方账号 ,收/支 ,金额 ,交易状态 ,交易订单号 ,",
        "lin***@example.com ,不计收支 ,4.00 ,退款成功 ,11_1\t,",
        "lin***@example.com ,收入 ,20.00 ,交易成功 ,11\t,",
        "tea***@example.com ,不计收支 ,90.00 ,退款成功 ,12_1\t,",
        "tea***@example.com ,支出 ,900.00 ,交易成功 ,12\t,",
        "lin***@example.com ,不计收支 ,60.00 ,交易关闭 ,13\t,",
        "------------",
        "已收入:1笔,20.00元",
    ];
    assert_eq!(points("alipay", &statement), (20, 4));

    let categorised = [
        "交易分类,对方账号,收/支,金额,交易状态,交易订单号",
        "转账红包,lin,收入,100.00,交易成功,1",
        "餐饮美食,lin,收入,7.00,交易成功,2",
    ];
    assert_eq!(points("alipay", &categorised), (7, 0));

    let from_website = [
        "交易号,交易对方,商品名称,金额（元）,收/支,交易状态",
        "1,林,转账,500.00,收入,交易成功",
        "2,林,绿茶,7.00,收入,交易成功",
    ];
    assert_eq!(points("alipay", &from_website), (7, 0));
}

fn assert_file_and_webhook_leave(expected: u64, name: &str, file: &str, body: &Value) {
    let totals = read(name, file.as_bytes()).totals;
    let webhook = Webhook::new(
        profile(name),
        b"secret",
        Some(String::new()),
        "1".parse().unwrap(),
    )
    .unwrap();
    let by_webhook =
        webhook
            .parse(body.to_string().as_bytes())
            .unwrap()
            .map_or(0, |sale| match sale.refund {
                Some(Refund::Leaves(kept)) => kept,
                _ => sale.points.unsigned_abs(),
            });

    assert_eq!(
        [totals.points_awarded - totals.points_reversed, by_webhook],
        [expected; 2],
        "{file}"
    );
}

#[test]
fn shopify_refund_in_another_currency_is_converted() {
    let body = json!({
        "name": "#1", "email": "a@example.com", "financial_status": "partially_refunded",
        "total_price": "600.00", "total_price_set": { "presentment_money": { "amount": "90000" } },
        "refunds": [{ "transactions": [{ "kind": "refund", "status": "success", "amount": "30000" }] }],
    });
    let file = "Name,Email,Financial Status,Total,Refunded Amount\n#1,a@example.com,partially_refunded,600.00,200.00";
    assert_file_and_webhook_leave(400, "shopify", file, &body);
}

#[test]
fn cancelled_order_in_a_file_uses_up_its_reference() {
    let file = [
        "Name,Email,Financial Status,Total,Refunded Amount,Cancelled at",
        "#1,a@example.com,paid,90.00,0.00,2026-01-02",
    ];
    assert_eq!(points("shopify", &file), (90, 90));
}

#[test]
fn files_and_webhooks_leave_the_same_points() {
    let show = |cents: u64| format!("{}.{:02}", cents / 100, cents % 100);
    for (cents, first, second) in [
        (60_000, 20_000, 0),
        (1050, 60, 0),
        (1000, 190, 290),
        (1050, 525, 525),
    ] {
        let left = (cents - first - second) / 100;
        let [total, one, other, both] = [cents, first, second, first + second].map(show);

        for (cancelled, expected) in [(None, left), (Some("2026-01-02"), 0)] {
            let payment =
                |status, amount| json!({ "kind": "refund", "status": status, "amount": amount });
            let payments = [
                payment("success", &one),
                payment("failure", &one),
                payment("success", &other),
            ];
            let body = json!({
                "name": "#1", "email": "a@example.com", "financial_status": "partially_refunded",
                "total_price": total, "current_total_price": "1.00", "cancelled_at": cancelled,
                "refunds": [{ "transactions": payments }],
            });
            let header = "Name,Email,Financial Status,Total,Refunded Amount,Cancelled at";
            let file = format!(
                "{header}\n#1,a@example.com,partially_refunded,{total},{both},{}",
                cancelled.unwrap_or_default()
            );
            assert_file_and_webhook_leave(expected, "shopify", &file, &body);
        }

        let refunds = json!([{ "total": format!("-{one}") }, { "total": format!("-{other}") }]);
        let body = json!({ "id": 1, "status": "completed", "customer_id": 7, "total": total, "refunds": refunds });
        let cell = refunds.to_string().replace('"', "\"\"");
        let file = format!("id,status,customer_id,total,refunds\n1,completed,7,{total},\"{cell}\"");
        assert_file_and_webhook_leave(left, "woocommerce", &file, &body);

        let payment = json!({
            "id": "P", "customer_id": "C", "status": "COMPLETED",
            "total_money": { "amount": cents, "currency": "USD" }, "refunded_money": { "amount": first + second },
        });
        let body = json!({ "data": { "type": "payment", "object": { "payment": payment } } });
        let header = "Time,Payment ID,Customer ID,Total Collected,Event Type,Transaction Status";
        let refunds = format!("2,P,C,-{one},Refund,Complete\n3,P,C,-{other},Refund,Complete");
        let file = format!("{header}\n1,P,C,{total},Payment,Complete\n{refunds}");
        assert_file_and_webhook_leave(left, "square", &file, &body);
    }
}
