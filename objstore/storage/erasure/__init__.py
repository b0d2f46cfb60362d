"""Erasure coding: how an object becomes fragments, and how fragments become the object again.

An object is cut into segments. Each segment is encoded into k data fragments and m parity fragments, of which any k
restore it. The fragments with one index, one for each segment, form a fragment archive, which one drive stores.

    library    pyeclib, which does the arithmetic
    layout     the sizes and offsets of segments and fragments
    header     the header of a fragment, and the checksums that objstore adds to it
    encoder    object to fragments
    decoder    verification of fragments, fragments to object, and the rebuilding of a fragment

The library returns wrong bytes without an error if a fragment is damaged or belongs to another write. Only the decoder
calls it with stored fragments, and it accepts none that it has not verified. See doc/decisions/0042-erasure-coding.md.
"""
