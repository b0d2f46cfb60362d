"""The creation and renewal of the self-signed certificate."""

from datetime import UTC, datetime, timedelta

import pytest

from objstore.cluster.local import self_signed
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.server_certificate import load_pair, read_certificate

NOW = datetime(2030, 1, 1, tzinfo=UTC)


@pytest.fixture
def files(tmp_path):
    files = self_signed.SelfSignedFiles.in_etc(tmp_path)
    self_signed.set_names(files, ["*.s3.example.com"], Fs())
    assert self_signed.renew(files, "192.0.2.7", NOW, Fs())
    return files


def test_the_certificate_names_the_machine_and_the_keys_are_private(files):
    certificate = read_certificate(files.certificate)
    assert all(map(certificate.covers, ["localhost", "127.0.0.1", "::1", "192.0.2.7", "Photos.s3.example.com"]))
    assert not any(map(certificate.covers, ["s3.example.com", "a.b.s3.example.com", "192.0.2.8"]))
    assert {path.stat().st_mode & 0o777 for path in (files.key, files.authority_key)} == {0o600}


@pytest.mark.parametrize(
    ("days", "ip", "is_renewed", "keeps_authority"),
    [
        (300, "192.0.2.7", False, True),
        (340, "192.0.2.7", True, True),
        (900, "192.0.2.7", True, True),
        (0, "192.0.2.8", True, True),
        (3640, "192.0.2.7", True, False),
    ],
)
def test_renewal_before_expiry_and_for_a_new_address(files, days, ip, is_renewed, keeps_authority):
    authority, key, later = files.authority.read_bytes(), files.key.read_bytes(), NOW + timedelta(days=days)
    assert self_signed.renew(files, ip, later, Fs()) is is_renewed
    certificate = read_certificate(files.certificate)
    assert certificate.covers(ip) and certificate.valid_until > later + self_signed.RENEW_BEFORE
    assert (files.authority.read_bytes() == authority) is keeps_authority
    assert files.key.read_bytes() == key


@pytest.mark.parametrize("name", ["certificate", "key", "authority", "authority_key"])
def test_a_damaged_file_is_replaced(files, name):
    getattr(files, name).write_text("-----BEGIN")
    assert self_signed.renew(files, "192.0.2.7", NOW, Fs())
    load_pair(str(files.certificate), str(files.key))
    assert files.certificate.read_bytes().endswith(files.authority.read_bytes())
