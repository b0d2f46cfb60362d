"""The file of `objstore doctor --report`, which a user can attach to a public bug report.

Three independent steps keep secrets out of it:

1. A setting's value is copied only if the setting is known and holds no secret (settings.py).
2. Every secret that the node's files or the environment hold is replaced wherever it occurs (known_secrets.py).
3. So is everything that has the form or the place of a secret, because logs can quote those of others (redaction.py).
"""
