// Adds a flow of two jobs for each line of its standard input, on one connection, and prints how many jobs are stored.
// Usage: node bullmq-flows.js PORT
const { createInterface } = require('readline');
const { FlowProducer, Queue } = require('bullmq');
const Redis = require('ioredis');

(async () => {
  const connection = new Redis({ host: '127.0.0.1', port: Number(process.argv[2]), maxRetriesPerRequest: null });
  const flows = new FlowProducer({ connection });
  const queue = new Queue('flows', { connection });
  for await (const name of createInterface({ input: process.stdin })) {
    await flows.add({ name, queueName: 'flows', children: [{ name, queueName: 'flows' }] });
    console.log(await queue.getJobCountByTypes('wait', 'waiting-children'));
  }
  process.exit(0);
})();
