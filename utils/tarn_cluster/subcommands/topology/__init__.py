"""The subcommands that show and change nodes, shards and slots."""
