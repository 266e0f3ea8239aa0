// plainjob: takes and completes one job after the other, as its synchronous driver requires, without the worker's own
// bookkeeping. It keeps completed jobs, but has no place for their results, so those get a table of their own.
//
// node plainjob.mjs DATABASE
// Answers each line of stdin with `done`: `add N` adds jobs, `work N` completes jobs.

import { createInterface } from 'node:readline';
import Database from 'better-sqlite3';
import { better, defineQueue } from 'plainjob';

const TEXT = 'x'.repeat(200);

const quiet = { error() {}, warn() {}, info() {}, debug() {} };
const database = new Database(process.argv[2]);
const queue = defineQueue({ connection: better(database), logger: quiet });

database.exec('CREATE TABLE results (id INTEGER PRIMARY KEY, result TEXT NOT NULL)');
const insertResult = database.prepare('INSERT INTO results VALUES (?, ?)');
const complete = database.transaction((id, result) => {
  queue.markJobAsDone(id);
  insertResult.run(id, JSON.stringify(result));
});
console.log('ready');

for await (const line of createInterface({ input: process.stdin })) {
  const [verb, text] = line.split(' ');
  const number = Number(text);
  if (verb === 'add') {
    queue.addMany('summarize', Array(number).fill(TEXT));
  } else {
    for (let done = 0; done < number; done += 1) {
      const { id } = queue.getAndMarkJobAsProcessing('summarize');
      JSON.parse(queue.getJobById(id).data);
      complete(id, TEXT);
    }
  }
  console.log('done');
}
queue.close();
