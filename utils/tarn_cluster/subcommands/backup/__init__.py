"""The subcommand `backup`, and the format and storage of backups."""
