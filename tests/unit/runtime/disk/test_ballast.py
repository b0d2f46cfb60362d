"""A drive gives up its ballast in pieces, and only while a deletion needs the space."""

from objstore.runtime.disk import ballast
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.guarded_devices import GuardedDevices

MIB = 1 << 20


def test_a_deletion_frees_one_piece_and_ample_space_restores_it(tmp_path, monkeypatch):
    def held_bytes():
        return sum(each.stat().st_blocks * 512 for each in drive.iterdir())

    def make_room():
        devices = GuardedDevices(tmp_path, False)
        devices.make_room("d1")
        devices.close()

    (drive := tmp_path / "d1").mkdir()
    space = {"bytes": 100 * MIB}
    monkeypatch.setattr(ballast, "_free_bytes", lambda _: space["bytes"] - held_bytes())
    ballast.restore(Fs(), str(drive))
    make_room()
    assert held_bytes() // MIB == 8
    space["bytes"] = held_bytes()
    for _ in range(2):
        make_room()
        ballast.restore(Fs(), str(drive))
        assert held_bytes() // MIB == 6
    space["bytes"] = 100 * MIB
    ballast.restore(Fs(), str(drive))
    assert held_bytes() // MIB == 8
