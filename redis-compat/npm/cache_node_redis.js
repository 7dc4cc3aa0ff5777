// A reader of compat/caches.py with the client-side cache of node-redis.
'use strict';

const { createClient, createCluster } = require('redis');
const { serve } = require('./cache_reader');

serve(async (ports) => {
  const isCluster = ports.length > 1;
  const options = { RESP: 3, clientSideCache: {} };
  const socket = { reconnectStrategy: false };
  const nodes = ports.map((port) => ({ url: `redis://127.0.0.1:${port}` }));
  const client = isCluster
    ? createCluster({ ...options, rootNodes: nodes, defaults: { socket } })
    : createClient({ ...options, ...nodes[0], socket });
  client.on('error', () => {});
  await client.connect();
  return {
    async read(keys) {
      for (const node of isCluster ? client.masters : [null]) {
        await (node ? await client.nodeClient(node) : client).ping();
      }
      const before = client.clientSideCache.stats().hitCount;
      const values = [];
      for (const key of keys) {
        values.push(await client.get(key));
      }
      return { values, hits: Math.max(0, client.clientSideCache.stats().hitCount - before) };
    },
    close: () => client.destroy(),
  };
});
