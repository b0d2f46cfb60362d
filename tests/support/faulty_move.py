"""Runs `objstore` with a fault in its move, and without the pauses in which a fault may pass.

python -m tests.support.faulty_move FAULT ARGUMENT...
"""

import os
import sys

from objstore.cli.main import main
from objstore.client.errors import RequestRefused
from objstore.migrate.importing import keys
from objstore.migrate.importing.free_space import MoveSpace
from objstore.migrate.importing.moving import bucket, procedure, proof
from objstore.migrate.importing.s3.pair import S3BucketPair


def _lacking_fragment():
    prove = proof.incomplete_keys

    def with_a_shortfall(context, container, copies):
        lacks = container.endswith("/first") and any(each.key == "1" for each in copies)
        return prove(context, container, copies) | ({"1": "a drive lacks it"} if lacks else {})

    proof.incomplete_keys = with_a_shortfall


def _failing_bodies():
    """A body of 1001 bytes meets a bug, and one of 1002 bytes a server that fails."""
    copy, errors = S3BucketPair.copy, {1001: OverflowError("a bug"), 1002: RequestRefused("a failure", 500)}

    def failing(self, version, write):
        if version.size_bytes in errors and not self._is_dry:
            raise errors[version.size_bytes]
        return copy(self, version, write)

    S3BucketPair.copy = failing


def _miscount():
    MoveSpace.check = lambda self: None
    bucket._PLACEHOLDERS_MAX = 20


FAULTS = {"lacking fragment": _lacking_fragment, "failing bodies": _failing_bodies, "miscount": _miscount}

if __name__ == "__main__":
    FAULTS[sys.argv[1]]()
    keys._PAUSES_S, proof._PAUSES_S, procedure.PATIENCE_S = (), (), 0.0
    sys.exit(main(sys.argv[2:], stdout=sys.stdout, stderr=sys.stderr, environ=os.environ))
