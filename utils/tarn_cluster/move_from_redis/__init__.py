"""The program move-from-redis."""
