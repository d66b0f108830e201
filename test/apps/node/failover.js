// Writes through Sentinels until the input ends, and prints what was acknowledged.
const Redis = require('ioredis');
const { truth, run } = require('./check');

const [role, password, ...ports] = process.argv.slice(2);
const connect = (options) =>
  new Redis({ name: 'mymaster', sentinels: ports.map((port) => ({ host: '127.0.0.1', port: +port })), sentinelPassword: password || undefined, ...options })
    .on('error', () => {});

run(async () => {
  const db = connect({ failoverDetector: true });
  const reader = connect({ role });
  let running = true;
  process.stdin.on('end', () => (running = false)).resume();
  for (let i = 0; running; i++) {
    await db.sadd('done', i).then(() => console.log(i), () => {});
    await reader.scard('done').catch(() => {});
    await new Promise((r) => setTimeout(r, 1));
  }
  truth((await reader.scard('done')) > 0, 'the reader sees the writes');
});
