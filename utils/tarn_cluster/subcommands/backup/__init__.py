"""The subcommands `backup` and `restore`."""
