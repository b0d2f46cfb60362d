"""The consistency of a cluster that `objstore up` creates, which is the default of the simulator.

It is read from the swift.conf that objstore itself writes, so it follows when a release changes it.
"""

from configparser import ConfigParser

from objstore.cluster.setup.ini_templates import swift_conf
from objstore.runtime.config.cluster import OWN_SECTION

_parser = ConfigParser(interpolation=None)
_parser.read_string(swift_conf("prefix", "suffix", ["default"]))
CONSISTENCY = _parser[OWN_SECTION]["consistency"]
