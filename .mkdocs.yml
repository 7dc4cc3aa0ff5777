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
  - Overview: index.md
  - Start:
      - Get Tarn: install.md
      - One server in five minutes: first-server.md
      - Replace Redis: redis.md
      - Development and CI: development.md
  - Use:
      - Clients and frameworks: clients.md
      - Caches: caches.md
      - A semantic cache: semantic-cache.md
      - Queues and locks: queues.md
      - Undo a mistake: undo.md
  - Run:
      - Three nodes: three-nodes.md
      - Shards: shards.md
      - Containers and Kubernetes: containers.md
      - Security: security.md
      - Sizing and monitoring: monitoring.md
      - Backups: backup.md
      - Upgrades: upgrades.md
  - Reference:
      - When something is wrong:
          - Alerts and diagnosis: operations.md
          - Troubleshooting: failures.md
      - Commands and features:
          - Commands: commands.md
          - Differences from Redis: differences.md
          - Standalone port: one-server.md
          - Cross-shard transactions: transactions.md
          - Sentinel clients: sentinel.md
          - Client-side caching and notifications: tracking.md
          - JSON and Bloom filters: json-and-bloom.md
          - Search: search.md
          - Hot keys: hot-keys.md
      - Server:
          - Options: options.md
          - Configuration: configuration.md
          - Packages, service and image: service.md
          - Access control and TLS: access.md
          - Persistence: persistence.md
          - Memory: memory.md
          - Eviction, compression and tiered storage: eviction.md
          - Point-in-time recovery: undo-command.md
          - Backup and restore details: restore.md
          - Redis files and migration: migration.md
          - Health checks, metrics and web UI: health.md
          - Metrics: metrics.md
          - INFO fields: info.md
      - Cluster:
          - Guarantees: guarantees.md
          - Replication and failover: architecture.md
          - Cluster administration: cluster.md
          - Slot migration: moves.md
          - Standby site: sites.md
          - Helm chart: helm.md
      - Project:
          - Comparison: comparison.md
          - Performance: performance.md
          - Compatibility and platforms: compatibility.md
          - Glossary: glossary.md
