// BullMQ: the time from a handler's return until `waitUntilFinished` has the result.
//
// node bullmq-wait.mjs REDIS_URL
// Answers each line `wait N` on stdin with a JSON array of N times in seconds.

import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, QueueEvents, Worker } from 'bullmq';

const { hostname, port } = new URL(process.argv[2]);
const connection = { host: hostname, port: Number(port), maxRetriesPerRequest: null };
const WORK_MS = 5;
const TEXT = 'x'.repeat(200);

let finished = 0;
async function summarize() {
  await sleep(WORK_MS);
  finished = performance.now();
  return TEXT;
}

const queue = new Queue('wait', { connection });
const events = new QueueEvents('wait', { connection });
const worker = new Worker('wait', summarize, { connection });
await Promise.all([events.waitUntilReady(), worker.waitUntilReady()]);
console.log('ready');

for await (const line of createInterface({ input: process.stdin })) {
  const count = Number(line.split(' ')[1]);
  const seconds = [];
  while (seconds.length < count) {
    const job = await queue.add('summarize', TEXT);
    await job.waitUntilFinished(events);
    seconds.push((performance.now() - finished) / 1000);
  }
  console.log(JSON.stringify(seconds));
}
process.exit(0);
