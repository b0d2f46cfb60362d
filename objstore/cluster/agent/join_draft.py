"""The state of a join in progress, in DIR/.join (mode 0700), from which the same command can resume.

join.json (mode 0600) has the node's identity (id, addresses, certificate and private key), the id of the token that it
used, and the cluster's secrets. The file is written atomically, and rewritten if the secrets have to be fetched again
with another token.
"""

import json
from dataclasses import asdict, dataclass
from pathlib import Path

from objstore.cluster.setup import node_layout
from objstore.cluster.setup.node_layout import SharedSecrets
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import Members
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust.certificate import Certificate
from objstore.runtime.disk.fs import Fs

DRAFT = ".join"
STATE = "join.json"


@dataclass(frozen=True, slots=True)
class JoinState:
    """The identity of the joining node, and the secrets and members that it received for the token `token_id`."""

    node_id: str
    ip: str
    first_port: int
    shared: SharedSecrets
    members: Members
    identity: Certificate
    token_id: str = ""


def shared_and_members(fields: Fields) -> tuple[SharedSecrets, Members]:
    """Parses the secrets and members that a token is exchanged for. Raises BadFields or MembersError."""
    text = fields.long_text("members", members_file.BYTES_MAX)
    return node_layout.shared_of(fields.object("shared")), members_file.parse(text.encode(), "members")


def save_state(draft: Path, begun: JoinState, fs: Fs) -> None:
    """Writes the state durably. Raises OSError."""
    draft.mkdir(mode=0o700, exist_ok=True)
    fs.replace_file(str(draft / STATE), _text(begun).encode(), 0o600)
    fs.sync_directory(str(draft.parent))


def _text(begun: JoinState) -> str:
    return json.dumps(
        {
            "node_id": begun.node_id,
            "ip": begun.ip,
            "first_port": begun.first_port,
            "shared": asdict(begun.shared),
            "members": begun.members.to_json().decode(),
            "certificate": begun.identity.certificate.decode(),
            "private_key": begun.identity.key.decode(),
            "fingerprint": begun.identity.fingerprint,
            "token": begun.token_id,
        }
    )


def load_state(draft: Path) -> JoinState | None:
    """Returns the state of a join that was interrupted after it used its token, or None if there is none."""
    try:
        fields = Fields.parse((draft / STATE).read_bytes(), str(draft / STATE))
        shared, members = shared_and_members(fields)
        return JoinState(
            fields.hexadecimal("node_id", 8),
            fields.text("ip"),
            fields.number("first_port", 1, 65535),
            shared,
            members,
            Certificate(
                fields.long_text("certificate", 1 << 16).encode(),
                fields.long_text("private_key", 1 << 16).encode(),
                fields.hexadecimal("fingerprint", 32),
            ),
            fields.text("token", 16) if "token" in fields else "",
        )
    except FileNotFoundError:
        return None
    except OSError, BadFields, members_file.MembersError:
        # The file is unreadable or incomplete, so the join starts again and needs a new token.
        return None
