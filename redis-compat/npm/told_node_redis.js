// A cluster client of node-redis with RESP3, which asks for maintenance notifications by itself.
// Arguments: the port of a node, the number of loops that write all the time, and "auto" or "disabled".
// For each line "SLOT PORT" on its input, it waits until its own map has the slot at that port, writes
// to keys of all slots, and prints "done". When the input ends, it prints its errors as JSON.
'use strict';

const readline = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { createCluster } = require('redis');

const [port, loops, mode] = process.argv.slice(2);
const KEYS = 200;
const PAUSE_MS = 2;
const errors = [];
let isRunning = true;

async function writeOnAndOn(client) {
  while (isRunning) {
    await client.incr(`told:${Math.floor(Math.random() * KEYS)}`).catch((error) => errors.push(error.message));
    await sleep(PAUSE_MS);
  }
}

async function main() {
  const client = createCluster({
    rootNodes: [{ url: `redis://127.0.0.1:${port}` }],
    RESP: 3,
    defaults: { maintNotifications: mode },
  });
  client.on('error', (error) => errors.push(`event: ${error.message}`));
  await client.connect();
  const writers = Array.from({ length: Number(loops) }, () => writeOnAndOn(client));
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [slot, owner] = line.split(' ').map(Number);
    while (client.slots[slot]?.master.port !== owner) {
      await sleep(PAUSE_MS);
    }
    for (let i = 0; i < KEYS; i++) {
      await client.incr(`told:${i}`);
    }
    console.log('done');
  }
  isRunning = false;
  await Promise.all(writers);
  console.log(JSON.stringify(errors));
}

main().then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
