# Builds the manual as a website that needs no Internet access: see docs/index.md.
site_name: Tarn manual
docs_dir: docs
site_dir: build/site
use_directory_urls: false
theme:
  name: mkdocs  # Debian 12's readthedocs theme lacks some of its scripts.
  highlightjs: false  # The theme would load it from a CDN.
  navigation_depth: 3
  nav_style: dark
extra_css:
  - site.css
markdown_extensions:
  - toc:
      permalink: true
plugins:
  - search
nav:
  - Getting started:
      - Overview: index.md
      - Tutorial: tutorial.md
      - Comparison: comparison.md
      - Installation and upgrades: install.md
      - Containers and Kubernetes: containers.md
      - Helm chart: helm.md
      - Migrating from Redis: redis.md
  - Concepts:
      - Architecture: architecture.md
      - Guarantees: guarantees.md
      - Persistence: persistence.md
      - Replication: replication.md
      - Write quorums: quorums.md
      - Automatic formation and repair: peers.md
      - Cluster: cluster.md
      - Slot migration: moves.md
      - Memory: memory.md
      - What is in the cache?: memory-usage.md
      - Eviction: eviction.md
      - Buffers and tables: buffers.md
      - Value compression: compression.md
      - Tiered storage: cold.md
  - Using:
      - Standalone port: one-server.md
      - Sentinel clients: sentinel.md
      - Databases: databases.md
      - Cross-shard transactions: transactions.md
      - Pipelines: pipelines.md
      - JSON and Bloom filters: json-and-bloom.md
      - Client-side caching: tracking.md
      - Maintenance notifications: notifications.md
      - Hot keys: hot-keys.md
  - Operating:
      - Production setup: production.md
      - Configuration: configuration.md
      - Access control: access.md
      - TLS: tls.md
      - Operations: operations.md
      - Monitoring: monitoring.md
      - Web UI: page.md
      - Health checks: health.md
      - Standby site: sites.md
      - Backup and restore: backup.md
      - Point-in-time recovery: undo.md
      - Troubleshooting: failures.md
  - Reference:
      - Commands: commands.md
      - Options: options.md
      - Metrics: metrics.md
      - INFO fields: info.md
      - UNDO command: undo-command.md
      - Differences from Redis: differences.md
      - Performance: performance.md
      - Compatibility: compatibility.md
      - Glossary: glossary.md
      - Development: development.md
