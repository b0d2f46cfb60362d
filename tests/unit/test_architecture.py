"""The layers of doc/architecture.md, kept by reading the imports of every module (by ast; nothing is run)."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from tests.support.sources import statements, tree_of

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "objstore"

REST = "*"
"""All modules and folders of a package that its layers do not name."""
LAYERS = {
    "objstore": (
        ("core",),
        ("runtime",),
        ("http", "ring", "storage"),
        ("backend", "client"),
        ("replication",),
        ("account", "container", "object", "cluster"),
        ("proxy",),
        ("jobs",),
        ("admin",),
        ("migrate",),
        ("cli", "console"),
    ),
    "objstore.core": ((REST,), ("wire",)),
    "objstore.runtime": ((REST, "config"), ("cache",)),
    "objstore.storage": ((REST, "db", "erasure"),),
    "objstore.backend": (("consistency",), ("daemon", "dbserver", "peers"), ("inventory",)),
    "objstore.client": ((REST,), ("copying",)),
    "objstore.proxy": (
        ("authz",),
        ("adapter", "bucket_replication"),
        ("object_layer", "server"),
        ("middleware", "s3"),
    ),
    "objstore.admin": ((REST,), ("node",)),
    "objstore.migrate": (("importing", "upgrade"),),
}
"""The parts of each package, from the bottom up. A part imports only from lower layers."""
LEVELS = {
    package: {part: level for level, parts in enumerate(layers) for part in parts} for package, layers in LAYERS.items()
}

# A module that counts as a part of another one in FENCED.
PARTS = {
    "runtime/concurrency/hub.py": "runtime/green.py",
}
# A library, or a module of the standard library that differs between versions, and the one module that may import it.
FENCED = {
    "eventlet": "runtime/green.py",
    "greenlet": "runtime/green.py",
    "webob": "http/wsgi/management.py",
    "xattr": "cli/doctor/drives.py",
    "netifaces": "runtime/net/interfaces.py",
    "setproctitle": "runtime/process/current.py",
    "crc32c": "runtime/checksum.py",
    "anycrc": "runtime/checksum.py",
    "xxhash": "runtime/checksum.py",
    "msgpack": "migrate/importing/drives/xl_meta.py",
    "pyeclib": "storage/erasure/library.py",
    "ldap3": "proxy/middleware/auth/ldap/connection.py",
    "confluent_kafka": "jobs/notify/senders/kafka.py",
    "amqp": "jobs/notify/senders/amqp.py",
    "redis": "jobs/notify/senders/redis.py",
    "jwt": "proxy/s3/iam/openid.py",
    "dns": "runtime/net/dns_query.py",
    "argcomplete": "cli/completion.py",
    "prometheus_client": "runtime/telemetry/exposition.py",
}
PURE = ("core", "proxy/authz/policy")
PURE_MAY_NOT = {"time.time", "os", "socket", "threading", "subprocess", "logging", "random", "sqlite3", "apsw"}
FORBIDDEN_NAMES = {"utils.py", "common.py", "helpers.py", "misc.py"}

MODULES = sorted(PACKAGE.rglob("*.py"))
assert MODULES, "no modules found: the test would check nothing"


@cache
def imports(path: Path) -> list[str]:
    found = []
    for node in statements([tree_of(path)]):
        if isinstance(node, ast.Import):
            found += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path}:{node.lineno}: relative import; name the module in full"
            found += [f"{node.module}.{alias.name}" for alias in node.names]
    return found


def relative(path: Path) -> str:
    return path.relative_to(PACKAGE).as_posix()


def part_of(package: str, module: str) -> str | None:
    """Returns the part of a package to which a module or one of its names belongs, or None if it has no layer."""
    if not module.startswith(f"{package}."):
        return None
    name = module.removeprefix(f"{package}.").partition(".")[0]
    return next((part for part in (name, REST) if part in LEVELS[package]), None)


@pytest.mark.parametrize("package", LAYERS)
def test_every_folder_has_a_layer(package):
    folders = {path.parent.name for path in ROOT.joinpath(*package.split(".")).glob("*/__init__.py")}
    named = LEVELS[package].keys() - {REST}
    assert named <= folders
    assert REST in LEVELS[package] or named == folders, "add new folders to LAYERS and to doc/architecture.md"


@pytest.mark.parametrize("package", LAYERS)
def test_imports_point_down(package):
    levels, violations = LEVELS[package], []
    for path in MODULES:
        here = part_of(package, ".".join(path.relative_to(ROOT).with_suffix("").parts))
        for name in imports(path) if here else ():
            if (there := part_of(package, name)) not in (None, here) and levels[there] >= levels[here]:
                violations.append(f"{relative(path)} may not import {name}")
    assert violations == []


def test_only_the_node_and_its_tools_import_the_proxy_server():
    """Filters, the object layer and jobs reach it through the pipeline."""
    importers = {
        relative(path)
        for path in MODULES
        if any(name.startswith("objstore.proxy.server.") for name in imports(path))
        if not relative(path).startswith(("proxy/server/", "admin/", "migrate/importing/", "cli/", "console/"))
    }
    assert not importers


def test_the_proxy_imports_no_storage_server():
    servers = ("objstore.account.", "objstore.container.", "objstore.object.")
    of_proxy = (path for path in MODULES if relative(path).startswith("proxy/"))
    assert not {relative(path) for path in of_proxy if any(name.startswith(servers) for name in imports(path))}


def test_fenced_libraries_have_one_importer():
    violations = [
        f"{relative(path)} imports {name}; only {owner} may"
        for path in MODULES
        for name in imports(path)
        if (owner := FENCED.get(name.split(".")[0])) not in (None, PARTS.get(relative(path), relative(path)))
    ]
    assert violations == []


def test_pure_packages_are_pure():
    violations = [
        f"{relative(path)} imports {name}"
        for package in PURE
        for path in (PACKAGE / package).rglob("*.py")
        for name in imports(path)
        if any(name == banned or name.startswith(banned + ".") for banned in PURE_MAY_NOT)
    ]
    assert violations == []


# A string in code that names a file of the file engine, or a pattern that reaches into a policy's directory.
FILE_LAYOUT = re.compile(r"hashes\.(pkl|invalid|\*)|^\S*\.(data|meta|ts)$|^objects\S*/\*|\.lock-replication")


def test_only_the_tables_of_engines_import_an_engine():
    """The packed engine leaves large objects to the file engine."""
    importers = {
        relative(path)
        for path in MODULES
        for name in imports(path)
        for engine in ("files", "packed", "memory")
        if f"{name}.".startswith(f"objstore.storage.{engine}.")
        if not relative(path).startswith((f"storage/{engine}/", "storage/packed/"))
    }
    assert importers == {"storage/engines.py", "storage/inspection.py"}, "use storage/engine.py"


def test_no_module_outside_storage_spells_the_names_of_the_file_engine():
    spelled = {
        (relative(path), node.value)
        for path in MODULES
        if not relative(path).startswith(("migrate/importing/drives/", "migrate/importing/s3/minio_search"))
        if relative(path).startswith("storage/db/") or not relative(path).startswith("storage/")
        if re.search(r"""hashes\.[pi*]|\.(data|meta|ts)["']|objects\S*/\*|\.lock-""", path.read_text())
        for node in ast.walk(tree_of(path))
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and "\n" not in node.value
        if FILE_LAYOUT.search(node.value)
    }
    assert not spelled, "use storage/engine.py or storage/inspection.py"


def test_only_the_restricted_reader_unpickles():
    loaders = {
        relative(path)
        for path in MODULES
        for name in imports(path)
        if name.split(".")[0] in ("pickle", "marshal", "shelve")
    }
    assert loaders <= {"core/pickles.py"}, f"{loaders} import pickle; only core/pickles.py may"


HIDES_ERRORS = re.compile(
    r"os\.path\.(exists|lexists|isdir|isfile|islink)\b|os\.F_OK|(?<!entry)\.(exists|is_dir|is_file|is_symlink)\(\)"
)


def test_no_error_is_taken_for_a_missing_file():
    """The methods of an os.DirEntry, which must be called `entry`, do raise errors."""
    # These look only at the package's own files, at sysfs, or at a path that has just been read.
    exempt = {
        "runtime/config/inifile.py",
        "runtime/config/shipped_files.py",
        "console/page_files.py",
        "runtime/host/block_devices.py",
    }
    exempt.add("runtime/disk/presence.py")
    users = {relative(path) for path in MODULES if HIDES_ERRORS.search(path.read_text())}
    assert users - exempt == set(), "use objstore/runtime/disk/presence.py"


def test_trust_settings_become_tls_contexts_in_one_module():
    makers = {relative(path) for path in MODULES if re.search(r"create_default_context\(|TLS_CLIENT", path.read_text())}
    # cluster/trust/certificate.py has no trust settings: its peers are known by the fingerprint of their certificate.
    expected = {"runtime/net/client_tls.py", "cluster/trust/certificate.py", "cluster/trust/traffic_tls.py"}
    assert makers == expected, "make contexts of clients by objstore.runtime.net.client_tls.client_context()"


def test_every_module_says_what_it_is_for():
    silent = [relative(path) for path in MODULES if not ast.get_docstring(tree_of(path))]
    assert not silent, f"no module docstring: {silent}"


def test_no_module_is_a_drawer():
    drawers = [relative(path) for path in MODULES if path.name in FORBIDDEN_NAMES]
    assert not drawers, f"name these after what they hold: {drawers}"
