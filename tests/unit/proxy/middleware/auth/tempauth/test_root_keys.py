"""A line with a verifier admits its pair only in a process that has been given the secret."""

from dataclasses import replace

import pytest

from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.middleware.auth.tempauth import root_keys
from objstore.proxy.middleware.auth.tempauth.access_keys import CHOSEN_LINE, KeyPair, KeyPairs, parse_pairs


def test_a_pair_whose_secret_is_unknown_is_listed_but_verifies_nothing(monkeypatch):
    monkeypatch.setattr(root_keys, "_held", {})
    pair = KeyPair.chosen("root user", "admin:owner", "a password")
    line = replace(pair, verifier=root_keys.verifier_of(pair.id, pair.secret)).value

    def usable():
        return KeyPairs(parse_pairs({CHOSEN_LINE: line})[0], [], bytes).find(pair.id)

    assert "password" not in line and not KeyPair.parse(CHOSEN_LINE, line).is_revoked
    root_keys.hold(pair.id, "an earlier password")
    with pytest.raises(UserDirectoryUnavailable):
        usable()
    root_keys.hold(pair.id, pair.secret)
    assert usable().secret == pair.secret
