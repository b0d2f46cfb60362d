"""The settings of a cluster that `objstore up` creates, which are the defaults of the simulator and of the model.

They are read from the swift.conf that objstore itself writes, so they follow when a release changes them.
"""

from configparser import ConfigParser, SectionProxy

from objstore.cluster.setup.ini_templates import swift_conf
from objstore.cluster.setup.init import InitPlan
from objstore.config.cluster import OWN_SECTION
from objstore.core.policy import FILE_ENGINE, OFFERED_ENGINES

SWIFT_FORMAT = 4
"""The last stored format in which all buckets keep their versions as Swift does."""


def _own_settings(engine: str) -> SectionProxy:
    parser = ConfigParser(interpolation=None)
    parser.read_string(swift_conf("prefix", "suffix", ["default"], engines=[engine]))
    return parser[OWN_SECTION]


def stored_format_of(engine: str) -> int:
    """Returns the stored format of a new cluster with this engine. The memory engine counts as the file engine."""
    return _own_settings(engine if engine in OFFERED_ENGINES else FILE_ENGINE).getint("stored_format", SWIFT_FORMAT)


ENGINE = InitPlan().engine
CONSISTENCY = _own_settings(ENGINE)["consistency"]
STORED_FORMAT = stored_format_of(ENGINE)
