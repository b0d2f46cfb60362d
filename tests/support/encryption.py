"""The encrypted objects of the recorded conversations, and an encrypting pipeline around any application."""

import base64
import json
import os
from pathlib import Path

from objstore.core.limits import Limits
from objstore.proxy.middleware.encryption.filter import Encryption
from objstore.proxy.middleware.encryption.keymaster import Keymaster
from objstore.proxy.middleware.encryption.keyring import Keyring

RECORDED_SECRET = bytes(range(32))
"""The root secret of the reference cluster (tests/vectors/wire/README.md)."""
_LINES = Path(__file__).parents[1] / "vectors" / "wire" / "footers.jsonl"


def encrypting(app, secrets=None, active_id=None, limits=None, encrypts=True, only_requested=False):
    """Wraps an application in the keymaster and encryption filters."""
    keyring = Keyring(secrets or {None: RECORDED_SECRET}, active_id)
    return Keymaster(Encryption(app, limits or Limits(), encrypts=encrypts, only_requested=only_requested), keyring)


def configure(cluster):
    """Makes a cluster (tests/support/cluster.py) that has not been started encrypt every object."""
    pipeline = cluster.setting("pipeline:main", "pipeline").split()
    secret = base64.b64encode(RECORDED_SECRET).decode()
    if "encryption" in pipeline:
        (cluster.directory.etc / "keymaster.conf").write_text(f"[keymaster]\nencryption_root_secret = {secret}\n")
        cluster.configure("filter:encryption", "encrypt", "all")
        return
    at = pipeline.index("symlink") + 1
    names = ("keymaster", "encryption")
    cluster.configure("pipeline:main", "pipeline", " ".join([*pipeline[:at], *names, *pipeline[at:]]))
    for name in names:
        cluster.configure(f"filter:{name}", "use", f"egg:objstore#{name}")
    cluster.configure("filter:keymaster", "encryption_root_secret", secret)


def add_named_keys(cluster, *names):
    """Adds a root secret for each name to a cluster that has not been started."""
    with (cluster.init().directory.etc / "keymaster.conf").open("a") as file:
        for name in names:
            file.write(f"encryption_root_secret_{name} = {base64.b64encode(os.urandom(32)).decode()}\n")


def recorded():
    """Returns the recorded operations with encryption, by id."""
    lines = (json.loads(text) for text in _LINES.read_text().splitlines())
    return {line["id"]: line for line in lines if line["id"].startswith("footers.enc-")}


def body_of(message):
    body = message["body"]
    return base64.b64decode(body["base64"]) if isinstance(body, dict) else body.encode()


def headers_of(message):
    """Returns the last value of each header."""
    return dict(message["headers"])


def footers_of(line):
    """Returns the object and the footers of a recorded PUT."""
    documents = body_of(line["request"]).split(b"\r\n--" + boundary_of(line).encode())
    _, _, plain = documents[0].partition(b"\r\n\r\n")
    _, _, footers = documents[1].partition(b"\r\n\r\n")
    return plain, json.loads(footers)


def boundary_of(line):
    return headers_of(line["request"])["X-Backend-Obj-Multipart-Mime-Boundary"]
