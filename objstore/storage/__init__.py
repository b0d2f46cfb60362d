"""What a drive holds: objects, the databases of accounts and containers (db/), and fragments (erasure/).

engine.py defines the contract, and engines.py returns the engine of each policy. inspection.py serves the tools that
have a drive but no engine. packed/ implements the contract with a log for small objects and with files/ for the others.
memory/ implements it in memory, for tests. All three are private to this package.

drive.py, outbox/, quarantine.py and temporaries.py manage the parts of a drive that are the same for every engine. The
other modules hold the values of the contract and the rules that all engines share.
"""
