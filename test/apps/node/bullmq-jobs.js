// A load for test/bench. It adds jobs to a BullMQ queue one by one, works them off, and ends when all are done.
// Usage: node bullmq-jobs.js PORT DATABASE JOBS
const { Queue, Worker } = require('bullmq');
const { connect, run } = require('./check');

const [db, jobs] = process.argv.slice(3).map(Number);
const concurrency = 10; // of producers, and of workers

run(async () => {
  const queue = new Queue('load', { connection: connect({ db }), defaultJobOptions: { removeOnComplete: 100 } });
  const worker = new Worker('load', async (job) => job.data.number, { connection: connect({ db }), concurrency });
  let added = 0;
  let completed = 0;
  const done = new Promise((resolve, reject) => {
    worker.on('completed', () => ++completed === jobs && resolve());
    worker.on('error', reject);
    setTimeout(reject, 120000, new Error('the jobs were not done in two minutes'));
  });
  const produce = async () => {
    while (added < jobs) await queue.add('job', { number: added++, text: 'x'.repeat(64) });
  };
  await Promise.all([done, ...Array.from({ length: concurrency }, produce)]);
  await worker.close();
});
