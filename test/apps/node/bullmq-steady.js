// An application for test/lifecycle, whose type jobQueue describes its output. It adds jobs to a BullMQ queue
// until its standard input ends, and works them off until it is killed.
// Usage: node bullmq-steady.js URL
const { setTimeout: sleep } = require('timers/promises');
const { Queue, Worker } = require('bullmq');
const Redis = require('ioredis');

const report = (err) => console.error(err.message);
const connect = () => new Redis(process.argv[2], { maxRetriesPerRequest: null }).on('error', report);

const work = async (job) => {
  console.log(`ran ${job.data.number}`);
  await sleep(20);
};
new Worker('steady', work, { connection: connect(), concurrency: 5 }).on('error', report);

let ended = false;
process.stdin.on('end', () => (ended = true)).resume();
(async () => {
  const queue = new Queue('steady', { connection: connect(), defaultJobOptions: { removeOnComplete: 100 } }).on('error', report);
  for (let number = 0; !ended; number++) {
    console.log(`adding ${number}`);
    console.log(await queue.add('job', { number }).then(() => `added ${number}`, (err) => `failed ${number} ${err.message}`));
    await sleep(20);
  }
})();
