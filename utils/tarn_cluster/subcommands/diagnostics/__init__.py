"""The subcommands `memory`, `plan` and `report`."""
