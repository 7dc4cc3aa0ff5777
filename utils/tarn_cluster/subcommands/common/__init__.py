"""Output and cluster changes that several subcommands share."""
