"""Checks that boto3's presigned URLs and forms, with both signatures, allow what was signed and nothing else."""

import boto3
import urllib3
from botocore.config import Config

http = urllib3.PoolManager(retries=False)


def check_urls(s3):
    where = {"Bucket": "blocks", "Key": "门店/a b+c"}
    url = s3.generate_presigned_url("put_object", {**where, "ContentType": "text/plain"})
    plain = {"content-type": "text/plain"}
    assert http.request("PUT", url, body=b"text", headers=plain).status == 200
    for suffix in "&tagging", "&legal-hold", "&x-amz-copy-source=blocks/other", "&x-amz-tagging=a":
        assert http.request("PUT", url + suffix, body=b"", headers=plain).status in (400, 403), suffix
    for header in {"x-amz-copy-source": "blocks/other"}, {"content-type": "text/html"}:
        assert http.request("PUT", url, body=b"", headers=plain | header).status == 403, header
    assert http.request("DELETE", url, headers=plain).status == 403
    assert http.request("GET", s3.generate_presigned_url("get_object", where)).data == b"text"
    assert http.request("GET", s3.generate_presigned_url("get_object", where, ExpiresIn=8 * 86400)).status in (400, 403)


def check_signed_digest(s3):
    params = {"Bucket": "blocks", "Key": "a", "ContentMD5": "AAAAAAAAAAAAAAAAAAAAAA==", "Tagging": {"TagSet": []}}
    url = s3.generate_presigned_url("put_object_tagging", params)
    assert b"BadDigest" in http.request("PUT", url, body=b"<Tagging><TagSet/></Tagging>").data


def check_forms(s3):
    content = bytes(range(256)) * 20_000
    limit = ["content-length-range", 1, len(content)]
    form = s3.generate_presigned_post("blocks", "forms/${filename}", Conditions=[limit])

    def post(data, fields, url=form["url"]):
        return http.request("POST", url, fields={**form["fields"], **fields, "file": ("小票.bin", data)}).status

    assert post(content, {}) == 204
    assert post(content + b"!", {}) == 400
    assert post(b"", {}) == 400
    assert post(b"x", {"key": "elsewhere"}) == 403
    assert post(b"x", {"content-type": "text/html"}) == 403
    assert post(b"x", {"policy": s3.generate_presigned_post("blocks", "${filename}")["fields"]["policy"]}) == 403
    assert post(b"x", {}, form["url"].replace("blocks", "other")) == 403
    assert post(b"x", {"x-ignore-padding": "x" * 1_000_000}) == 400
    assert s3.get_object(Bucket="blocks", Key="forms/小票.bin")["Body"].read() == content


for config in Config(), Config(signature_version="s3v4"):
    client = boto3.client("s3", config=config)
    check_urls(client)
    check_forms(client)
check_signed_digest(boto3.client("s3"))
