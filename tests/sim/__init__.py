"""A deterministic simulator. It runs a whole cluster in one thread, injects faults, and checks that the cluster heals.

    python -m tests.sim --seeds 1..200                 many runs
    python -m tests.sim --seed 17 --trace              an exact repeat of one run, with its full trace
    python -m tests.sim --seeds 1000..3000 --jobs 2
    python -m tests.sim --mix deep --seeds 1..100      more faults, aimed at specific kinds of data loss (losses.py)
    python -m tests.sim --mix accounts --seeds 1..40   accounts are deleted and reaped (reaped.py)
    python -m tests.sim --mix rsync --seeds 1..40      objects and databases are replicated by rsync (rsync.py)
    python -m tests.sim --mix policies --seeds 1..40   a container is created with two policies (policy_split.py)
    python -m tests.sim --mix lifecycle --seeds 1..40  clients overwrite objects while they expire (lifecycle.py)
    python -m tests.sim --mix reads --seeds 1..40      every read must see every acknowledged write (reads.py)
    python -m tests.sim --mix churn --seeds 1..40      the same, for a container that is repeatedly created and deleted
    python -m tests.sim --mix race --seeds 1..40       the same, for one object that all clients keep writing
    python -m tests.sim --mix swaps --seeds 1..40      the same, with conditional writes
    python -m tests.sim --mix versions --seeds 1..10   the same through S3, with versions and wrong clocks (versions.py)
    python -m tests.sim --mix versions --features moves races        only with bucket moves and racing multipart steps
    python -m tests.sim --mix moves --seeds 1..40      no request may fail when a drive is lost during a ring change
    python -m tests.sim --mix growth --seeds 1..40     reads stay consistent while the replica count rises (growing.py)
    python -m tests.sim --mix power --seeds 1..40      no request may fail while the partition power rises (power.py)
    python -m tests.sim --mix buckets --seeds 1..10    clients notice nothing while buckets change policy (buckets.py)
    python -m tests.sim --mix classes --seeds 1..10    the same while objects change their storage class (classes.py)
    python -m tests.sim --mix shards --seeds 1..10     the same while listings are split and merged (shards.py)
    python -m tests.sim --mix locks --faults 3         no locked version is lost, although clocks are ahead (locks.py)
    python -m tests.sim --mix events --seeds 1..40     every acknowledged change reaches its target (events.py)
    python -m tests.sim --mix overtaken-put --seed 1   one of the directed races of directed.py
    python -m tests.sim --store memory --seeds 1..40   any mix, with the objects in the memory engine (stores.py)
    python -m tests.sim --store unbatched              every write is an HTTP request, and every object is a file
    python -m tests.sim --scheme 2+2 --mix reads       the objects are erasure-coded (fragments.py, campaign.py)
    python -m tests.sim --scheme 2+2 --mix lone-commit one of the directed scenarios of fragment_scenarios.py

Without such options, the cluster has the packed engine and the consistency of a new one (new_cluster.py).

The code under test is objstore itself: the proxy application, the HTTP client and server with their framing, the three
storage servers with their engine and brokers, SQLite, rings from the real builder, and every daemon with its runner.
Only the machine below that code is simulated:

      clients ──▶ p0  p1                 proxies, called in process, each with its own clock
                   │  │
             ══════╧══╧═════════════     network.py: real bytes over socket pairs; a Wire delays, drops or cuts them,
              │     │     │     │        in one direction or both; processes freeze; a request is delivered twice
             n0    n1    n2    n3 …      nodes.py: the object, container and account servers and the daemons, each a
             │a    │a b  │a    │a        Process that can be killed between any two effects
             ════════════════════════    disk.py over tests/support/durability.py: real files; a power cut keeps the
                                         synced data and an arbitrary part of the rest

host.py simulates the machine. Time advances when all threads are waiting, green threads replace native ones (they
start late, one at a time), and there is one source of randomness. Each run is a separate child process, so the same
seed always produces the same run. A run has four phases:

    faults.py, clients.py   Clients write, read and delete a few names while faults start and end (also losses.py).
    world.heal()            All nodes are started, become reachable, and get the same rings.
    run.py                  The daemons run for at most ROUNDS_AT_MOST rounds.
    checks.py, history.py   Every acknowledged write must be present, newest and intact, on all its primaries and
                            nowhere else. Listings and totals must match the objects, no deleted object may reappear,
                            and no response during the run may have contained bytes that no client wrote.

The mix `reads` does not check a final state. It checks the responses that its clients (conversation.py) received during
the run, which operations.py records. Some order of events must explain all responses for a name (register.py), and a
listing must include the writes that were acknowledged before it (judge.py). Its faults (troubles.py) are injected
singly or in the requested combination, and do not change the clients' requests. It prints the number of runs that
passed, and counts the violations by kind (tally.py):

    python -m tests.sim --mix reads --seeds 1..200                            no fault, and then each fault alone
    python -m tests.sim --mix reads --faults killed,clocks --seed 17 --trace  one run with these two faults
    python -m tests.sim --mix reads --faults 3 --seeds 1..200                 three faults at once, chosen by the seed

mutations.py introduces deliberate bugs into objstore, which the checks must detect.

The simulator does not model computation time, memory use, SQLite's own syncs (a commit that has returned is durable),
or what happens inside a single native call.
"""
