"""boto3 and MinIO, which checks every signature."""

import io
import random

import boto3
import urllib3
from boto3.s3.transfer import TransferConfig
from botocore.config import Config
from botocore.exceptions import ClientError
from deployment import expect, fetch
from lab.waiting import wait_for

USER, SECRET = "recipes", "secret-of-the-test"
MINIO = {
    "MINIO_ROOT_USER": USER,
    "MINIO_ROOT_PASSWORD": SECRET,
    "MINIO_BROWSER": "off",
    "MINIO_UPDATE": "off",
    # This permits a directory on the root file system, and lowers the use of memory.
    "MINIO_CI_CD": "on",
}
# A proxy that decodes or normalizes the path changes these.
KEYS = [
    "plain.txt",
    "a b+c.txt",
    "Grüße/日本語",
    "100%/a%2Fb",
    "a;b=c&d?e#f",
    "~(it's)*!,@:$",
    ".hidden/a..b",
    "folder/",
]
PART_BYTES = 5 * 1024 * 1024


def client(url, secret=SECRET, checksums="when_required"):
    """Over HTTPS, boto3 sends a checksum as a trailer, and this MinIO does not check the signature of such uploads."""
    config = Config(
        signature_version="s3v4",
        s3={"addressing_style": "path"},
        request_checksum_calculation=checksums,
        # A retry would hide a failed request.
        retries={"total_max_attempts": 1},
    )
    credentials = {"aws_access_key_id": USER, "aws_secret_access_key": secret}
    return boto3.client("s3", "us-east-1", endpoint_url=url, verify=False, config=config, **credentials)


def error_of(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def signed_requests(site, _browser):
    urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    address = f"127.0.0.1:{site.backend_port}"
    site.start_backend(["minio", "server", "--address", address, "objects"], MINIO)
    wait_for("MinIO", lambda: fetch(f"http://{address}/minio/health/cluster")[0] == 200)
    for url in site.start_gateway():
        s3, bucket = client(url), url.partition(":")[0]
        s3.create_bucket(Bucket=bucket)
        error = error_of(client(url, "wrong").put_object, Bucket=bucket, Key="refused", Body=b"refused")
        expect(f"{url} refuses a wrong secret", error, "SignatureDoesNotMatch")
        for key in KEYS:
            round_trips(s3, {"Bucket": bucket, "Key": key})
        listed = [item["Key"] for item in s3.list_objects_v2(Bucket=bucket)["Contents"]]
        expect("the keys are stored as they were sent", sorted(listed), sorted(KEYS))
        multipart_upload(client(url, checksums="when_supported"), {"Bucket": bucket, "Key": "large"})

        link = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "plain.txt"})
        status, _, body = fetch(link.replace("plain.txt", "large"))
        expect("a changed presigned URL is refused", (status, b"SignatureDoesNotMatch" in body), (403, True))


def round_trips(s3, name):
    signed, presigned = (b"", b"") if name["Key"].endswith("/") else (b"signed", b"presigned")
    s3.put_object(**name, Body=signed)
    expect(f"signed PUT and GET of {name['Key']}", s3.get_object(**name)["Body"].read(), signed)
    stored = fetch(s3.generate_presigned_url("put_object", name), "PUT", presigned)[0]
    disposition = 'attachment; filename="a b+c.txt"'
    link = s3.generate_presigned_url("get_object", name | {"ResponseContentDisposition": disposition})
    status, headers, body = fetch(link)
    found = stored, status, headers["Content-Disposition"], body
    expect("presigned PUT and GET", found, (200, 200, disposition, presigned))


def multipart_upload(s3, name):
    data, metadata = random.Random(1).randbytes(PART_BYTES + 1000), {"camel-case": "a  b", "snake_case": "c"}
    parts = TransferConfig(multipart_threshold=PART_BYTES, multipart_chunksize=PART_BYTES)
    s3.upload_fileobj(io.BytesIO(data), **name, ExtraArgs={"Metadata": metadata}, Config=parts)
    head = s3.head_object(**name)
    found = head["ContentLength"], head["ETag"].endswith('-2"'), head["Metadata"]
    expect("an upload in two parts keeps its size and metadata", found, (len(data), True, metadata))
    download = io.BytesIO()
    s3.download_fileobj(**name, Fileobj=download, Config=parts)
    expect("it is downloaded in ranges", download.getvalue(), data)
