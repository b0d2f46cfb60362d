"""DIR/etc/config.json (mode 0600), which records the version of the cluster's configuration that the ini files have.

It is written after the ini files. After a crash between the two, the node repeats edits that change nothing.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field

from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.strict_json import BadFields, Fields
from objstore.runtime.disk.fs import Fs

FILE_NAME = "config.json"


@dataclass(frozen=True, slots=True)
class ConfigRecord:
    """One node's state.

    config: The configuration that the node has applied, apart from `problems`.
    seen: A digest of each credential's line when it was last applied or published, or "" if there was no line. A line
    that differs from it has been edited on this node.
    displaced: For each place that a setting of the cluster occupies, the node's own line there, or "" if it had none.
    problems: The reason for each name whose entry is not in effect on this node.
    has_published: The node has added the credentials that it had before it followed the cluster's configuration.
    needs_reload: The files have changed, and the running processes have not been replaced yet.
    """

    config: ClusterConfig = field(default_factory=ClusterConfig)
    seen: Mapping[str, str] = field(default_factory=dict)
    displaced: Mapping[str, str] = field(default_factory=dict, repr=False)
    problems: Mapping[str, str] = field(default_factory=dict)
    has_published: bool = False
    needs_reload: bool = False


def read_record(directory: ClusterDirectory) -> ConfigRecord:
    """Returns an empty record if the file is missing or empty. Raises BadFields or OSError."""
    path = directory.etc / FILE_NAME
    if not (content := (Fs().content(str(path)) or b"").strip()):
        return ConfigRecord()
    try:
        fields = Fields.parse(content, str(path))
        return ConfigRecord(
            ClusterConfig.parse(fields.object("config")),
            _texts(fields.object("seen")),
            _texts(fields.object("displaced")),
            _texts(fields.object("problems")),
            fields.truth("has_published"),
            fields.truth("needs_reload"),
        )
    except BadFields as error:
        raise BadFields(f"{error}; empty {path}, and the node fetches the configuration again") from None


def write_record(directory: ClusterDirectory, record: ConfigRecord) -> None:
    """Raises OSError."""
    values = {name: getattr(record, name) for name in record.__dataclass_fields__} | {"config": record.config.to_json()}
    Fs().replace_file(str(directory.etc / FILE_NAME), json.dumps(values, indent=1).encode(), 0o600)


def _texts(fields: Fields) -> dict[str, str]:
    return {name: fields.long_text(name, 1 << 20) for name in fields.plain()}
