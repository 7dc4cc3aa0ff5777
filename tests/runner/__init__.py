"""The implementation of utils/test: the manifest, the plan of a run, and its scheduler."""
