apiVersion: v2
name: tarn
description: A Redis-compatible data store with automatic failover and sharding
type: application
version: 0.6.0
appVersion: "0.6.0"
keywords: [redis, valkey, cache, database]
