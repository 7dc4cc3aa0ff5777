"""The state of a cluster, as its nodes report it."""
