"""The findings and notes of `check`."""
