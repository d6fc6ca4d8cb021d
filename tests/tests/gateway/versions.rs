//! Tests that S3 clients and the command line see the same versions and locks.

use super::small_cluster;

#[test]
#[ignore = "test-all"]
fn s3_and_cli_agree_on_versions_and_locks() {
    let (cluster, admin) = small_cluster();
    admin
        .send(
            "PUT /vault",
            &[("x-amz-bucket-object-lock-enabled", "true")],
            b"",
        )
        .assert_status(200);
    cluster.run(&["user", "set", "writer", "vault:write"]);
    let writer = admin.with_new_key(&cluster, &["--user", "writer"]);

    let headers = [
        ("x-amz-object-lock-mode", "GOVERNANCE"),
        (
            "x-amz-object-lock-retain-until-date",
            "2100-01-01T08:00:00+08:00",
        ),
        ("x-amz-tagging", "city=%E4%B8%8A%E6%B5%B7"),
    ];
    let id = writer
        .send("PUT /vault/a", &headers, b"first")
        .assert_status(200)
        .header("x-amz-version-id")
        .to_string();
    let first = format!("/vault/a?versionId={id}");

    writer.put("/vault/a", b"second");
    cluster.run(&["rm", "vault/a"]);
    assert_eq!(
        writer
            .call("GET /vault/a")
            .assert_status(404)
            .header("x-amz-delete-marker"),
        "true"
    );

    let listed = cluster.run_json(&["ls", "vault", "--versions"]);
    assert_eq!(listed[0]["kind"], "delete_marker");
    assert_eq!(listed[2]["version"], id);
    assert_eq!(
        listed[2]["lock"]["retention"]["until_ms"],
        4_102_444_800_000_u64
    );
    assert_eq!(
        writer
            .call(&format!("GET {first}"))
            .assert_status(200)
            .text(),
        "first"
    );

    let bypass = [("x-amz-bypass-governance-retention", "true")];
    writer
        .send(&format!("DELETE {first}"), &bypass, b"")
        .assert_error(403, "AccessDenied");
    admin
        .call(&format!("DELETE {first}"))
        .assert_error(403, "AccessDenied");
    admin
        .call("DELETE /vault")
        .assert_error(409, "BucketNotEmpty");

    admin
        .send(&format!("DELETE {first}"), &bypass, b"")
        .assert_status(204);
    admin
        .call(&format!("GET {first}"))
        .assert_error(404, "NoSuchVersion");

    cluster.run(&["undelete", "vault/a", "--former", &id]);
    assert_eq!(
        writer.call("GET /vault/a").assert_status(200).text(),
        "first"
    );
    assert_eq!(
        writer.call("GET /vault/a?tagging").xml_values("Value"),
        ["上海"]
    );
}
