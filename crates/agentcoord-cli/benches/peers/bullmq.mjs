// BullMQ: a worker that only returns a result, on jobs with priorities. Completed jobs are kept, as they are by default.
//
// node bullmq.mjs REDIS_URL CONCURRENCY
// Answers each line of stdin with `done`: `add N` adds jobs, `work N` completes jobs.

import { createInterface } from 'node:readline';
import { Queue, Worker } from 'bullmq';

const [url, concurrency] = process.argv.slice(2);
const { hostname, port } = new URL(url);
const connection = { host: hostname, port: Number(port), maxRetriesPerRequest: null };
const PRIORITIES = 5;
const CHUNK = 1000;
const TEXT = 'x'.repeat(200);

const queue = new Queue('bench', { connection });

async function add(number) {
  for (let from = 0; from < number; from += CHUNK) {
    const jobs = Array.from({ length: Math.min(CHUNK, number - from) }, (_, at) => ({
      name: 'summarize',
      data: TEXT,
      opts: { priority: 1 + (at % PRIORITIES) },
    }));
    await queue.addBulk(jobs);
  }
}

let left = 0;
let ended = () => {};
const worker = new Worker('bench', async () => TEXT, { connection, concurrency: Number(concurrency), autorun: false });
worker.on('completed', () => {
  left -= 1;
  if (left === 0) {
    ended();
  }
});
worker.on('error', (error) => {
  console.error(error);
  process.exit(1);
});

await worker.waitUntilReady();
await worker.pause();
console.log('ready');

for await (const line of createInterface({ input: process.stdin })) {
  const [verb, number] = line.split(' ');
  if (verb === 'add') {
    await add(Number(number));
    console.log('done');
    continue;
  }
  left = Number(number);
  const end = new Promise((resolve) => {
    ended = resolve;
  });
  worker.resume();
  await end;
  console.log('done');
  // Jobs beyond the number are not counted; they end before the next line is read.
  await worker.pause();
}
process.exit(0);
