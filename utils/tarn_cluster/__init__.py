"""The parts of utils/tarn-cluster, which shows and changes clusters of Tarn and of redis-server."""

# The same as in configure.ac; a test compares them.
VERSION = "0.6.0"
