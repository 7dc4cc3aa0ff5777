// What the checks of ioredis and node-redis share while nodes fail: writes keys of the tags, and reads a
// stream of each tag as a group, until the input ends; repeats nothing and builds no client anew. Then
// every acknowledged key and entry is read.
'use strict';

const assert = require('node:assert');
const { StreamGroup } = require('./stream_group');

const TIMEOUT_MS = 500;
const PAUSE_MS = 10;
const READ_ATTEMPTS_MAX = 2000;
// Of keys, and of entries: a machine may be so slow that the failures are over before.
const WRITES_MIN = 10;

const pause = (ms) => new Promise((done) => { setTimeout(done, ms); });

// A promise that fails when the other one takes too long, as applications do it.
function within(promise, ms) {
  let timer;
  const late = new Promise((_done, fail) => {
    timer = setTimeout(() => fail(new Error('no answer in time')), ms);
  });
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

// command(key, ...args) sends a command to the key's node.
async function run(client, command, name, tags) {
  let goesOn = true;
  let last = '';
  process.stdin.on('end', () => { goesOn = false; });
  process.stdin.resume();
  const acknowledged = [];
  let errors = 0;
  const attempt = async (work) => {
    try {
      return await within(work(), TIMEOUT_MS);
    } catch (error) {
      errors += 1;
      last = error.message;
      await pause(PAUSE_MS);
      return undefined;
    }
  };
  const groups = new Map(tags.map((tag) => [
    tag, new StreamGroup(command, attempt, `{${tag}}:${name}:stream`)]));
  const entries = () => [...groups.values()].reduce((sum, group) => sum + group.added.length, 0);
  for (let count = 0; goesOn || Math.min(acknowledged.length, entries()) < WRITES_MIN; count += 1) {
    await Promise.all(tags.map(async (tag) => {
      const key = `{${tag}}:${name}:${count}`;
      await groups.get(tag).add(key);
      await groups.get(tag).step();
      if (await attempt(() => client.set(key, key)) === 'OK') {
        acknowledged.push(key);
      }
    }));
  }
  for (const key of acknowledged) {
    let value;
    for (let i = 0; i < READ_ATTEMPTS_MAX && value === undefined; i += 1) {
      value = await attempt(() => client.get(key));
    }
    assert.strictEqual(value, key, `${key} is lost`);
  }
  for (const group of groups.values()) {
    await group.finish();
  }
  console.log(`${acknowledged.length} acknowledged, ${entries()} entries of streams, ${errors} errors: ${last}`);
}

module.exports = { run, within };
