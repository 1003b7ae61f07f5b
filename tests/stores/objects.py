"""Accesses the objects in STORE_S3.

make BUCKET                   creates the bucket
list BUCKET PREFIX            prints the object names
lines BUCKET PREFIX           prints the object contents
save BUCKET PREFIX DIRECTORY  saves the objects as files
"""

import gzip
import os
import sys

import boto3


def main() -> None:
    verb, bucket = sys.argv[1:3]
    s3 = boto3.client(
        "s3",
        endpoint_url=os.environ["STORE_S3"],
        aws_access_key_id=os.environ["STORE_KEY"],
        aws_secret_access_key=os.environ["STORE_SECRET"],
        region_name="us-east-1",
    )
    if verb == "make":
        s3.create_bucket(Bucket=bucket)
        return
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=sys.argv[3])
    for key in [o["Key"] for page in pages for o in page.get("Contents", [])]:
        if verb == "list":
            print(key)
        elif verb == "save":
            s3.download_file(bucket, key, os.path.join(sys.argv[4], os.path.basename(key)))
        else:
            data = s3.get_object(Bucket=bucket, Key=key)["Body"].read()
            sys.stdout.buffer.write(gzip.decompress(data) if key.endswith(".gz") else data)


main()
