"""What a node reports about its configuration in each distribution round. It contains no secret."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from objstore.cluster.strict_json import Fields

OTHER_ROOT_KEYS = "it was started with earlier root keys, and responds to the present ones with 503"
UNCONFIRMED = "it refuses clients, because it cannot confirm the cluster's configuration"
PROBLEMS_MAX = 5
TEXT_MAX = 500
_SETTINGS_MAX = 100


@dataclass(frozen=True, slots=True)
class ConfigSummary:
    """The defaults describe a node that has not reported yet.

    release: The version of objstore that the node runs.
    version: The version of the cluster's configuration that it has.
    agreed: Its values of the settings that must be the same on all nodes.
    problems: Why parts of the cluster's configuration are not in effect there.
    """

    release: str = ""
    version: int = 0
    agreed: Mapping[str, str] = field(default_factory=dict)
    problems: tuple[str, ...] = ()

    def to_json(self) -> dict[str, Any]:
        problems = [{"text": text} for text in self.problems]
        return {"release": self.release, "version": self.version, "agreed": dict(self.agreed), "problems": problems}


def summary_in(fields: Fields) -> ConfigSummary:
    """Parses the member "config". Raises BadFields."""
    own = fields.object("config")
    agreed = own.object("agreed")
    return ConfigSummary(
        own.text("release"),
        own.number("version"),
        {name: agreed.text(name, TEXT_MAX) for name in agreed.names(_SETTINGS_MAX)},
        tuple(each.text("text", TEXT_MAX) for each in own.objects("problems", PROBLEMS_MAX)),
    )
