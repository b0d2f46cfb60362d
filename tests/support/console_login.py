"""Logs in as the console's pages do."""

import hmac


def login_headers(challenge, user, key, *, is_signed):
    signature = hmac.digest(key.encode(), f"objstore console login\n{challenge}".encode(), "sha256").hex()
    proof = {"X-Auth-Signature": signature} if is_signed else {"X-Auth-Key": key}
    return {"X-Auth-User": user, "X-Auth-Challenge": challenge, **proof}
