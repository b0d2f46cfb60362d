"""The copy of DIR/etc that every drive carries, and the recovery of a directory from its drives (decision 56).

    sealed_copy    the format of a copy, and the secrets that open it
    etc_files      the files that a copy contains
    etc_repair     the replacement of damaged files (cluster/etc_checksums.py) with their copies
    drive_copies   the generations of the copies, and their writer
    survey         what is found at the paths of drives
    drive_places   the assignment of these drives to the names in the rings
    restore        the replacement of DIR/etc with the newest copy

cli/cluster/recovery.py runs these steps before a start, and admin/node/drive_keeper.py runs the writer.
"""
