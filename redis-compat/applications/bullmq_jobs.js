// BullMQ with its default settings. compat/applications.py describes the roles and their output.
'use strict';

const assert = require('node:assert');
const { existsSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Queue, Worker } = require('bullmq');

const BACKLOG = 30;
const [role, port] = process.argv.slice(2);
const connection = { host: '127.0.0.1', port: Number(port) };

function fail(error) {
  console.error(error);
  process.exit(1);
}

const queueRoles = {
  async produce(queue) {
    const kinds = [{}, { delay: 50 }, { priority: 3 }, { attempts: 2 }];
    for (let number = 0; !existsSync('stop'); await sleep(10)) {
      if ((await queue.count()) < BACKLOG) {
        await queue.add('job', { number }, kinds[number % kinds.length]);
        console.log(`added ${number++}`);
      }
    }
  },

  async verify(queue) {
    const { completed, ...others } = await queue.getJobCounts();
    assert.ok(completed > 0);
    assert.deepStrictEqual(Object.entries(others).filter(([, count]) => count > 0), []);
  },

  async workers(queue) {
    console.log(`workers ${(await queue.getWorkers()).length}`);
  },
};

if (role === 'work') {
  const worker = new Worker('jobs', async (job) => {
    await sleep(10);
    if (job.attemptsMade + 1 < job.opts.attempts) {
      throw new Error('This job succeeds when it is retried');
    }
    console.log(`done ${job.data.number}`);
  }, { connection }).on('error', fail);
  process.on('SIGTERM', () => worker.close().catch(fail));
} else {
  const queue = new Queue('jobs', { connection }).on('error', fail);
  queueRoles[role](queue).then(() => queue.close()).catch(fail);
}
