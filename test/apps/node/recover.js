// Increments the key that has the library's name through the Sentinels at the given ports, until the input ends.
const [library, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: +port }));
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const ignore = () => {};

const connect = {
  ioredis: () => new (require('ioredis'))({ name: 'mymaster', sentinels, failoverDetector: true, sentinelCommandTimeout: 500 }).on('error', ignore),
  'node-redis': () => require('@redis/client').createSentinel({ name: 'mymaster', sentinelRootNodes: sentinels }).on('error', ignore).connect(),
};

process.stdin.on('end', () => process.exit(0)).resume();
process.on('unhandledRejection', ignore);
(async () => {
  for (const db = await connect[library](); ; await sleep(20)) {
    await Promise.race([db.incr(library).catch(ignore), sleep(500)]);
  }
})();
