// Uses ioredis' cluster client, on the cluster of the node on the port in argv[2], in the protocol in
// argv[3]. The other arguments are hash tags, whose slots migrate meanwhile. Exits with 0 if nothing was
// lost or refused.
'use strict';

const assert = require('node:assert');
const { Cluster } = require('ioredis');

const port = Number(process.argv[2]);
const protocol = Number(process.argv[3]);
const tags = process.argv.slice(4);
const MILLISECONDS = 1000;

async function main() {
  const client = new Cluster([{ host: '127.0.0.1', port }], { redisOptions: { protocol } });
  assert.match(await client.client('INFO'), new RegExp(` resp=${protocol}\\b`));
  const until = Date.now() + MILLISECONDS;
  let rounds = 0;
  for (const tag of tags) {
    await client.del(`{${tag}}:io`);
  }
  while (rounds === 0 || Date.now() < until) {
    rounds += 1;
    await Promise.all(tags.map(async (tag) => {
      assert.strictEqual(await client.incr(`{${tag}}:io`), rounds);
      await client.set(`{${tag}}:io:${rounds % 10}`, rounds);
      assert.strictEqual(await client.get(`{${tag}}:io:${rounds % 10}`), String(rounds));
      await client.set(`io:${tag}:${rounds % 10}`, 'x');
    }));
  }
  for (const tag of tags) {
    assert.strictEqual(await client.get(`{${tag}}:io`), String(rounds));
  }
  await client.quit();
}

main().then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
