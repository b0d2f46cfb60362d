"""The table of the commands of `objstore`. The help, the completion and doc/reference/commands.md are made from it."""

from typing import NamedTuple


class Command(NamedTuple):
    """One command.

    name: One word, or two for an action that has options of its own.
    module: The module below objstore.cli that has its EXAMPLE, add_arguments() and run().
    is_recorded: Whether it gets an audit record. Health checks get none, and the proxy records the requests of clients.
    text_actions: The actions that print only text, although the command has --json. Their text is wrapped in JSON.
    """

    name: str
    module: str
    summary: str
    is_recorded: bool = True
    text_actions: tuple[str, ...] = ()


def _client(name: str, module: str, summary: str, text_actions: tuple[str, ...] = ()) -> Command:
    """Returns the row of a command that gets no audit record."""
    return Command(name, module, summary, False, text_actions)


GROUPS = {
    "Run": (
        Command("up", "cluster.up", "start the cluster in a directory, creating it if necessary, and run until Ctrl-C"),
        Command("down", "cluster.down", "stop a running cluster"),
        Command("server", "minio.command", "start a cluster from MinIO's command line and MINIO_* variables"),
        Command(
            "upgrade", "cluster.upgrade", "convert the store of an earlier release or of Swift, or show what it takes"
        ),
        Command("init", "cluster.init", "create a cluster's directory without starting it"),
        Command("join", "cluster.join", "add this machine to a cluster as a node, using a join token"),
        Command("service", "cluster.service", "write a systemd unit that runs the node"),
        Command("env", "cluster.env", "print the settings for aws, rclone, s3cmd, mc and swift"),
        _client("completion", "completion", "print the script that completes these commands in bash, zsh or fish"),
    ),
    "Watch": (
        _client("status", "cluster.status", "show the health, the capacity, the nodes and the drives of a cluster"),
        _client(
            "ready", "cluster.ready", "exit with 0 if the local proxy can store data, for health checks and scripts"
        ),
        Command("doctor", "doctor.command", "check a node, its drives and its configuration, and suggest fixes"),
        Command("check", "cluster.check", "verify that all data is there, and show what uses the space on the drives"),
        Command("trace", "cluster.trace", "follow the requests of all nodes live, or search the recent ones"),
        Command("logs", "cluster.logs", "search or follow the logs of all nodes"),
        Command("metrics", "cluster.metrics", "print the scrape configuration for Prometheus, with its token"),
        Command(
            "usage", "cluster.usage", "show the requests, the traffic and the stored bytes of each bucket and user"
        ),
        Command(
            "events",
            "cluster.events",
            "add, list, test and remove the targets of bucket notifications",
            text_actions=("add", "test", "remove"),
        ),
    ),
    "Objects": (
        _client("ls", "objects.ls", "list buckets, or the objects in a bucket"),
        _client("cp", "objects.cp", "copy files and directories into a cluster, out of it, or within it"),
        _client("rm", "objects.rm", "delete objects, or buckets with all their contents"),
        _client("stat", "objects.stat", "show the metadata of an account, a bucket or an object"),
        _client("tag", "objects.tag", "show, add, change and remove the tags of an object or a bucket"),
        _client("lock", "objects.lock", "show or change the retention and the legal hold of an object"),
        _client("expire", "objects.expire", "set or clear the expiry time of an object"),
        _client("temp-url", "objects.temp_url", "create a signed URL that reads or writes an object until it expires"),
    ),
    "Buckets and undo": (
        _client("bucket", "objects.bucket", "create, list and remove buckets; set their quota, versioning and access"),
        _client(
            "bucket lifecycle", "objects.bucket_lifecycle", "show, set, remove and preview a bucket's lifecycle rules"
        ),
        _client("bucket events", "objects.bucket_events", "show, set and remove the notification rules of a bucket"),
        _client("bucket move", "objects.bucket_move", "move a bucket to another storage policy while clients use it"),
        _client("versions", "objects.versions", "list the versions of an object, or restore one"),
        _client("trash", "objects.trash", "list, restore or purge deleted and overwritten objects"),
        _client(
            "snapshot",
            "objects.snapshot",
            "create, list, delete and schedule the snapshots of a bucket",
            text_actions=("create", "delete", "schedule"),
        ),
        _client("restore", "objects.restore", "return a versioned bucket to an earlier state"),
    ),
    "Access": (
        Command(
            "user",
            "cluster.user",
            "list, add and remove users; change and show their keys",
            text_actions=("groups", "passwd", "remove", "key", "push", "rotate-tokens", "revoke-key", "secret"),
        ),
        _client("iam", "iam.command", "manage an account's users, groups, roles and policies, as aws iam does"),
        _client(
            "access", "objects.access", "show a user's permissions on a bucket or an object, and the rule for each"
        ),
        _client(
            "share",
            "objects.share",
            "grant, list and revoke access to a bucket for other users or the public",
            text_actions=("add", "revoke"),
        ),
        Command("limit", "cluster.limit", "list, set and remove limits on the request rate and bandwidth"),
    ),
    "Cluster": (
        Command(
            "config",
            "cluster.config",
            "show and change the settings of all nodes, and check their files",
            text_actions=("check", "samples"),
        ),
        Command(
            "node",
            "cluster.node",
            "stop, start, drain or remove a node; issue join tokens",
            text_actions=("stop", "start", "token", "holder", "rotate-key"),
        ),
        Command("node address", "cluster.node_address", "change the addresses of nodes, or give them host names"),
        Command("drive", "cluster.drive", "add, drain, replace and remove drives, after showing which data will move"),
        Command(
            "ring",
            "cluster.ring",
            "show the rings, continue or pause a change, or distribute manual edits",
            text_actions=("pause", "resume"),
        ),
        Command(
            "policy", "cluster.policy", "list, recommend and add storage policies, with replicas or erasure coding"
        ),
        Command("confirm-time", "cluster.confirm_time", "accept a clock that has jumped, so that expiry resumes"),
        Command("traffic", "cluster.traffic", "show or change the authentication and encryption between servers"),
    ),
    "Copies and recovery": (
        _client("import", "importing.command", "copy buckets with their versions and settings from another store"),
        _client("replicate", "replicate.command", "copy a bucket continuously to another store, and verify the copy"),
        _client("replicate target", "replicate.target", "add, list, change and remove the stores that take replicas"),
        Command("site", "cluster.site", "pair the cluster with a second site, and fail over or back"),
        Command("recovery-key", "recovery_key", "show or replace the key that restores a lost directory"),
        Command("rescue", "rescue.command", "copy the unencrypted objects from drives, without a secret or a cluster"),
    ),
}
"""The commands by task, in the order in which they are shown."""
BY_NAME = {command.name: command for commands in GROUPS.values() for command in commands}
CHANGING = (
    "config", "confirm-time", "drive", "limit", "node", "node address", "policy", "recovery-key", "ring",
    "site", "traffic", "user",
)  # fmt: skip
"""The commands that may change the files in DIR/etc (changing.py)."""


def command_in(words: list[str]) -> Command | None:
    """Returns the command with which a command line begins, or None."""
    return BY_NAME.get(" ".join(words[:2])) or BY_NAME.get(" ".join(words[:1]))


def separate_actions(name: str) -> list[str]:
    """Returns the actions of a command that have their own row, such as move for bucket."""
    return [each.removeprefix(f"{name} ") for each in BY_NAME if each.startswith(f"{name} ")]
