// Runs batches of commands with the cluster client of ioredis or node-redis: see compat/moves_clients.py.
// The arguments are the library's name, the seconds that a command may take, and the ports of the nodes.
'use strict';

const readline = require('node:readline');
const { within } = require('./failures');

const [library, seconds, ...ports] = process.argv.slice(2);

// Each answers a function that sends a command. Its first argument is the key.
const libraries = {
  async ioredis() {
    const { Cluster } = require('ioredis');
    const client = new Cluster(ports.map((port) => ({ host: '127.0.0.1', port: Number(port) })));
    client.on('error', () => {});
    return ([name, ...args]) => client.call(name.toLowerCase(), ...args);
  },
  async 'node-redis'() {
    const { createCluster } = require('redis');
    const client = createCluster({ rootNodes: ports.map((port) => ({ url: `redis://127.0.0.1:${port}` })) });
    client.on('error', () => {});
    const connected = client.connect();
    connected.catch(() => {}); // The commands tell of it.
    return (command) => connected.then(() => client.sendCommand(command[1], false, command));
  },
};

async function main() {
  const send = await libraries[library]();
  const answer = (command) => within(send(command), 1000 * Number(seconds))
    .catch((error) => ({ error: String(error.message) }));
  for await (const line of readline.createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await Promise.all(JSON.parse(line).map(answer))));
  }
}

main().then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
