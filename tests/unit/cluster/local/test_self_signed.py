"""The creation and renewal of the self-signed certificate."""

from datetime import UTC, datetime, timedelta

import pytest

from objstore.cluster.local import self_signed
from objstore.cluster.local.tls_authority import LIFETIME, RENEW_BEFORE, authorities_in, key_text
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
    assert certificate.covers(ip) and certificate.valid_until > later + RENEW_BEFORE
    assert (files.authority.read_bytes() == authority) is keeps_authority
    assert files.key.read_bytes() == key


@pytest.mark.parametrize("name", ["certificate", "key", "authority"])
def test_a_damaged_file_is_replaced(files, name):
    getattr(files, name).write_text("-----BEGIN")
    assert self_signed.renew(files, "192.0.2.7", NOW, Fs())
    load_pair(str(files.certificate), str(files.key))
    assert files.certificate.read_bytes().endswith(files.authority.read_bytes())


def test_certificates_outlive_the_key_of_their_authority(files):
    authority = files.authority.read_bytes()
    files.authority_key.unlink()
    for days in range(0, 3620, 47):
        later = NOW + timedelta(days=days)
        self_signed.renew(files, "192.0.2.8", later, Fs())
        certificate = read_certificate(files.certificate)
        assert certificate.valid_from < later < certificate.renewal_overdue_from and certificate.covers("192.0.2.7")
        assert certificate.valid_until - certificate.valid_from <= LIFETIME + timedelta(days=1)
    assert files.authority.read_bytes() == authority and not files.authority_keys()


def test_an_old_address_is_dropped_at_the_next_renewal(files):
    assert self_signed.renew(files, "127.0.0.1", NOW, Fs()) is False
    assert self_signed.renew(files, "127.0.0.1", NOW + timedelta(days=340), Fs())
    assert not read_certificate(files.certificate).covers("192.0.2.7")


def test_a_name_of_the_operator_is_worth_a_new_authority(files):
    authority = files.authority.read_bytes()
    files.authority_key.write_text("-----BEGIN")
    self_signed.set_names(files, ["new.example"], Fs())
    assert self_signed.renew(files, "192.0.2.7", NOW, Fs())
    assert read_certificate(files.certificate).covers("new.example") and files.authority.read_bytes() != authority


def test_the_files_of_an_earlier_release_keep_their_authority_and_gain_later_certificates(files):
    authority = files.authority.read_bytes()
    files.authority_key.write_text(key_text(authorities_in(files.authority_key.read_text())[0].key))
    files.issued.unlink()
    self_signed.renew(files, "192.0.2.7", NOW, Fs(), signer=pytest.fail)
    sent = []
    self_signed.give_up_authorities(files, sent.append, Fs())
    assert self_signed.renew(files, "192.0.2.7", NOW + timedelta(days=900), Fs(), signer=pytest.fail)
    assert files.authority.read_bytes() == authority and sent[0].encode().endswith(authority)


def test_a_key_that_was_not_received_is_kept(files):
    def send(keys):
        raise ConnectionError

    with pytest.raises(ConnectionError):
        self_signed.give_up_authorities(files, send, Fs())
    assert files.authority_key.exists()


def test_a_key_of_the_operator_is_neither_replaced_nor_sent(files, tmp_path):
    other, sent = self_signed.SelfSignedFiles(tmp_path / "other"), []
    other.directory.mkdir()
    other.authority_key.write_text("the operator's")
    self_signed.add_authorities(other, files.authority_key.read_text(), Fs())
    self_signed.give_up_authorities(other, sent.append, Fs())
    assert sent == [files.authority_key.read_text()]
    assert [path.read_text() for path in other.directory.iterdir()] == ["the operator's"]
