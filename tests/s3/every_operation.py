"""Calls every operation of botocore's S3 model. Each must work, or be rejected and change nothing."""

import datetime
import re
from pathlib import Path

import boto3
from botocore import xform_name
from botocore.config import Config
from botocore.exceptions import ClientError

config = Config(retries={"total_max_attempts": 1}, inject_host_prefix=False, parameter_validation=False)
s3 = boto3.client("s3", config=config)
model = s3.meta.service_model
manual = (Path(__file__).parents[2] / "docs/s3.md").read_text()
rows = manual.split("| Subject |")[1].split("\n\n")[0]
supported = set(re.findall(r"`([A-Z]\w+)`", rows))
# The sample request for a setting may be incomplete, or find nothing.
settings = set(re.findall(r"`([A-Z]\w+)`", rows.split("| Tags |")[1]))
assert {"RenameObject", "PutObjectAnnotation", "DeleteObjectAnnotation"} <= set(model.operation_names)


def sample(shape, known):
    """Returns a value with only the required members."""
    if shape.type_name == "structure":
        names = shape.required_members or list(shape.members)[: int(shape.is_tagged_union)]
        return {name: known.get(name) or sample(shape.members[name], known) for name in names}
    if shape.type_name == "list":
        return [sample(shape.member, known)]
    if shape.type_name == "string":
        return (shape.enum or ["x"])[0]
    return {"blob": b"x", "boolean": True, "map": {}, "timestamp": datetime.datetime.now()}.get(shape.type_name, 1)


def prepare():
    for bucket in "full", "empty":
        s3.create_bucket(Bucket=bucket)
    for key in "source", "target":
        s3.put_object(Bucket="full", Key=key, Body=key.encode())
    upload = s3.create_multipart_upload(Bucket="full", Key="target")["UploadId"]
    part = s3.upload_part(Bucket="full", Key="target", UploadId=upload, PartNumber=1, Body=b"part")
    return upload, {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}


def state():
    uploads = s3.list_multipart_uploads(Bucket="full")["Uploads"]
    return s3.list_buckets()["Buckets"], s3.list_objects_v2(Bucket="full")["Contents"], uploads


upload, parts = prepare()
before = state()
for name in model.operation_names:
    shape = model.operation_model(name).input_shape
    # Only an empty bucket could be deleted by mistake.
    bucket = "full" if "Key" in shape.members else "empty"
    source = "full/source"
    known = {"Bucket": bucket, "Key": "target", "UploadId": upload, "CopySource": source, "RenameSource": source}
    # Without a parameter, ListDirectoryBuckets is the same request as ListBuckets.
    extra = {"CompleteMultipartUpload": {"MultipartUpload": parts}, "ListDirectoryBuckets": {"MaxDirectoryBuckets": 1}}
    try:
        getattr(s3, xform_name(name))(**sample(shape, known), **extra.get(name, {}))
    except ClientError as error:
        status = error.response["ResponseMetadata"]["HTTPStatusCode"]
        assert name not in supported - settings, error
        assert status in ((400, 404) if name in settings else (400, 501)), error
        assert state() == before, f"{name} was rejected, but changed something"
    else:
        assert name in supported, f"{name} reported success"
        upload, parts = prepare()
        before = state()
