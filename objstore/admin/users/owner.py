"""The cluster's owner: one user who has the buckets of the first account and also administers the cluster.

`objstore up` creates this user with a new single-machine cluster, and whenever it is given an access key of the
operator's choice. The owner_key line of the proxy's file has a verifier of it
(proxy/middleware/auth/tempauth/root_keys.py).

Each node is started with the same access key and derives the same lines from it. A node that is started with another
key publishes its lines like any edit of its file (admin/configuration/credentials.py).
"""

import hmac
from dataclasses import replace

from objstore.admin import journal
from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.operations import new_key
from objstore.admin.users.user_file import NewUser, UserError, UserFile, locked
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.authz.built_in_users import CLUSTER_OWNER
from objstore.proxy.middleware.auth.tempauth import root_keys
from objstore.proxy.middleware.auth.tempauth.access import RESELLER_ADMIN
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair, cluster_key
from objstore.proxy.middleware.auth.tempauth.users import ADMIN
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs

OWNER = CLUSTER_OWNER
_ACCOUNT, _NAME = OWNER.split(":")
_GROUPS = (ADMIN, RESELLER_ADMIN)
_KEY_DIGITS = 32


def add_owner(directory: ClusterDirectory) -> None:
    """Adds the owner to a new cluster, with a random key. Raises as set_owner_key() does."""
    with locked(directory):
        UserFile.open(directory.proxy_conf, Fs()).add(NewUser(_ACCOUNT, _NAME, new_key(), _GROUPS))


def set_owner_key(directory: ClusterDirectory, pair: KeyPair, author: str) -> None:
    """Makes `pair` the owner's access key, and creates the owner if necessary. The same pair changes nothing.

    A different pair also replaces the user's own key, which ends the tokens that were obtained with the previous pair.
    The secret is not stored, so only this process and those that it forks accept the pair.
    Raises UserError, ConfigError, LockTimeout or OSError.
    """
    line = replace(pair, verifier=root_keys.hold(pair.id, pair.secret))
    with locked(directory):
        keys = AccessKeyFile.open(directory, Fs())
        if keys.has_user(OWNER) and line in keys.lines():
            return
        if keys.has_user(OWNER) and pair in keys.lines():  # Release 0.6 has stored this secret.
            # It has also derived the user's key from the secret by a fast hash, with which a thief could test guesses.
            users = UserFile.open(directory.proxy_conf, Fs())
            if users.find(_ACCOUNT, _NAME).key == _derived_key(directory, f"{pair.id}\0{pair.secret}"):
                users.change_key(_ACCOUNT, _NAME, _derived_key(directory, line.verifier))
            AccessKeyFile.open(directory, Fs()).put(line)
            return
        other = next((each for each in keys.pairs() if each.id == pair.id and not each.is_chosen), None)
        if other is not None:
            raise UserError(f"the access key {pair.id} already belongs to {other.identity}; choose another")
        users = UserFile.open(directory.proxy_conf, Fs())
        is_ordinary = any(each.identity == OWNER and RESELLER_ADMIN not in each.groups for each in users.users())
        if is_ordinary and not any(each.is_chosen for each in keys.lines()):
            # That user's access keys would gain the owner's rights.
            raise UserError(f"the user {OWNER} exists and is not in {RESELLER_ADMIN}; remove the user or add the group")
        user = NewUser(_ACCOUNT, _NAME, _derived_key(directory, line.verifier), _GROUPS)
        # The pair is written last, so that the next start repeats both steps after a crash between them.
        users.put(user)
        AccessKeyFile.open(directory, Fs()).put(line)
    journal.note(directory, author, "up", f"OBJSTORE_ACCESS_KEY={pair.id}")


def _derived_key(directory: ClusterDirectory, verifier: str) -> str:
    """Returns the owner's key for the Swift API. It must be the same on all nodes, because tokens are bound to it."""
    text = f"objstore key of the owner\0{verifier}"
    return hmac.digest(cluster_key(load_cluster(directory.etc).secrets), text.encode(), "sha256").hex()[:_KEY_DIGITS]
