"""Layer 2: the storage of objects on a node.

engine.py defines the Engine contract. files/ implements it with one file per object on a drive, and memory.py
implements it in memory for tests. The other modules hold pure rules that do not depend on the layout.
"""
