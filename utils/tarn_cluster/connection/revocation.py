"""The certificates that CRLs revoke.

Python's own check refuses every server of an authority whose CRL is missing or has expired. So the lists are read here.
They stand among the user's authorities, and are trusted as those are. RFC 5280, 4.1 and 5.1, has the formats."""

from __future__ import annotations

import base64
import glob
import os
import re
from typing import NamedTuple

_INTEGER = 0x02
_SEQUENCE = 0x30
_LONG_LENGTH = 0x80
_LIST = re.compile(rb"-----BEGIN X509 CRL-----(.*?)-----END X509 CRL-----", re.DOTALL)


class Identity(NamedTuple):
    """Tells one certificate from all others."""

    issuer: bytes
    serial: bytes


class _Element(NamedTuple):
    """A value in DER."""

    tag: int
    content: bytes


def _elements(der: bytes) -> list[_Element]:
    """Splits DER into the values that follow each other. Damage is an IndexError."""
    found, at = [], 0
    while at < len(der):
        tag, length, at = der[at], der[at + 1], at + 2
        if length >= _LONG_LENGTH:
            digits = length - _LONG_LENGTH
            length, at = int.from_bytes(der[at:at + digits], "big"), at + digits
        if at + length > len(der):
            raise IndexError
        found.append(_Element(tag, der[at:at + length]))
        at += length
    return found


def _signed_fields(der: bytes, tag: int) -> list[bytes]:
    """The fields with this tag in the signed part of a certificate or a CRL."""
    signed = _elements(_elements(der)[0].content)[0]
    return [field.content for field in _elements(signed.content) if field.tag == tag]


def identity_of(certificate: bytes) -> Identity:
    """Reads a certificate in DER. Its first sequence is the algorithm, and its second the issuer."""
    return Identity(_signed_fields(certificate, _SEQUENCE)[1], _signed_fields(certificate, _INTEGER)[0])


def _revoked_by(crl: bytes) -> set[Identity]:
    """Reads a CRL in DER. Its sequences are the algorithm, the issuer and, unless there are none, the entries."""
    sequences = _signed_fields(crl, _SEQUENCE)
    entries = _elements(b"".join(sequences[2:3]))
    return {Identity(sequences[1], _elements(entry.content)[0].content) for entry in entries}


def load(file: str | None, folder: str | None) -> frozenset[Identity]:
    """What the CRLs in a PEM file, and in a folder of `openssl rehash`, revoke. A ValueError names a wrong file."""
    paths = [file] if file else []
    if folder:
        paths += glob.glob(os.path.join(glob.escape(folder), "*.r[0-9]*"))
    revoked: set[Identity] = set()
    for path in paths:
        try:
            with open(path, "rb") as text:
                for body in _LIST.findall(text.read()):
                    revoked |= _revoked_by(base64.b64decode(body))
        except OSError as error:
            raise ValueError(f"cannot load {path}: {error.strerror}") from None
        except (IndexError, ValueError):
            raise ValueError(f"cannot load {path}: it contains a malformed CRL") from None
    return frozenset(revoked)
