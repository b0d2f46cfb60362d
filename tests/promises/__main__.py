"""Adds the new names of this checkout to kept.txt, or those of another release, given its environment's Python:

python -m tests.promises [CHECKOUT/.venv/bin/python]

For this checkout it also records the new names of doc/python.md in python/.
"""

import subprocess
import sys

from tests.promises import kept, python_promises, surface

python = sys.argv[1] if len(sys.argv) > 1 else sys.executable
output = subprocess.run([python, surface.__file__], check=True, capture_output=True, text=True).stdout
print(f"{kept.FILE}: {kept.add(output.splitlines())} new")
if len(sys.argv) == 1:
    documented = python_promises.unrecorded()
    python_promises.record(documented)
    print(f"{python_promises.FOLDER}: {len(documented)} new")
