from pathlib import Path

import pytest

from objstore.backend.daemon.settings import RECON_DIRECTORY
from objstore.runtime.config.factories import DAEMON_GROUP, installed
from objstore.runtime.config.units import NODE_TARGET, units

ROOT = Path(__file__).parents[4]
UNITS = units()


@pytest.mark.parametrize("name", UNITS)
def test_the_units_in_etc_are_what_the_code_says(name):
    assert (ROOT / "etc" / "systemd" / name).read_text() == UNITS[name], (
        "run: python -m objstore.runtime.config.units etc/systemd"
    )


def test_there_are_no_units_of_what_does_not_exist():
    assert {path.name for path in (ROOT / "etc" / "systemd").iterdir()} == set(UNITS)


@pytest.mark.parametrize("name", [name for name in UNITS if name != NODE_TARGET])
def test_a_unit_starts_a_command_that_is_there(name):
    command = name.removesuffix(".service")
    assert (ROOT / "bin" / command).is_file()
    place = "/var/lib/objstore\n" if command == "objstore-agent" else "/etc/swift/"
    assert f"ExecStart=/opt/objstore/bin/{command} {place}" in UNITS[name]


def test_the_agent_is_as_hardened_as_the_others_and_waits_for_a_join():
    hardening = {line for line in UNITS["objstore-object-server.service"].splitlines() if line.partition("=")[2] != ""}
    own = set(UNITS["objstore-agent.service"].splitlines())
    assert {line.partition("=")[0] for line in hardening - own if line[0] != "#"} == {
        "Description",
        "After",
        "ExecStart",
        "TimeoutStopSec",
        "ReadWritePaths",
        "CacheDirectory",
    }
    assert "ConditionPathExists=/var/lib/objstore/etc/cluster.json" in own


def test_the_node_is_its_servers_and_all_its_daemons_and_no_proxy():
    wants = {line.removeprefix("Wants=") for line in UNITS[NODE_TARGET].splitlines() if line.startswith("Wants=")}
    roles = {"object-server", "container-server", "account-server", "agent", *installed().names(DAEMON_GROUP)}
    assert wants == {f"objstore-{role}.service" for role in roles}


def test_what_a_daemon_reports_has_a_place_where_it_may_write():
    unit = UNITS["objstore-object-auditor.service"].splitlines()
    assert f"CacheDirectory={Path(RECON_DIRECTORY).relative_to('/var/cache')}" in unit


def test_whoever_writes_to_the_nodes_directory_waits_for_the_agent_that_prepares_it():
    writers = {name for name, text in UNITS.items() if "-/var/lib/objstore/cache" in text}
    assert writers == UNITS.keys() - {"objstore-agent.service", NODE_TARGET}
    for name in writers:
        assert "After=network-online.target objstore-agent.service" in UNITS[name].splitlines()
