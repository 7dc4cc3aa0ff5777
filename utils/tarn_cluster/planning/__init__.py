"""Decisions and warnings that are computed from the model."""
