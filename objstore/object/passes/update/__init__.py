"""The object updater, which sends the container updates that object servers could not deliver."""
