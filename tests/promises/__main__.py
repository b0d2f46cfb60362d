"""Adds the new names of this checkout to kept.txt, or those of another release, given its environment's Python:

python -m tests.promises [CHECKOUT/.venv/bin/python]
"""

import subprocess
import sys

from tests.promises import kept, surface

python = sys.argv[1] if len(sys.argv) > 1 else sys.executable
output = subprocess.run([python, surface.__file__], check=True, capture_output=True, text=True).stdout
print(f"{kept.FILE}: {kept.add(output.splitlines())} new")
