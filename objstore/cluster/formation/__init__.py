"""Formation of a cluster from a list of peers and a shared secret, for `objstore up DIR --peers`.

    peer_list    the list, and this machine's entry in it
    secret       the key that is derived from the secret, and the proofs made with it
    greeting     the messages between peers, and their client
    endpoint     the server of these messages
    decision     what a node without a cluster does next, given the states of its peers
    newcomer     the actions of such a node: joining the cluster, or resuming as its coordinator
    founding     the creation of the cluster by the first peer
    returning    the check of a node that already belongs to a cluster
    opening      the conversion of a single-machine cluster into a first node, also for `objstore node token`
    readdressing the change of members' addresses on a stopped node, for `objstore node address`

admin/node/formation.py runs these steps before the servers start. Decision 13 in doc/decisions/ gives the reasons.
"""
