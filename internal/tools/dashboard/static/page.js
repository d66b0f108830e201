'use strict';
// The overview, and what the other scripts share. Everything that comes from nodes or users is set as text, never as HTML.

const $ = id => document.getElementById(id);
const make = (tag, props = {}, ...kids) => {
  const e = Object.assign(document.createElement(tag), props);
  e.append(...kids);
  return e;
};
const SLOTS = 16384;
let picture = null, actions = [], events = [], slow = [], openings = 0;

// Fills a select with [value, label] pairs, and keeps the choice. An unchanged list is left alone, so
// that it stays open.
function offer(select, choices) {
  const text = JSON.stringify(choices), chosen = select.value;
  if (select.offered === text) return;
  select.offered = text;
  select.replaceChildren(...choices.map(([value, label]) => make('option', { value, selected: String(value) === chosen }, label)));
}

// Returns a function that runs one piece of work at a time: new work aborts the signal of the old. note
// shows errors, and the optional button stops the work.
function task(note, stop) {
  let running;
  if (stop) stop.onclick = () => running.abort();
  return async work => {
    running?.abort();
    const mine = running = new AbortController();
    note.classList.remove('error');
    if (stop) stop.hidden = false;
    try {
      await work(mine.signal);
    } catch (err) {
      if (mine !== running) return;
      note.classList.toggle('error', !mine.signal.aborted);
      note.textContent = mine.signal.aborted ? `Stopped. ${note.textContent}` : sentence(err.message);
    }
    if (stop && mine === running) stop.hidden = true;
  };
}

const sentence = text => text.trim().replace(/^./, c => c.toUpperCase());
const onSubmit = (id, handler) => $(id).onsubmit = e => { e.preventDefault(); handler(); };

// Names -----------------------------------------------------------------------

// Nodes on one machine are known by their ports, and those with one port by their hosts.
const cut = addr => [addr.slice(0, addr.lastIndexOf(':')), addr.slice(addr.lastIndexOf(':') + 1)];
const name = addr => {
  picture.distinct ??= [0, 1].map(i => new Set(picture.nodes.map(n => cut(n.addr)[i])).size);
  const [hosts, ports] = picture.distinct;
  return hosts === 1 ? cut(addr)[1] : ports === 1 ? cut(addr)[0] : addr;
};
const byId = id => picture.nodes.find(n => n.id === id || n.addr === id);
const who = id => { const n = byId(id); return n ? name(n.addr) : id.length === 40 ? id.slice(0, 8) : id; };

const number = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 }).format;
const bytes = n => {
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  let i = 0;
  while (n >= 1000 && i < units.length - 1) { n /= 1000; i++; }
  return `${n >= 100 || i === 0 ? Math.round(n) : n.toFixed(1)} ${units[i]}`;
};
const span = s => s < 90 ? `${s} s` : s < 5400 ? `${Math.round(s / 60)} min` : s < 172800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} days`;
const clock = ms => new Date(ms).toLocaleTimeString('en-GB', { hour12: false }) + '.' + String(ms % 1000).padStart(3, '0').slice(0, 1);

const micros = us => us < 1000 ? `${us < 10 ? us.toFixed(1) : Math.round(us)} µs` : us < 1e6 ? `${(us / 1000).toFixed(us < 1e5 ? 1 : 0)} ms` : `${(us / 1e6).toFixed(1)} s`;
const count = (n, noun) => `${n < 100000 ? n.toLocaleString('en') : number(n)} ${noun}${n === 1 ? '' : 's'}`;

// A shard's colour follows from its place in slot order, so it survives a failover. The hues run from teal to
// violet, because red, amber and green are reserved for health.
const hue = shard => Math.round(195 + 130 * (shard.slots.length ? picture.shards.indexOf(shard) / picture.shards.filter(s => s.count).length : 0));

// Overview --------------------------------------------------------------------

function draw() {
  const p = picture, verdict = $('verdict');
  if (verdict.textContent !== p.verdict) verdict.textContent = p.verdict;
  verdict.className = p.slow && p.level === 'ok' ? 'warning' : p.level;
  document.title = (verdict.className === 'ok' ? '' : '● ') + 'Skein';
  findings(p.findings || [], p.verdict);

  const band = $('band'), parts = [];
  band.hidden = $('slots').hidden = !p.cluster;
  const at = (first, last, title) => {
    const i = make('i', { title });
    i.style.left = 100 * first / SLOTS + '%';
    i.style.width = 100 * (last - first + 1) / SLOTS + '%';
    return i;
  };
  for (const s of p.shards) {
    const primary = p.nodes[s.primary];
    for (const [first, last] of s.slots) {
      const i = at(first, last, `${first}-${last}: ${name(primary.addr)}${primary.state === 'ok' ? '' : ` (${primary.state})`}`);
      i.style.setProperty('--hue', hue(s));
      i.classList.toggle('down', health(primary) !== 'ok' && health(primary) !== 'warning' && primary.state !== 'no access');
      parts.push(i);
    }
  }
  for (const m of [...(p.moves || []).map(m => ({ ...m, slots: [m.slot, m.slot] })), ...(p.migrations || [])]) {
    const [first, last] = m.slots;
    const i = at(first, last, `${first === last ? first : `${first}-${last}`} migrating from ${who(m.from)} to ${who(m.to)}`);
    i.className = 'move';
    parts.push(i);
  }
  band.replaceChildren(...parts);
  band.setAttribute('aria-label', p.shards.map(s => `${name(p.nodes[s.primary].addr)} has ${s.count} slots`).join(', '));

  const box = $('shards');
  box.className = p.nodes.length > 30 ? 'many' : '';
  const focus = document.activeElement?.dataset?.addr;
  const replaced = p.shards.filter(s => p.nodes[s.primary].succeededBy);
  box.replaceChildren(...p.shards.filter(s => !replaced.includes(s)).map(s => {
    const primary = p.nodes[s.primary];
    const former = replaced.filter(r => p.nodes[r.primary].succeededBy === primary.id).flatMap(r => [...r.replicas, r.primary]);
    const card = make('div', { className: 'shard' },
      make('h2', {}, make('span', { textContent: p.cluster ? slotsOf(s) : 'Standalone server' }),
        make('span', { textContent: primary.up ? count(primary.keys, 'key') : '' })),
      ...(p.unsharded || []).filter(d => d.node === primary.addr).map(d => make('h2', {},
        make('span', { textContent: `Unsharded database ${d.number}` }), make('span', { textContent: primary.up ? count(d.keys, 'key') : '' }))),
      metrics(primary), row(primary), ...[...s.replicas, ...former].map(i => row(p.nodes[i])));
    card.style.setProperty('--hue', hue(s));
    return card;
  }), ...p.nodes.filter(n => n.witness).map(n => {
    const card = make('div', { className: 'shard' }, make('h2', {}, make('span', { textContent: 'Witness' })), row(n));
    card.style.setProperty('--hue', hue({ slots: [] }));
    return card;
  }));
  if (focus) box.querySelector(`[data-addr="${CSS.escape(focus)}"]`)?.focus({ preventScroll: true });
  if ($('node').open) drawPanelHead();
}

function slotsOf({ count: n, slots }) {
  const ranges = slots.slice(0, 3).map(([first, last]) => first === last ? first : `${first}-${last}`);
  return count(n, 'slot') + (n ? `: ${ranges.join(', ')}${slots.length > 3 ? ', …' : ''}` : '');
}

// The list is redrawn only when it changes, so that a command stays selected for copying.
function findings(list, verdict) {
  const text = JSON.stringify(list);
  if (findings.shown === text) return;
  findings.shown = text;
  $('advice').replaceChildren(...list.map(f => make('li', { className: f.level },
    ...(list.length > 1 || f.text !== verdict ? [make('b', { textContent: f.text })] : []), make('p', { textContent: f.advice }),
    ...(f.command ? [make('code', { textContent: f.command })] : []))));
}

function metrics(n) {
  const item = (label, title, value, className = '') => make('div', { title }, make('dt', { textContent: label }), make('dd', { textContent: n.up && value || '–', className }));
  return make('dl', { className: 'metrics' },
    item('Ops/s', 'Commands per second', number(n.ops)),
    item('Mean latency', 'How long recent commands ran and waited at this node, without the network', n.latencyMicros !== undefined && micros(n.latencyMicros)),
    item('Hit rate', 'Share of recent lookups that found their key', n.hitRate !== undefined && `${Math.round(100 * n.hitRate)}%`),
    item('Persistence', 'State of the append-only file, or of snapshots if there is none', n.persistence, /fail/.test(n.persistence) ? 'trouble' : ''));
}

const role = n => n.replica ? 'Replica' : n.witness ? 'Witness' : n.succeededBy ? 'Former primary' : 'Primary';

// An outage has one finding, at its cause. The other nodes that it keeps from serving are not healthy either.
function health(n) {
  if (n.state === 'down') return 'down';
  if (n.level !== 'ok') return n.level;
  if (n.refuses) return 'alarm';
  return n.suspect || !['ok', 'in sync'].includes(n.state) ? 'warning' : 'ok';
}

function row(n) {
  const state = health(n);
  const what = n.state === 'ok' ? role(n).toLowerCase() : n.state === 'in sync' && n.lag ? `${bytes(n.lag)} behind` : n.succeededBy ? 'down, was primary' : n.state;
  const b = make('button', { className: `node ${n.replica ? 'replica' : ''} ${state}`, title: `${n.addr}: ${n.kind || n.error}` },
    make('span', { className: 'dot' }), make('b', { textContent: name(n.addr) }),
    make('small', { textContent: what }),
    make('small', { textContent: n.up ? bytes(n.memory) + (n.maxMemory ? ` of ${bytes(n.maxMemory)}` : '') : '' }),
    make('small', { textContent: n.up ? count(n.clients, 'client') : '' }));
  if (n.up && n.compressionSaved) b.append(make('small', { className: 'saved', textContent: `Compression saves ${bytes(n.compressionSaved)}` }));
  if (n.up && n.onDisk) b.append(make('small', { className: 'saved', textContent: `${bytes(n.onDisk)} of values on disk` }));
  b.dataset.addr = n.addr;
  b.setAttribute('aria-label', `${role(n).toLowerCase()} ${name(n.addr)}, ${what}`);
  b.onclick = () => look(n.addr);
  return b;
}

// Events ----------------------------------------------------------------------

const kinds = { cluster: 'Cluster', slots: 'Slot migration', replication: 'Replication', admin: 'Administration', refused: 'Refused commands', server: 'Server' };
let hidden = new Set();
// Events that are shown in bold.
const key = /^(election won|this node is a primary now|node failed|cluster state)/;

function filters() {
  $('filter').replaceChildren(...Object.keys(kinds).map(kind => {
    const b = make('button', { textContent: kinds[kind] });
    b.setAttribute('aria-pressed', !hidden.has(kind));
    b.onclick = () => {
      hidden.has(kind) ? hidden.delete(kind) : hidden.add(kind);
      localStorage.setItem('hidden', JSON.stringify([...hidden]));
      filters();
      drawEvents();
    };
    return b;
  }));
}

const entry = (e, className, text, by) => make('li', { className },
  make('time', { textContent: clock(e.at), dateTime: new Date(e.at).toISOString() }),
  make('small', { textContent: e.kind }), make('span', { textContent: text }), make('small', { textContent: `seen by ${by}` }));

// What several nodes saw within two seconds is one line.
function drawEvents() {
  if (!picture) return;
  const lines = [];
  for (const e of events) {
    if (hidden.has(e.kind)) continue;
    const same = lines.slice(-40).find(l => l.summary === e.summary && l.kind === e.kind && e.at - l.at < 2000);
    if (same) same.seen.add(e.by);
    else lines.push({ ...e, seen: new Set([e.by]) });
  }
  $('quiet').hidden = lines.length > 0;
  $('events').replaceChildren(...lines.slice(-300).reverse().map(l => {
    const by = l.seen.size > 1 ? `${l.seen.size} nodes` : name(l.by);
    return entry(l, (l.alarm ? 'alarm ' : '') + (key.test(l.text) ? 'key' : ''), l.summary, by);
  }), ...lines.length > 300 ? [make('li', { textContent: 'Earlier events are not shown.' })] : []);
  $('slow-section').hidden = slow.length === 0;
  $('slow').replaceChildren(...slow.toReversed().map(e => entry(e, '', e.text + (e.other ? ` (client ${e.other})` : ''), name(e.by))));
}

// One node --------------------------------------------------------------------

// Buttons that have not changed are left alone, so that they keep the focus.
function drawPanelHead() {
  const { addr } = $('node'), n = byId(addr), bar = $('node-buttons'), fresh = n ? buttons(n) : [], shown = JSON.stringify([addr, fresh.map(b => b.textContent)]);
  $('node-name').textContent = `${n ? role(n) : 'Former node'} ${addr}`;
  if (bar.shown !== shown) bar.replaceChildren(...fresh);
  bar.shown = shown;
}

async function look(addr) {
  const n = byId(addr), box = $('node');
  box.addr = addr;
  drawPanelHead();
  if (!box.open) box.showModal();
  const opening = ++openings, shown = () => box.open && opening === openings;
  const facts = make('div', {}, make('p', { textContent: 'Loading…' }));
  $('node-body').replaceChildren(facts, ...comparison());
  while (shown()) {
    try {
      const answer = await fetch('node?addr=' + encodeURIComponent(addr), { headers: { 'X-Skein-Token': token } });
      if (!answer.ok) throw new Error(await answer.text());
      facts.replaceChildren(...details(byId(addr) ?? n, await answer.json()));
    } catch (err) {
      facts.replaceChildren(make('p', { textContent: err.message }));
    }
    await new Promise(done => setTimeout(done, 3000));
  }
}

// A cell is text or an element.
const tableRow = cells => make('tr', {}, ...cells.map(c => make('td', {}, c ?? '')));
const grid = (head, rows, className = '') => make('table', { className }, make('tr', {}, ...head.map(c => make('th', { scope: 'col' }, c))), ...rows.map(tableRow));
const table = (title, head, rows, none) => [make('h3', {}, title), rows.length ? grid(head, rows) : make('p', {}, none)];

function line(points, what) {
  const most = Math.max(1, ...points.map(p => p[what]));
  const svg = document.createElementNS('http://www.w3.org/2000/svg', 'svg');
  svg.setAttribute('class', 'line');
  svg.setAttribute('viewBox', `0 0 ${Math.max(points.length - 1, 1)} 50`);
  svg.setAttribute('preserveAspectRatio', 'none');
  const path = document.createElementNS('http://www.w3.org/2000/svg', 'path');
  path.setAttribute('d', points.map((p, i) => `${i ? 'L' : 'M'}${i} ${48 - 46 * p[what] / most}`).join(''));
  svg.append(path);
  return svg;
}

function details(n, d) {
  const parts = [make('h3', { textContent: `${n.kind}, up for ${span(n.uptime)}, ${count(n.keys, 'key')}` }), metrics(n)];
  if (d.redacted) parts.push(make('p', { textContent: 'Keys, values and settings are hidden because the server requires a password. To see them, set metrics-password or metrics-token and log in. With skein up, open the URL that it printed.' }));
  if (d.history.length > 1) {
    for (const [what, title] of [['ops', 'Operations per second'], ['memory', 'Memory']]) {
      const most = Math.max(...d.history.map(p => p[what]));
      parts.push(make('h3', { textContent: `${title} in the last ${span(d.history.at(-1).at - d.history[0].at)}, peak ${what === 'ops' ? number(most) : bytes(most)}` }), line(d.history, what));
    }
  }
  parts.push(...table('Slowest commands since the server started, by run time', ['Command', 'p50', 'p99', 'p99.9'], d.latency.map(l => [l.command.toUpperCase(), micros(l.p50), micros(l.p99), micros(l.p999)]), 'No commands yet.'),
    ...table('Recent slow commands', ['Command', 'Client', 'Time'], d.slow.sort((a, b) => b.micros - a.micros).map(s => [s.command, s.client, micros(s.micros)]), 'No slow commands.'),
    ...table(`Largest keys (${d.sampled} sampled)`, ['Key', 'Type', 'Memory'], d.big.map(k => [k.name, k.kind, bytes(k.bytes)]), 'No keys.'));
  const heat = h => h.micros ? `${(h.micros / 1000).toFixed(1)} ms` : `${h.share}% of commands`;
  if (d.hot.length) parts.push(...table('Hot keys', ['Key', 'Load'], d.hot.map(h => [h.key, heat(h)]), ''));
  if (d.slots.length && picture.cluster) parts.push(...table('Hot slots', ['Slot', 'Load'], d.slots.map(h => [h.slot, heat(h)]), ''));
  parts.push(...table('Clients that use the most memory', ['Client', 'Last command', 'Idle', 'Memory'], d.clients.map(c => [c.name || c.addr, c.command, span(c.idle), bytes(c.memory)]), 'No clients.'));
  return parts;
}

function comparison() {
  const more = make('button', { textContent: 'Compare settings across nodes' }), list = make('div');
  more.onclick = async () => {
    const all = await (await fetch('differences', { headers: { 'X-Skein-Token': token } })).json();
    list.replaceChildren(...table('Settings that differ', ['Setting', 'Values'], all.map(s => [s.name, Object.entries(s.values).map(([a, v]) => `${name(a)}: ${v || '""'}`).join('\n')]), 'All nodes have the same settings.'));
  };
  return [make('h3'), more, list];
}

// Buttons ---------------------------------------------------------------------

// The token comes with the address, and goes from it at once.
const token = new URLSearchParams(location.hash.slice(1)).get('token') || sessionStorage.getItem('token') || '';
if (token) {
  sessionStorage.setItem('token', token);
  history.replaceState(null, '', location.pathname + (location.hash.includes('token=') ? '' : location.hash));
}
// A new address that differs only in its token does not load the page by itself.
addEventListener('hashchange', () => { if (location.hash.includes('token=')) location.reload(); });

function say(text) {
  const box = $('said');
  (document.querySelector('dialog[open]') ?? document.body).append(box); // an open panel covers all else
  box.textContent = text;
  box.className = 'on';
  clearTimeout(say.later);
  say.later = setTimeout(() => box.className = '', 6000);
}

async function act(args) {
  const answer = await fetch('do', { method: 'POST', headers: { 'X-Skein-Token': token }, body: JSON.stringify(args) }).catch(() => null);
  say(!answer ? 'The dashboard\'s server does not answer.' : answer.ok ? await answer.json() : await answer.text());
}

const labels = {
  pause: 'Pause', resume: 'Resume', cut: 'Disconnect', join: 'Reconnect', restart: 'Restart', kill: 'Kill', start: 'Start', failover: 'Promote to primary', move: 'Move 1,000 slots here', load: 'Start test load', quiet: 'Stop test load',
};

function buttons(n) {
  if (!token) return [];
  const fits = { start: !n.up, failover: n.replica && n.up, move: !n.replica && !n.witness && n.up && picture.cluster };
  return Object.keys(labels).filter(a => actions.includes(a) && fits[a] !== false && !['load', 'quiet'].includes(a)).map(a => {
    const b = make('button', { textContent: labels[a] });
    b.onclick = () => act({ action: a, node: n.addr });
    return b;
  });
}

$('close').onclick = () => $('node').close();
$('node').onclose = () => $('shards').querySelector(`[data-addr="${CSS.escape($('node').addr)}"]`)?.focus(); // the opener has been redrawn
$('node').onclick = e => { if (e.target === $('node')) $('node').close(); };

// Live ------------------------------------------------------------------------

// A server that hangs, or whose machine is gone, closes no connection. It only misses its beats, which come every 2 s.
function heard() {
  document.body.classList.remove('stale');
  $('link').className = 'on';
  clearTimeout(heard.later);
  heard.later = setTimeout(lost, 5000);
}

function lost() {
  document.body.classList.add('stale');
  document.title = '● Skein';
  $('link').className = '';
  $('verdict').textContent = 'The dashboard\'s server does not answer. Reconnecting…';
  $('verdict').className = 'alarm';
}

// This calls the other scripts, so it waits until they have run.
addEventListener('DOMContentLoaded', () => {
  const live = new EventSource('live');
  live.onopen = () => { events = []; slow = []; };
  live.onerror = lost;
  live.addEventListener('beat', () => {
    if (picture && document.body.classList.contains('stale')) draw();
    heard();
  });
  live.addEventListener('error', async () => { // if the login was replaced, a reload removes all data and asks for the new one
    if (live.readyState === EventSource.CLOSED && [401, 403].includes((await fetch('.')).status)) forgetUser();
  });
  live.addEventListener('actions', e => {
    actions = JSON.parse(e.data) || [];
    if (!token) return;
    const bar = actions.filter(a => ['load', 'quiet'].includes(a)).map(a => {
      const b = make('button', { textContent: labels[a] });
      b.onclick = () => act({ action: a });
      return b;
    });
    document.querySelectorAll('header button').forEach(b => b.remove());
    document.querySelector('header').append(...bar);
  });
  live.addEventListener('picture', e => {
    const first = !picture;
    picture = JSON.parse(e.data);
    heard();
    draw();
    noteUneven();
    offerShards();
    offerNodes();
    if (!first) return;
    // In a cluster, the events of servers and replication are routine.
    hidden = new Set(JSON.parse(localStorage.getItem('hidden') || (picture.cluster ? '["server","replication"]' : '[]')));
    filters();
    followHistory();
    drawEvents();
  });
  live.addEventListener('events', e => {
    const fresh = JSON.parse(e.data), byTime = (a, b) => a.at - b.at;
    events = events.concat(fresh.filter(e => e.kind !== 'slow')).sort(byTime).slice(-2000);
    slow = slow.concat(fresh.filter(e => e.kind === 'slow')).sort(byTime).slice(-20);
    drawEvents();
  });
  showView();
});
