"""The operations for a bucket's notification rules, and the list of the targets that its rules may name.

proxy/object_layer/events.py queues the events, and jobs/notify/ delivers them.
"""

import os

from objstore.core.events.rules import NOTIFICATIONS, dump_notification_rules, stored_notification_rules
from objstore.core.events.targets import EventTarget
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.events import EVENTS, EventQueueError, EventService
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.access.settings import authorized_info, store_text
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.notification_document import notification_rules_of, render_notification_rules

_DOCUMENT_BYTES_MAX = 1 << 20
_XML = {"content-type": "application/xml"}


def put(call: S3Call) -> Response:
    info = authorized_info(call)
    rules = notification_rules_of(call.body(_DOCUMENT_BYTES_MAX), lambda: os.urandom(8).hex())
    targets = _usable_targets(call) if rules else {}
    for rule in rules:
        if rule.target not in targets:
            known = ", ".join(target.arn for target in targets.values()) or "none; an operator must add one"
            why = f"Unable to validate the following destination configurations: {rule.arn}. The targets are: {known}."
            raise S3Error("InvalidArgument", why, {"ArgumentName": rule.form, "ArgumentValue": rule.arn})
    if rules or NOTIFICATIONS in info.sysmeta:
        store_text(call, NOTIFICATIONS, dump_notification_rules(rules), info)
    return Response(HTTPStatus.OK)


def get(call: S3Call) -> Response:
    try:
        rules = stored_notification_rules(authorized_info(call).sysmeta)
    except ValueError as error:
        raise S3Error("InternalError", f"The stored rules cannot be read ({error}). Set them again.") from None
    return Response(HTTPStatus.OK, dict(_XML), render_notification_rules(rules))


def list_targets(call: S3Call) -> Response:
    """Lists the names and ARNs of the targets, but not their addresses. Amazon S3 has no such operation."""
    authorized_info(call)
    listed: Content = [
        ("Target", [("Name", target.name), ("Kind", target.kind), ("Arn", target.arn)])
        for target in _usable_targets(call).values()
    ]
    return Response(HTTPStatus.OK, dict(_XML), document("NotificationTargets", listed))


def _usable_targets(call: S3Call) -> dict[str, EventTarget]:
    queues: EventService = call.environ[EVENTS]
    try:
        targets = queues.registry(call.environ).targets
    except EventQueueError as error:
        raise S3Error("ServiceUnavailable", str(error)) from None
    return {name: target for name, target in targets.items() if target.serves(call.account)}


OPERATIONS = {
    ("PUT", "bucket", "notification"): put,
    ("GET", "bucket", "notification"): get,
    ("GET", "bucket", "notification-targets"): list_targets,
}
