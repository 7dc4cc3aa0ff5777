"""rclone's options for S3: those that the environment implies, and those that a bucket turns out to need.

A client cannot ask how a bucket is set up without further permissions. So the first upload, which is a small marker file,
serves as a probe, and its error selects the options.
"""

from __future__ import annotations

import re
from typing import Dict, Mapping, Tuple

from .rdb import FileError

# The variables of the AWS tools, with their options in rclone. The first one that is set wins.
S3_OPTIONS = {"AWS_ACCESS_KEY_ID": "ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY": "SECRET_ACCESS_KEY",
              "AWS_SESSION_TOKEN": "SESSION_TOKEN", "AWS_REGION": "REGION", "AWS_DEFAULT_REGION": "REGION",
              "AWS_ENDPOINT_URL_S3": "ENDPOINT", "AWS_ENDPOINT_URL": "ENDPOINT"}
R2_ENDPOINT = re.compile(r"\.r2\.cloudflarestorage\.com(?:[:/]|$)", re.IGNORECASE)
# With KMS encryption, an ETag is not the MD5 sum that rclone expects. Declaring the encryption to rclone instead would
# replace the bucket's default key.
WITHOUT_ETAGS = {"RCLONE_IGNORE_CHECKSUM": "true", "RCLONE_S3_USE_MULTIPART_ETAG": "false"}
# A bucket of another account refuses the ACL "private", and its policy may demand this one. It is not the default, because
# it needs a further permission, and other providers may not know it.
OWNER_ACL = {"RCLONE_S3_ACL": "bucket-owner-full-control"}
DENIED = re.compile(r"\b(?:AccessDenied|Forbidden|AccessControlListNotSupported)\b")
NOT_IMPLEMENTED = re.compile(r"\bNotImplemented\b")
# Earlier versions send an ACL with each upload, and then read the object back by its version ID, which R2 cannot do.
VERSION_WITHOUT_LIMITS = (1, 61)
VERSION_FOR_CRYPT = (1, 62)     # An earlier crypt remote compares ETags despite WITHOUT_ETAGS.


def configure_s3(environment: Dict[str, str], url: str) -> None:
    """Adds the options for s3://. rclone's own variables take precedence."""
    for variable, option in S3_OPTIONS.items():
        if environment.get(variable):
            environment.setdefault(f"RCLONE_S3_{option}", environment[variable])
    if not environment.get("RCLONE_S3_ACCESS_KEY_ID") and not environment.get("RCLONE_S3_ENV_AUTH"):
        raise FileError(f"cannot access {url}: no credentials. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
                        "RCLONE_S3_ENV_AUTH=true for a profile or an IAM role")
    endpoint = environment.get("RCLONE_S3_ENDPOINT", "")
    environment.setdefault("RCLONE_S3_PROVIDER", "Cloudflare" if R2_ENDPOINT.search(endpoint) else "Other" if endpoint else "AWS")


def options_after(message: str) -> Mapping[str, str]:
    """Returns the options that may avoid this error of an upload, if there are any."""
    if "corrupted on transfer" in message:
        return WITHOUT_ETAGS
    return OWNER_ACL if DENIED.search(message) else {}


def download_advice(message: str) -> str:
    """Returns a sentence to append to the error of a download, or an empty string."""
    return ". Check the permission s3:GetObject, and kms:Decrypt for the bucket's KMS key" if DENIED.search(message) else ""


def upload_advice(message: str, version: Tuple[int, ...]) -> str:
    """Returns sentences to append to the error of an upload, or an empty string. An empty version is unknown."""
    def upgrade(needed: Tuple[int, ...]) -> str:
        return f"install rclone {_dotted(needed)} or later from https://rclone.org/downloads/"
    is_old, installed = () < version < VERSION_WITHOUT_LIMITS, f"rclone {_dotted(version)}"
    if DENIED.search(message):
        return (". Check the permissions s3:PutObject and s3:GetObject, and those for the bucket's KMS key"
                + (f". {installed} also needs s3:PutObjectAcl and s3:GetObjectVersion: grant them, or "
                   f"{upgrade(VERSION_WITHOUT_LIMITS)}" if is_old else ""))
    if is_old and NOT_IMPLEMENTED.search(message):
        return f". {installed} cannot upload to Cloudflare R2 and similar services: {upgrade(VERSION_WITHOUT_LIMITS)}"
    if () < version < VERSION_FOR_CRYPT and "crypted hash differ" in message:
        return f". {installed} cannot use a crypt remote in a bucket with KMS encryption: {upgrade(VERSION_FOR_CRYPT)}"
    return ""


def _dotted(version: Tuple[int, ...]) -> str:
    return ".".join(map(str, version))
