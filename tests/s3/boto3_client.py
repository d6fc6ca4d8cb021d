"""Uploads a directory with boto3, and restores it through presigned URLs."""

import sys
import urllib.request
from pathlib import Path

import boto3

source, target = map(Path, sys.argv[1:])
s3 = boto3.client("s3")
s3.create_bucket(Bucket="boto")
for path in filter(Path.is_file, source.rglob("*")):
    extra = {"ChecksumAlgorithm": "SHA256", "Metadata": {"size": str(path.stat().st_size)}}
    s3.upload_file(str(path), "boto", str(path.relative_to(source)), ExtraArgs=extra)

pages = s3.get_paginator("list_objects_v2").paginate(Bucket="boto", PaginationConfig={"PageSize": 1})
for entry in pages.search("Contents"):
    where = {"Bucket": "boto", "Key": entry["Key"]}
    head = s3.head_object(ChecksumMode="ENABLED", **where)
    assert head["Metadata"] == {"size": str(entry["Size"])} and head["ChecksumSHA256"], head
    path = target / entry["Key"]
    path.parent.mkdir(parents=True, exist_ok=True)
    with urllib.request.urlopen(s3.generate_presigned_url("get_object", where)) as response:
        path.write_bytes(response.read())
