"""The soak test: random clients and faults on a real cluster, followed by a check for lost data and wrong responses.

    python -m tests.soak --seconds 600 --seed 7
    python -m tests.soak --mix reads --seconds 3600     checks that every read sees every acknowledged write (reads.py)
    python -m tests.soak --scheme 2+2 --drives          erasure coding, while drives are added

    clients.py     the clients and their history
    passing.py     transient faults of nodes, processes, clocks and links
    faults.py      the schedule of faults, and destructive faults of drives
    history.py     the final states that a history allows (pure)
    run.py         the phases: load, convergence, and the final check of tests/support/final_check.py
    on_cluster.py  runs in one directory on loopback
    on_network.py  runs on the nodes of a network whose links can be cut

The mix `reads` has no convergence phase and no final check. The simulator's checker examines its responses instead.

The seed determines the operations and the faults, but their interleaving depends on the machine. A failure prints the
seed, the history of the affected objects and the log of faults.
"""
