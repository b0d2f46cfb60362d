"""Notification rules for tests, a webhook on loopback, and the delivery of events among in-process storage nodes.

world = EventWorld(nodes)
bucket = world.bucket()           a bucket that sends all events to the world's target
world.s3("PUT", bucket, "k")
world.deliver()                   the records that the target receives
"""

import itertools
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from objstore.core.events.targets import EventTarget
from objstore.core.wire.event_queue import target_row
from objstore.http.wsgi.events import EVENTS
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.notify.delivery import TargetDelivery
from objstore.jobs.notify.settings import ContainerNotifierSettings
from objstore.runtime.clock import SystemClock
from tests.support.lifecycle import LifecycleWorld

ALL = ("s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:LifecycleExpiration:*")
NOTIFICATION = {"notification": ""}
_numbers = itertools.count()


def notification(*rules):
    return f"<NotificationConfiguration>{''.join(rules)}</NotificationConfiguration>".encode()


def queue_rule(arn, events=ALL, rule_id=None, form="Queue", **conditions):
    rules = "".join(f"<FilterRule><Name>{k}</Name><Value>{v}</Value></FilterRule>" for k, v in conditions.items())
    return (
        f"<{form}Configuration>{f'<Id>{rule_id}</Id>' if rule_id else ''}<{form}>{arn}</{form}>"
        + "".join(f"<Event>{name}</Event>" for name in events)
        + (f"<Filter><S3Key>{rules}</S3Key></Filter>" if rules else "")
        + f"</{form}Configuration>"
    )


def summary(records):
    return [(record["eventName"], record["s3"]["object"]["key"]) for record in records]


class RecordingSender:
    """A target's client that keeps the records. `fails` returns the SendFailure for a message, or None."""

    def __init__(self):
        self.records = []
        self.fails = lambda message: None

    def send(self, messages):
        failures = [self.fails(message) for message in messages]
        for message, failure in zip(messages, failures, strict=True):
            if failure is None:
                self.records += json.loads(message.body)["Records"]
        return failures

    def close(self):
        pass


class EventWorld(LifecycleWorld):
    """A client, a new target with these settings, and the delivery to it."""

    def __init__(self, nodes, **target):
        super().__init__(nodes)
        self.client = InternalClient(self.pipeline.app, "notifier")
        self.environ = self.client.services()
        self.queues = self.environ[EVENTS]
        self.sender = RecordingSender()
        self.define(EventTarget(f"target-{next(_numbers)}", "webhook", **target))

    def define(self, target):
        self.target = target
        self.queues.store(self.environ, [target_row(target, SystemClock().now())])

    def bucket(self, *rules, versioning=None, **conditions):
        name = super().bucket(*rules, versioning=versioning)
        reply = self.notify(name, queue_rule(self.target.arn, rule_id="all", **conditions))
        assert reply.status == 200, reply.body
        return name

    def notify(self, bucket, *rules):
        return self.s3("PUT", bucket, query=NOTIFICATION, body=notification(*rules))

    def queued(self):
        return self.queues.entries(self.environ, self.target.name, "", 1000)[0]

    def delivery(self, recovery_delay=60):
        settings = ContainerNotifierSettings.from_pairs({"recovery_delay": str(recovery_delay)})[0]
        return TargetDelivery(self.target, lambda: self.sender, self.client, settings, SystemClock())

    def deliver(self, delivery=None, **settings):
        """Goes through the queue once, and returns the records that the target has confirmed."""
        delivery = delivery or self.delivery(**settings)
        while not delivery.step():
            pass
        records, self.sender.records = self.sender.records, []
        return records


class Webhook(ThreadingHTTPServer):
    """A webhook in threads of this process. It is a context manager.

    status: The status of its responses. Only with 200 does it keep the message.
    is_open: While this event is cleared, requests hang.
    requests: The path and the headers of every request.
    audit_records: The lines of the audit log that it has kept, unparsed.
    """

    request_queue_size = 64

    def __init__(self, context=None):
        super().__init__(("127.0.0.1", 0), _Handler)
        if context is not None:
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if context else 'http'}://127.0.0.1:{self.server_address[1]}"
        self.status, self.messages, self.requests = 200, [], []
        self.audit_records = []
        self.is_open = threading.Event()
        self.is_open.set()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.is_open.set()
        self.shutdown()
        self.server_close()

    def handle_error(self, request, client_address):
        """Ignores senders that have timed out or were killed."""

    @property
    def records(self):
        return [record for message in list(self.messages) for record in message.get("Records", ())]


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        self.server.requests.append((self.path, self.headers))
        self.server.is_open.wait()
        status = self.server.status
        if status == 200 and self.headers["content-type"] == "application/x-ndjson":
            self.server.audit_records += body.splitlines()
        elif status == 200:
            self.server.messages.append(json.loads(body))
        self.send_response(status)
        self.send_header("Location", f"{self.server.url}/moved")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass
