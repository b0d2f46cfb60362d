"""Serves clients while their container is moved to another storage policy (doc/decisions/0044-bucket-moves.md).

    forms.py     reads a name from both policies
    write.py     orders a write in both policies
    outcome.py   checks after any write that no move has passed it by
    records.py   reads and advances the record of a move

Objects are read and written only through policy_types/interface.py, so a move works between all types of policy.
"""
