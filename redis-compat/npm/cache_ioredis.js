// A reader of compat/caches.py with ioredis, which has no cache of its own. As its users do, this
// keeps a Map, and has invalidations sent to a subscriber. It uses BCAST, and listens on every node.
// Only RESP2 delivers invalidations as messages of a channel. ioredis ignores the pushes of RESP3.
'use strict';

const Redis = require('ioredis');
const { serve } = require('./cache_reader');

async function connect(port, values, opened) {
  const options = { port, host: '127.0.0.1', protocol: 2, retryStrategy: null };
  const [reader, subscriber] = [0, 1].map(() => new Redis(options));
  for (const client of [reader, subscriber]) {
    client.on('error', () => {});
    opened.push(client);
  }
  subscriber.on('messageBuffer', (_channel, keys) => {
    (keys || [...values.keys()]).forEach((key) => values.delete(key.toString()));
  });
  const id = await subscriber.client('ID');
  await subscriber.subscribe('__redis__:invalidate');
  await reader.client('TRACKING', 'on', 'REDIRECT', id, 'BCAST', 'PREFIX', '{');
  return { reader, subscriber };
}

// Reads the key from the node that has it.
async function fetch(nodes, key) {
  let [{ reader }] = nodes.values();
  for (;;) {
    try {
      return await reader.get(key);
    } catch (error) {
      const [, kind, port] = /^(MOVED|ASK) .*:(\d+)$/.exec(error.message);
      ({ reader } = nodes.get(Number(port)));
      if (kind === 'ASK') {
        await reader.asking();
      }
    }
  }
}

serve(async (ports) => {
  const values = new Map(); // of promises: an invalidation that overtakes a reply removes it
  const nodes = new Map();
  const opened = [];
  return {
    async read(keys) {
      for (const port of ports) {
        nodes.set(port, nodes.get(port) || await connect(port, values, opened));
        await nodes.get(port).subscriber.ping();
      }
      const answer = { values: [], hits: 0 };
      for (const key of keys) {
        answer.hits += Number(values.has(key));
        const value = values.get(key) || fetch(nodes, key);
        values.set(key, value);
        answer.values.push(await value);
      }
      return answer;
    },
    close: () => opened.forEach((client) => client.disconnect()),
  };
});
