"""Damages one structure of a store that has every feature, and checks that the damage neither misleads nor spreads.

    python -m tests.damage --seeds 1..100 --layout replicas --jobs 2    many runs, and a table of their violations
    python -m tests.damage --seeds 17 --layout 2+2 --trace --verbose    an exact repeat of one run
    python -m tests.damage --controls 1..3                              runs without damage, which must be clean
    python -m tests.damage --case older-version spreading-quota         the directed damage of cases.py
    python -m tests.damage --seeds 1..50 --only 'database|journal'      only some kinds of file

The cluster is a directory that `objstore init` has created, and runs in the simulator (cluster.py). store.py fills it
once for each layout, and each seed works on a copy (trial.py):

    damage.py       chooses a kind of file (catalogue.py), a harm, a structure (structures.py) and some drives, and
                    inflicts the damage while the cluster is stopped or serving
    judge.py        writes, and compares every response with the model of tests/model
    cluster.py      runs every installed daemon, over more than a week, and then the check and the status
    aftermath.py    compares what the drives hold (contents.py) before the damage, after it, and in the end

violations.py has the classes of violations. The command fails on any that known_limits.py does not list.
"""
