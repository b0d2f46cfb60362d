"""Container updates: the rows that an object server sends to container servers after each write, or keeps for the
object updater.
"""
