// A stream with one group and one consumer, while nodes fail. Every acknowledged entry has to come, and
// none comes again once its XACK was answered.
'use strict';

const assert = require('node:assert');

const GROUP = 'readers';
const CONSUMER = 'reader';
const READS_MAX = 2000;

class StreamGroup {
  // command(key, ...args) sends a command to the key's node. attempt(work) answers undefined for an error.
  constructor(command, attempt, key) {
    this.send = (...args) => attempt(() => command(key, ...args));
    this.key = key;
    this.added = [];
    this.seen = new Set();
    this.done = new Set();
    this.looksBack = true; // entries may have been delivered in a reply that did not arrive
    this.hasGroup = false;
  }

  async add(value) {
    if (typeof await this.send('XADD', this.key, '*', 'value', value) === 'string') {
      this.added.push(value);
    }
  }

  async begin() {
    await this.send('XGROUP', 'CREATE', this.key, GROUP, '0', 'MKSTREAM');
    const groups = await this.send('XINFO', 'GROUPS', this.key);
    this.hasGroup = Array.isArray(groups) && groups.length === 1;
  }

  // In RESP3, XREADGROUP returns a map. node-redis makes an object of it, and ioredis a list of pairs.
  entriesOf(reply) {
    return Array.isArray(reply) ? reply[0][1] : reply[this.key];
  }

  // Reads some entries, and acknowledges each.
  async step() {
    if (!this.hasGroup) {
      await this.begin();
      return;
    }
    const reply = await this.send('XREADGROUP', 'GROUP', GROUP, CONSUMER, 'COUNT', '10', 'STREAMS',
      this.key, this.looksBack ? '0' : '>');
    const entries = reply ? this.entriesOf(reply) : [];
    this.looksBack = reply === undefined || (this.looksBack && entries.length > 0);
    for (const [id, [, value]] of entries) {
      assert(!this.done.has(id), `${id} of ${this.key} comes again`);
      this.seen.add(value);
      if (await this.send('XACK', this.key, GROUP, id) === undefined) {
        this.looksBack = true;
      } else {
        this.done.add(id);
      }
    }
  }

  async finish() {
    const isMissing = (value) => !this.seen.has(value);
    for (let i = 0; i < READS_MAX && this.added.some(isMissing); i += 1) {
      await this.step();
      // A read that was given up may have been sent again later.
      this.looksBack = this.looksBack || i % 2 === 1;
    }
    assert.deepStrictEqual(this.added.filter(isMissing), [], `entries of ${this.key} are lost`);
  }
}

module.exports = { StreamGroup };
