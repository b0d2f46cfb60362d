"""Records the messages that the servers of StorageNodes receive: HTTP requests, timestamp queries and write records.

    with recorded_messages(nodes) as recorder:
        with recorder.messages() as received:
            proxy.put("/v1/AUTH_a/c/o", body=b"x")

Two kinds of request are left out, because they depend on time and not on the client's request: those that upgrade a
connection, and the reports of container servers to their accounts.
"""

from contextlib import contextmanager
from unittest.mock import patch
from urllib.parse import unquote

from objstore.http.wsgi.write_channel import Lanes
from objstore.object.handlers.times import TimesHandler
from objstore.runtime import green

_QUIET_S = 0.005
"""The clock of StorageNodes advances only while the process is idle, so a pause lets late messages arrive."""


class MessageRecorder:
    def __init__(self):
        self._received = []

    @contextmanager
    def messages(self):
        """Yields a list that describes each message of the block, in order of arrival, once the block has ended."""
        found = []
        self._settle()
        self._received.clear()
        yield found
        self._settle()
        found += [text.replace("\0", "^") for text in self._received]

    def note_request(self, kind, environ):
        method, path = environ["REQUEST_METHOD"], environ["PATH_INFO"]
        if "HTTP_UPGRADE" not in environ and not (kind == "account" and method in ("PUT", "ROWS")):
            self._received.append(f"{kind} {method} {path}")

    def note_query(self, line):
        self._received.append(f"object TIMES {unquote(line.partition(' ')[2])}")

    def note_record(self, lane, record):
        kind = "container" if lane.startswith("/") else "object"
        self._received.append(f"{kind} record {lane} {record.fields[0]}")

    def _settle(self):
        count = None
        while count != len(self._received):
            count = len(self._received)
            green.sleep(_QUIET_S)


@contextmanager
def recorded_messages(nodes):
    """Yields a MessageRecorder. Enter the block before any proxy has connected to the nodes."""
    recorder, submit, respond = MessageRecorder(), Lanes.submit, TimesHandler._line

    def submit_noted(lanes, lane, records):
        for record in records:
            recorder.note_record(lane, record)
        submit(lanes, lane, records)

    def respond_noted(handler, line):
        recorder.note_query(line)
        return respond(handler, line)

    with (
        patch.object(Lanes, "submit", submit_noted),
        patch.object(TimesHandler, "_line", respond_noted),
        patch.object(nodes, "refuses", lambda kind, node, environ: recorder.note_request(kind, environ)),
    ):
        yield recorder
