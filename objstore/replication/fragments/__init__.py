"""The repair of erasure-coded objects. The reconstructor drives it, and the object server uses it for read repair.

    local       what one drive has: summaries, inventories and small fragments
    survey      what all members of a partition have
    plan        what follows from that for one object
    rebuild     one fragment archive, from k verified others
    source      a copied or rebuilt archive, as an SSYNC session sends it
    push        the SSYNC session that delivers copied and rebuilt fragments, commits, tombstones and POSTs
    settle      the commit or removal of a version that its proxy has left prepared
    containers  the check that the container of such a version still exists

See doc/decisions/0043-reconstruction.md.
"""
