// Uses ioredis against the server on the port in argv[2], in the protocol in argv[3].
'use strict';

const assert = require('node:assert');
const Redis = require('ioredis');
const tls = require('./tls');

const port = Number(process.argv[2]);
const protocol = Number(process.argv[3]);

function connect(options) {
  return new Redis({ port, host: '127.0.0.1', protocol, tls, db: 9, maxRetriesPerRequest: 1, ...options });
}

async function keys(client) {
  assert.strictEqual(await client.set('key', 'value', 'EX', 100, 'NX'), 'OK');
  assert.strictEqual(await client.set('key', 'other', 'NX'), null);
  assert.strictEqual(await client.get('key'), 'value');
  assert.ok(await client.ttl('key') > 90);
  const binary = Buffer.from([0, 13, 10, 255, 34]);
  await client.set('binary', binary);
  assert.deepStrictEqual(await client.getBuffer('binary'), binary);
  assert.strictEqual(await client.incrby('counter', 5), 5);
  assert.strictEqual(await client.incrbyfloat('counter', 0.5), '5.5');
  await assert.rejects(client.incr('key'), /not an integer or out of range/);
  await client.mset({ a: '1', b: '2' });
  assert.deepStrictEqual(await client.mget('a', 'missing', 'b'), ['1', null, '2']);
  await client.hset('hash', { field: 'value', number: 7 });
  assert.deepStrictEqual(await client.hgetall('hash'), { field: 'value', number: '7' });
  await assert.rejects(client.get('hash'), /WRONGTYPE/);
  const big = 'x'.repeat(1 << 20);
  await client.set('big', big);
  assert.strictEqual(await client.get('big'), big);
}

async function scans(client) {
  const pipeline = client.pipeline();
  for (let i = 0; i < 1000; i++) {
    pipeline.set(`scan:${i}`, i);
  }
  assert.strictEqual((await pipeline.exec()).length, 1000);
  const found = new Set();
  for await (const names of client.scanStream({ match: 'scan:*', count: 50 })) {
    names.forEach((name) => found.add(name));
  }
  assert.strictEqual(found.size, 1000);
}

async function transactions(client) {
  const results = await client.multi().set('t', '1').incr('t').hget('t', 'f').exec();
  assert.deepStrictEqual(results.slice(0, 2), [[null, 'OK'], [null, 2]]);
  assert.match(results[2][0].message, /WRONGTYPE/);
  await client.watch('t');
  const other = connect();
  await other.set('t', 'changed');
  assert.strictEqual(await client.multi().set('t', 'mine').exec(), null);
  await other.quit();
}

async function messages(client) {
  const subscriber = connect();
  const received = [];
  subscriber.on('message', (channel, text) => received.push([channel, text]));
  subscriber.on('pmessage', (pattern, channel, text) => received.push([pattern, channel, text]));
  await subscriber.subscribe('news', 'other');
  await subscriber.psubscribe('n*');
  assert.strictEqual(await client.publish('news', 'hello'), 2);
  while (received.length < 2) {
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  assert.deepStrictEqual(received, [['news', 'hello'], ['n*', 'news', 'hello']]);
  await subscriber.quit();
}

async function users(client) {
  await client.acl('SETUSER', 'io', 'reset', 'on', '>secret', '~io:*', '+@all');
  const user = connect({ username: 'io', password: 'secret' });
  assert.strictEqual(await user.acl('WHOAMI'), 'io');
  assert.strictEqual(await user.set('io:key', 'value'), 'OK');
  await assert.rejects(user.get('key'), /NOPERM/);
  await assert.rejects(user.auth('io', 'wrong'), /WRONGPASS/);
  await user.quit();
  assert.strictEqual(await client.acl('DELUSER', 'io'), 1);
}

async function main() {
  const client = connect({ connectionName: 'check' });
  await client.flushdb();
  assert.strictEqual(await client.client('GETNAME'), 'check');
  // ioredis silently falls back to RESP2 if the server refuses HELLO 3.
  assert.match(await client.client('INFO'), new RegExp(` resp=${protocol}\\b`));
  for (const part of [keys, scans, transactions, messages, users]) {
    await part(client);
  }
  assert.match(await client.info('server'), /redis_version:8\./);
  await client.quit();
}

main().then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
