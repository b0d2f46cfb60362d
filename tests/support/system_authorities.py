"""Imitates the certificate authorities of an operating system, so that no test changes those of the machine."""

import hashlib
import shutil
from pathlib import Path

from objstore.runtime.net import client_tls
from tests.support.certificates import Authority, make_authority


def imitate_system(folder: Path, monkeypatch) -> dict[str, Authority]:
    """Returns four authorities, each in a folder of its name that OpenSSL can search.

    bundle, directory: The system has it in that place.
    python: It is in the bundle of Python's OpenSSL.
    other: Nobody trusts it.
    """
    authorities = {}
    for name in ("bundle", "directory", "python", "other"):
        (folder / name).mkdir()
        authority = authorities[name] = make_authority(folder / name, subject=name)
        shutil.copy(authority.ca_file, folder / name / f"{_subject_hash(authority)}.0")
    bundles = (str(folder / "missing"), authorities["bundle"].ca_file, authorities["python"].ca_file)
    monkeypatch.setattr(client_tls, "SYSTEM_BUNDLES", bundles)
    monkeypatch.setattr(client_tls, "SYSTEM_DIRECTORY", str(folder / "directory"))
    for variable in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(variable, raising=False)
    return authorities


def _subject_hash(authority: Authority) -> str:
    """Works like `openssl x509 -hash`, for a subject that is one lower-case word."""
    return hashlib.sha1(authority.certificate.subject.public_bytes()[2:]).digest()[3::-1].hex()
