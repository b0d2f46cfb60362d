"""Pairs two clusters and ends their pairing, on both sides. Functions block, and raise DomainError or OSError."""

import secrets
import ssl
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

from objstore.admin.configuration.credentials import is_credential
from objstore.admin.site import channel
from objstore.admin.site.buckets import ID_FIELD, NAME_FIELD, AccountItems, BucketItems, with_short_account
from objstore.admin.site.channel import SiteToken
from objstore.admin.site.identities import ConfigurationItem, IamItems
from objstore.admin.site.ledger import SHARD_COUNT
from objstore.admin.site.safeguards import ENCRYPTS_ALL, cluster_safeguards, take_over_encryption
from objstore.admin.site.store import SiteError, SiteStore, change_pairing, read_pairing
from objstore.client.site_messages import Message
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.self_signed import SelfSignedFiles
from objstore.core.addresses import is_loopback
from objstore.core.rate_limits import is_limit_entry
from objstore.core.site import json_digest
from objstore.core.wire.identity import cluster_id
from objstore.proxy.authz.built_in_users import BUILT_IN_USERS
from objstore.proxy.middleware.auth.tempauth.access_keys import CHOSEN_LINE, cluster_key
from objstore.proxy.middleware.auth.tempauth.users import GENERATION_LINE, option_for
from objstore.runtime.config.site import ACTIVE, CHECK_INTERVAL_S, INVITING, JOINING, LEAVING, STANDBY, SitePairing
from objstore.runtime.disk import presence

INVITATION_S = 3600
_INVENTORY_S, _JOIN_S = 600.0, 180.0
_GENERATED = {f"tempauth.{option_for(*user.split(':'))}" for user in BUILT_IN_USERS}
"""Every new cluster has these users. The joining one takes the other's."""
_KEPT_BY_ACTIVE = {name.partition(".")[2]: "" for name in _GENERATED}
"""The same users as entries of an inventory, which leaves them out."""
_NAMES_SHOWN = 20


def invite(directory: ClusterDirectory, url: str, authorities: str, author: str, *, allows_http: bool) -> str:
    """Returns a token with which one other cluster can become this one's standby. It replaces an earlier token."""
    before, own = _unpaired(directory), _own_fields(directory, url, authorities, allows_http)
    pairing = _change(
        directory,
        before,
        author,
        role=INVITING,
        secret=secrets.token_hex(32),
        until_s=time.time() + INVITATION_S,
        **own,
    )
    return SiteToken(pairing.url, pairing.cluster, pairing.secret).text()


def join(directory: ClusterDirectory, text: str, url: str, authorities: str, author: str, *, allows_http: bool) -> None:
    """Makes this cluster the standby of the one that has issued the token."""
    token, before = SiteToken.parse(text), _unpaired(directory)
    own = _own_fields(directory, url, authorities, allows_http)
    if token.cluster == own["cluster"]:
        raise SiteError("the token is from this cluster or from a copy of it; run this command on the other cluster")
    invited = SitePairing(secret=token.secret, other_cluster=token.cluster, other_url=token.url)
    theirs = channel.call(invited, {"do": "inventory"}, _INVENTORY_S, verifies_tls=False)
    invited = replace(invited, authorities=theirs["authorities"])
    with closing(SiteStore(directory)) as store:
        _refuse_conflicts(_with_their_generations(store, theirs["inventory"]), theirs["inventory"])
        if ENCRYPTS_ALL in theirs.get("safeguards", ()):
            take_over_encryption(directory, author)
        # The stamps of an earlier pairing would outrank those of the active site.
        for index in range(SHARD_COUNT):
            if etag := store.read(index)[1]:
                store.write(index, {}, etag)
        keys = _keys(store, before)
    shared = {
        "id": secrets.token_hex(6),
        "secret": secrets.token_hex(32),
        "epoch": max(before.epoch, theirs["epoch"]) + 1,
    }
    other = {"other_cluster": token.cluster, "other_url": token.url, "authorities": invited.authorities}
    pairing = _change(directory, before, author, role=JOINING, **shared, **own, **other)
    try:
        request = {"do": "join", "shared": shared, "own": own, "keys": keys}
        keys |= channel.call(invited, request, _JOIN_S)["keys"]
    except SiteError:
        _change(directory, pairing, author, role="", secret="")
        raise
    del keys[pairing.cluster]
    standby = {
        "role": STANDBY,
        "is_primary": False,
        "active_epoch": 0,
        "until_s": 0.0,
        "diverged_s": 0.0,
        "lost_s": 0.0,
    }
    _change(directory, pairing, author, keys=keys, **standby)


def answer_invited(store: SiteStore, pairing: SitePairing, request: Message) -> Message:
    """Responds to the two requests of a cluster that has the token."""
    if time.time() > pairing.until_s:
        raise SiteError("the token has expired; print another with: objstore site token")
    if request["do"] == "inventory":
        facts = {"authorities": pairing.own_authorities, "epoch": pairing.epoch}
        return {"inventory": _inventory(store), "safeguards": cluster_safeguards(store.directory), **facts}
    theirs, keys = request["own"], _keys(store, pairing)
    changes = {name: request["shared"][name] for name in ("id", "secret", "epoch")}
    changes |= {
        "other_cluster": theirs["cluster"],
        "other_url": theirs["url"],
        "authorities": theirs["own_authorities"],
    }
    channel.call(replace(pairing, **changes), {"do": "hello"})
    changes |= {
        "role": ACTIVE,
        "is_primary": True,
        "active_epoch": changes["epoch"],
        "until_s": 0.0,
        "diverged_s": None,
    }
    foreign = {cluster: each for cluster, each in (keys | request["keys"]).items() if cluster != pairing.cluster}
    _change(store.directory, pairing, theirs["url"], keys=foreign, **changes)
    return {"keys": keys}


def unpair(directory: ClusterDirectory, author: str) -> list[str]:
    """Makes this cluster independent, and the other too if it responds. Returns warnings."""
    pairing, warnings = read_pairing(directory), []
    if pairing.role in ("", LEAVING):
        raise SiteError("this cluster has no second site")
    if pairing.role != INVITING:
        try:
            channel.call(pairing, {"do": "unpair"}, _JOIN_S)
        except SiteError as error:
            warnings.append(f"{error}; if that site still exists, run objstore site unpair there too")
    leave(directory, author)
    return warnings


def leave(directory: ClusterDirectory, author: str) -> None:
    """The follower then removes the buckets' rules, and ends the role."""
    change_pairing(directory, read_pairing(directory), author, role=LEAVING, secret="")


def _unpaired(directory: ClusterDirectory) -> SitePairing:
    pairing = read_pairing(directory)
    if pairing.role == LEAVING:
        raise SiteError("this cluster is still ending its last pairing; repeat the command in a moment")
    if pairing.role not in ("", INVITING):
        raise SiteError(f"this cluster is paired with {pairing.other_url}; end that first with: objstore site unpair")
    return pairing


def _change(directory: ClusterDirectory, before: SitePairing, author: str, **changes: Any) -> SitePairing:
    """Returns when the proxies have the change. Takes it back if a node could not enforce a role."""
    pairing, unreached = change_pairing(directory, before, author, **changes)
    refusing = [node["name"] for node in unreached if node["state"] == "refused"]
    if refusing and pairing.role in (INVITING, JOINING):
        change_pairing(directory, pairing, author, role="", secret="")
        raise SiteError(f"these nodes refuse the pairing: {', '.join(refusing)}; see: objstore status")
    time.sleep(2 * CHECK_INTERVAL_S)
    return pairing


def _own_fields(directory: ClusterDirectory, url: str, authorities: str, allows_http: bool) -> dict[str, str]:
    """Checks that this cluster can be a site at this URL."""
    with closing(SiteStore(directory)) as store:
        if not store.cluster.is_strong:
            raise SiteError("a second site needs strong consistency; see doc/operations/consistency.md")
        store.read(0)
    url, is_valid, is_local = url.rstrip("/"), False, False
    with suppress(ValueError):
        parts = urlsplit(url)
        is_origin = url == f"{parts.scheme}://{parts.netloc}" and "@" not in url and url.isascii() and len(url) < 300
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0 and is_origin
        is_local = is_loopback(parts.hostname or "")
    if not (is_valid and url.isprintable() and " " not in url):
        raise SiteError("--url: expected the endpoint at which the other site reaches this one, as https://HOST:PORT")
    if url.startswith("http:") and not (is_local or allows_http):
        raise SiteError("objects would cross the network unencrypted; use https, or --allow-http in a private network")
    authority = SelfSignedFiles.in_etc(directory.etc).authority
    if not authorities and presence.exists(authority):
        authorities = authority.read_text(encoding="ascii")
    if authorities and (len(authorities) > 16_000 or "PRIVATE KEY" in authorities or ssl.PEM_HEADER not in authorities):
        raise SiteError("--ca-file: expected up to 16 kB of certificates in PEM format, without a private key")
    return {"cluster": cluster_id(store.cluster.secrets), "url": url, "own_authorities": authorities}


def _keys(store: SiteStore, pairing: SitePairing) -> dict[str, Any]:
    own = {"users": cluster_key(store.cluster.secrets).hex(), "iam": store.proxy.access_keys.ids.key.hex()}
    return {**pairing.keys, cluster_id(store.cluster.secrets): own}


def _inventory(store: SiteStore) -> dict[str, str]:
    """Returns a digest of what each name of a user or a bucket stands for, and the lines of generations."""
    lines, iam, buckets = ConfigurationItem(store).read("", {}), IamItems(store), BucketItems(store)
    found: dict[str, object] = {
        name.partition(".")[2]: text
        for name, text in lines.items()
        if name not in _GENERATED and not is_limit_entry(name)
    }
    for name in iam.names():
        for field, value in (iam.read(name, {}) or {}).items():
            if field.count(" ") == 1:
                found[f"{name}/{field.partition(' ')[0]}/{value['key']}"] = field
            elif field.split(" ")[2:3] == ["keys"]:
                found[f"access key {field.split(' ', 3)[3]}"] = field
    for account in AccountItems(store).names()[0]:
        for name in buckets.names(account.partition("/")[2]):
            if fields := buckets.read(name, {}):
                found[name.replace("/", " ", 1)] = fields[ID_FIELD]
                found |= {f"bucket name {name.rpartition('/')[2]}": account} if NAME_FIELD in fields else {}
    return {name: str(it) if name.startswith(GENERATION_LINE) else json_digest(it) for name, it in found.items()}


def _with_their_generations(store: SiteStore, theirs: dict[str, str]) -> dict[str, str]:
    """Returns this cluster's inventory. Without buckets and IAM, it first forgets the users that it has removed.

    Nothing is granted to those, and the other cluster can then keep its users of the same names.
    """
    ours = _inventory(store)
    if not all(is_credential(f"tempauth.{name}") or is_credential(f"keymaster.{name}") for name in ours):
        return ours
    lines = [GENERATION_LINE + user for user in _removed_there(theirs | _KEPT_BY_ACTIVE, ours) if user not in ours]
    if not lines:
        return ours
    before, after = ({f"tempauth.{name}": each[name] for name in lines if name in each} for each in (ours, theirs))
    ConfigurationItem(store).write("", before, after, may_lower=True)
    return _inventory(store)


def _refuse_conflicts(ours: dict[str, str], theirs: dict[str, str]) -> None:
    different = {name for name in ours if theirs.get(name, ours[name]) != ours[name]}
    removed = {*_removed_there(ours, theirs), *_removed_there(theirs | _KEPT_BY_ACTIVE, ours)}
    if names := sorted(removed | {name for name in different if not name.startswith(GENERATION_LINE)}):
        more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
        if names == [CHOSEN_LINE]:
            raise SiteError(
                "the clusters' owners have different access keys; start this cluster with the OBJSTORE_ACCESS_KEY and "
                "OBJSTORE_SECRET_KEY of the other, and repeat the command"
            )
        shown = ", ".join(map(with_short_account, names[:_NAMES_SHOWN]))
        raise SiteError(
            f"both clusters have different things under the same name: {shown}{more}; "
            "remove them from one cluster, and repeat the command"
            + "; a user whose name the other cluster has used before must be removed from both"
            * bool(removed)
        )


def _removed_there(here: dict[str, str], there: dict[str, str]) -> Iterator[str]:
    """Yields the users whose generation the other cluster has removed. They would lose their grants, or get others."""
    for name, generation in there.items():
        user = name.removeprefix(GENERATION_LINE)
        if user != name and user in here and int(generation) > int(here.get(name, 0)):
            yield user
