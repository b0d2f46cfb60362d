"""Deliberate bugs in erasure coding, which the checks must detect in a run with --scheme (mutations.py)."""

from collections.abc import Callable
from typing import Any

from objstore.backend.consistency.fragment_quorum import FragmentQuorum
from objstore.core.wire.fragments import DISCARD, commit_headers
from objstore.object import verification
from objstore.object.passes.reconstruct.catch_up import CatchUpCheck
from objstore.object.passes.reconstruct.transfers import FragmentTransfers
from objstore.object.passes.replicate.transfer import TransferResult
from objstore.proxy.server.policy_types import erasure_writer
from objstore.proxy.server.write import fragment_write
from objstore.replication.fragments import rebuild
from objstore.replication.fragments.settle import Settlement
from objstore.replication.objects import ssync_sender
from objstore.storage.erasure import decoder


def _one_phase() -> None:
    """A small PUT commits each fragment as it arrives, and so drops the old version before the new one is safe."""
    fragment_write.NO_COMMIT, fragment_write.PREPARE_ONLY = "x-nothing", ("X-Nothing", "True")


def _k_is_enough() -> None:
    """A PUT is committed and acknowledged with k fragments."""
    erasure_writer.fragment_write_quorum = lambda scheme: scheme.data_fragments


def _prepared_ignored() -> None:
    """Nobody rolls a prepared version forward, although a silent member may have committed it."""
    FragmentQuorum.may_be_committed = lambda *_: False


def _discarded_by_age() -> None:
    """The reconstructor discards a prepared version when it is due, without any evidence."""

    def run(self: Settlement, *, may_discard: bool) -> bool:
        for member in self.members:
            self._request(member, DISCARD, commit_headers(self.timestamp))
        return True

    Settlement.run = run


def _never_settled() -> None:
    """The reconstructor leaves prepared versions alone."""
    Settlement.run = lambda *_, **__: False


def _in_sync_unrebuilt() -> None:
    """A stale drive counts as in sync before its fragments are rebuilt."""
    CatchUpCheck.__call__ = lambda self, lacking, partitions: set(partitions)


def _wrong_index_rebuilt() -> None:
    """The reconstructor stores the rebuilt fragments of a neighbouring index."""
    correct = rebuild.fragment_from

    def neighbour(coder: Any, fragments: Any, index: int) -> bytes:
        return correct(coder, fragments, (index + 1) % coder.layout.scheme.fragment_count)

    rebuild.fragment_from = neighbour


def _fragments_unverified() -> None:
    """Fragments are decoded and rebuilt without a check of their checksums, or of those of their archives."""
    decoder.verified_identity = lambda fragment, *_: bytes(fragment[29:45])
    verification.BodyVerifier.prepare = lambda self, *_: None
    ssync_sender.parse_crc = lambda text: None


def _handed_off_unconfirmed() -> None:
    """A handoff removes its fragments without copying them."""

    def confirm(self: FragmentTransfers, node: Any, device: str, subject: Any, batch: Any) -> TransferResult:
        return TransferResult(confirmed=frozenset(each.hash_hex for each in batch))

    FragmentTransfers.confirm = confirm


MUTATIONS: dict[str, Callable[[], None]] = {
    "one phase": _one_phase,
    "k is enough": _k_is_enough,
    "prepared ignored": _prepared_ignored,
    "discarded by age": _discarded_by_age,
    "never settled": _never_settled,
    "in sync unrebuilt": _in_sync_unrebuilt,
    "wrong index rebuilt": _wrong_index_rebuilt,
    "fragments unverified": _fragments_unverified,
    "handed off unconfirmed": _handed_off_unconfirmed,
}
