"""How the objects of each type of storage policy are read from and written to the object servers.

interface           ObjectReader and ObjectWriter, which the handlers use
table               the reader and the writer of each policy_type
replicated_reader   reads one of several whole copies
replicated_writer   sends the same body to every replica
erasure_reader      decodes the fragments of k servers
erasure_writer      sends each server its own fragments, and commits them in a second phase
"""
