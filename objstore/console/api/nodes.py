"""Handlers for administrators' requests about nodes and the automatic steps of changes."""

from collections.abc import Mapping
from typing import Any

from objstore.admin.nodes import LocalNodes
from objstore.cluster.strict_json import BadFields
from objstore.console.api.request import AdminRequest


def stop_or_start(asked: AdminRequest) -> Mapping[str, Any]:
    """Stops or starts a node of the console's own directory. `action` is stop or start, and `is_killed` stops with
    SIGKILL."""
    fields = asked.fields()
    action = fields.text("action")
    if action == "stop":
        _nodes(asked).stop(asked.name, is_killed="is_killed" in fields and fields.truth("is_killed"))
    elif action == "start":
        _nodes(asked).start(asked.name)
    else:
        raise BadFields("action: expected stop or start")
    return {}


def create_token(asked: AdminRequest) -> Mapping[str, str]:
    """Returns a single-use join token that is valid for an hour, and the `command` to run on the new machine."""
    made = _nodes(asked).new_token()
    command = f"objstore join {made.holder} --token {made.token} --drives PATH ..."
    return {"command": command, "token": made.token, "holder": made.holder}


def take_over(asked: AdminRequest) -> Mapping[str, str]:
    """Makes the console's node the ring coordinator. `is_lost` declares the previous coordinator permanently lost."""
    return {"text": _nodes(asked).take_over(is_lost=asked.fields().truth("is_lost"))}


def rotate_key(asked: AdminRequest) -> Mapping[str, str]:
    """Replaces the cluster key on all nodes."""
    return {"text": _nodes(asked).rotate_key()}


def pause(asked: AdminRequest) -> Mapping[str, Any]:
    """Pauses or resumes automatic steps, according to `is_paused`."""
    _nodes(asked).pause(is_paused=asked.fields().truth("is_paused"))
    return {}


def _nodes(request: AdminRequest) -> LocalNodes:
    return LocalNodes(request.directory, request.author)
