//! Tests rights by prefix, public downloads and CORS.

use wmall_tests::{seeded_bytes, wait_until};

use super::{MIB, WAIT_TIMEOUT, cluster_with_gateways, small_cluster};

#[test]
#[ignore = "test-all"]
fn right_covers_only_its_prefix_and_permissions() {
    let (cluster, admin) = small_cluster();
    let cid = admin
        .put("/blocks/other/secret", b"secret")
        .header("x-wmall-cid")
        .to_string();
    cluster.run(&[
        "bucket", "rights", "set", "blocks", "--user", "shop", "--prefix", "shop/", "read", "list",
        "write",
    ]);
    let shop = admin.with_new_key(&cluster, &["--user", "shop"]);

    let content = seeded_bytes(1, 6 * MIB);
    let upload = shop.begin_multipart("/blocks/shop/a");
    let etags = Vec::from_iter(content.chunks(5 * MIB).zip(1..).map(|(part, n)| {
        shop.put(&format!("{upload}&partNumber={n}"), part)
            .header("etag")
            .to_string()
    }));
    assert_eq!(
        shop.complete_multipart(&upload, &etags)
            .assert_status(200)
            .xml_values("Location"),
        [format!("http://{}/blocks/shop/a", shop.address)]
    );
    assert!(
        shop.call("GET /blocks/shop/a?partNumber=2")
            .assert_status(206)
            .body
            == content[5 * MIB..]
    );
    assert_eq!(
        shop.call("GET /blocks?prefix=shop%2F").xml_values("Key"),
        ["shop/a"]
    );

    for request in [
        "GET /blocks/other/secret",
        "GET /blocks/other/secret?tagging",
        &format!("GET /_cid/{cid}"),
        "GET /blocks?prefix=shop",
        "GET /blocks?prefix=shop%2F&versions",
        "GET /blocks?uploads",
        "GET /blocks/shop/a?versionId=null",
        "GET /blocks?policy",
        "DELETE /blocks?policy",
        "PUT /blocks/shop",
        "DELETE /blocks/shop/a",
    ] {
        shop.call(request).assert_error(403, "AccessDenied");
    }
    shop.send(
        "PUT /blocks/shop/b",
        &[("x-amz-copy-source", "blocks/other/secret")],
        b"",
    )
    .assert_error(403, "AccessDenied");

    let reader = admin.with_new_key(&cluster, &["--user", "shop", "--scope", "blocks:read"]);
    reader.call("HEAD /blocks/shop/a").assert_status(200);
    reader
        .call("PUT /blocks/shop/b")
        .assert_error(403, "AccessDenied");

    let policy = admin.call("GET /blocks?policy").assert_status(200).body;
    admin.call("DELETE /blocks?policy").assert_status(204);
    shop.call("HEAD /blocks/shop/a").assert_status(403);
    admin
        .send("PUT /blocks?policy", &[], &policy)
        .assert_status(204);
    shop.call("HEAD /blocks/shop/a").assert_status(200);

    cluster.run(&["node", "revoke", "shop"]);
    shop.call("HEAD /blocks/shop/a").assert_status(403);
    admin
        .call("GET /blocks?policy")
        .assert_error(404, "NoSuchBucketPolicy");
}

#[test]
#[ignore = "test-all"]
fn public_prefix_allows_degraded_reads_not_listing() {
    let (cluster, admin) = cluster_with_gateways(&["--metadata", "1", "--data", "4"]);
    cluster.run(&[
        "pool",
        "create",
        "standard-ia",
        "--scheme",
        "rs:2+2",
        "--pgs",
        "8",
    ]);

    let names = Vec::from_iter((0..12).map(|n| format!("/blocks/public/{n}")));
    names
        .iter()
        .for_each(|name| drop(admin.put(name, name.as_bytes())));
    admin.put("/blocks/private", b"");

    let rule = "<LifecycleConfiguration><Rule><Filter><Prefix>public/</Prefix></Filter><Status>Enabled</Status>\
                <Transition><Days>0</Days><StorageClass>STANDARD_IA</StorageClass></Transition></Rule></LifecycleConfiguration>";
    admin
        .send(
            "PUT /blocks?lifecycle",
            &[],
            rule.replace("STANDARD_IA", "GLACIER").as_bytes(),
        )
        .assert_error(400, "InvalidStorageClass");
    admin
        .send("PUT /blocks?lifecycle", &[], rule.as_bytes())
        .assert_status(200);
    wait_until("the objects have moved", WAIT_TIMEOUT, || {
        admin.call("GET /blocks").xml_values("StorageClass")[1..] == ["STANDARD_IA"; 12]
    });

    cluster.run(&[
        "bucket", "rights", "set", "blocks", "--anyone", "--prefix", "public/", "read",
    ]);
    assert!(cluster.run(&["bucket", "ls"]).contains("partly"));
    let cors = "<CORSConfiguration><CORSRule><AllowedOrigin>https://*.example</AllowedOrigin>\
                <AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>";
    admin
        .send("PUT /blocks?cors", &[], cors.as_bytes())
        .assert_status(200);

    cluster.control_node("kill", "data-1", &[]);
    let anyone = admin.anonymous();
    names.iter().for_each(|name| {
        assert_eq!(
            &anyone
                .call(&format!("GET {name}"))
                .assert_status(200)
                .text(),
            name
        )
    });

    for request in [
        "GET /blocks/private",
        "GET /blocks/public/",
        "GET /blocks?prefix=public%2F",
        "GET /blocks/public/0?tagging",
        "PUT /blocks/public/0",
    ] {
        anyone.call(request).assert_error(403, "AccessDenied");
    }

    for (origin, method, status) in [
        ("https://a.example", "GET", 200),
        ("https://a.example", "PUT", 403),
        ("https://a.example.test", "GET", 403),
    ] {
        let reply = anyone.send(
            "OPTIONS /blocks/x",
            &[
                ("origin", origin),
                ("access-control-request-method", method),
            ],
            b"",
        );
        assert_eq!(
            reply
                .assert_status(status)
                .header("access-control-allow-origin")
                == origin,
            status == 200
        );
    }
}
