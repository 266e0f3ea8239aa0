// BullMQ: workers with four slots each, and no jobs.
//
// node bullmq-idle.mjs REDIS_URL WORKERS

import { Worker } from 'bullmq';

const [url, count] = process.argv.slice(2);
const { hostname, port } = new URL(url);
const connection = { host: hostname, port: Number(port), maxRetriesPerRequest: null };

for (let started = 0; started < Number(count); started += 1) {
  await new Worker('idle', async () => {}, { connection, concurrency: 4 }).waitUntilReady();
}
console.log('ready');
process.stdin.resume().on('end', () => process.exit(0));
