'use strict';
// The live page. Everything that comes from nodes or users is set as text, never as HTML.

const $ = id => document.getElementById(id);
const make = (tag, props = {}, ...kids) => {
  const e = Object.assign(document.createElement(tag), props);
  e.append(...kids);
  return e;
};
const SLOTS = 16384;
let picture = null, actions = [], events = [], open = null;

// Names -----------------------------------------------------------------------

// Nodes on one machine are known by their ports, and those with one port by their hosts.
const cut = addr => [addr.slice(0, addr.lastIndexOf(':')), addr.slice(addr.lastIndexOf(':') + 1)];
const name = addr => {
  const [hosts, ports] = [0, 1].map(i => new Set(picture.nodes.map(n => cut(n.addr)[i])).size);
  return hosts === 1 ? cut(addr)[1] : ports === 1 ? cut(addr)[0] : addr;
};
const byId = id => picture.nodes.find(n => n.id === id || n.addr === id);
const who = id => { const n = byId(id); return n ? name(n.addr) : id.length === 40 ? id.slice(0, 8) : id; };

const number = n => new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 }).format(n);
const bytes = n => {
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  let i = 0;
  while (n >= 1000 && i < units.length - 1) { n /= 1000; i++; }
  return `${n >= 100 || i === 0 ? Math.round(n) : n.toFixed(1)} ${units[i]}`;
};
const span = s => s < 90 ? `${s} s` : s < 5400 ? `${Math.round(s / 60)} min` : s < 172800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} days`;
const clock = ms => new Date(ms).toLocaleTimeString('en-GB', { hour12: false }) + '.' + String(ms % 1000).padStart(3, '0').slice(0, 1);

// A shard keeps its colour when its primary changes: it is that of its slots.
const hue = shard => Math.round(25 + 310 * (shard.slots.length ? shard.slots[0][0] : 0) / SLOTS);

// The glance ------------------------------------------------------------------

function draw() {
  const p = picture, verdict = $('verdict');
  if (verdict.textContent !== p.verdict) verdict.textContent = p.verdict;
  verdict.className = p.level;
  document.title = (p.level === 'ok' ? '' : '● ') + 'Skein';
  $('advice').replaceChildren(...(p.advice || []).slice(0, 4).map(text => make('li', { textContent: text })));

  const band = $('band'), parts = [];
  band.hidden = $('scale').hidden = !p.cluster;
  const at = (first, last, title) => {
    const i = make('i', { title });
    i.style.left = 100 * first / SLOTS + '%';
    i.style.width = 100 * (last - first + 1) / SLOTS + '%';
    return i;
  };
  for (const s of p.shards) {
    const primary = p.nodes[s.primary];
    for (const [first, last] of s.slots) {
      const i = at(first, last, `${first}-${last}: ${name(primary.addr)}${primary.up ? '' : ', which is down'}`);
      i.style.setProperty('--hue', hue(s));
      i.classList.toggle('down', !primary.up || primary.failed);
      parts.push(i);
    }
  }
  for (const m of [...(p.moves || []).map(m => ({ ...m, slots: [m.slot, m.slot] })), ...(p.migrations || [])]) {
    const [first, last] = m.slots;
    const i = at(first, last, `${first === last ? first : `${first}-${last}`} moves from ${who(m.from)} to ${who(m.to)}`);
    i.className = 'move';
    parts.push(i);
  }
  band.replaceChildren(...parts);
  band.setAttribute('aria-label', p.shards.map(s => `${name(p.nodes[s.primary].addr)} has ${s.count} slots`).join(', '));

  const box = $('shards');
  box.className = p.nodes.length > 30 ? 'many' : '';
  const focus = document.activeElement?.dataset?.addr;
  box.replaceChildren(...p.shards.map(s => {
    const primary = p.nodes[s.primary];
    const card = make('div', { className: 'shard' },
      make('h2', {}, make('span', { textContent: p.cluster ? (s.count ? `${s.count} slots` : 'no slots') : 'server' }),
        make('span', { textContent: `${number(primary.keys)} keys` })),
      row(primary), ...s.replicas.map(i => row(p.nodes[i])));
    card.style.setProperty('--hue', hue(s));
    return card;
  }));
  if (focus) box.querySelector(`[data-addr="${CSS.escape(focus)}"]`)?.focus();
}

function row(n) {
  const state = !n.up || n.failed ? 'down' : n.suspect || n.loading || n.syncing || (n.replica && !n.linkUp) ? 'suspect' : '';
  const what = !n.up ? 'down' : n.loading ? 'loading' : n.syncing ? 'copying' : n.replica && !n.linkUp ? 'no link' :
    n.replica ? (n.lag ? `${bytes(n.lag)} behind` : 'in step') : `${number(n.ops)}/s`;
  const b = make('button', { className: `node ${n.replica ? 'replica' : ''} ${state}`, title: `${n.addr}, ${n.kind || n.error}` },
    make('span', { className: 'dot' }), make('b', { textContent: name(n.addr) }),
    make('small', { textContent: what }),
    make('small', { textContent: n.up ? bytes(n.memory) + (n.maxMemory ? ` of ${bytes(n.maxMemory)}` : '') : '' }),
    make('small', { textContent: n.up ? `${n.clients} clients` : '' }));
  b.dataset.addr = n.addr;
  b.setAttribute('aria-label', `${n.replica ? 'replica' : 'primary'} ${name(n.addr)}, ${what}`);
  b.onclick = () => look(n.addr);
  return b;
}

// The timeline ----------------------------------------------------------------

const kinds = ['cluster', 'slots', 'replication', 'slow', 'refused', 'server'];
const hidden = new Set(JSON.parse(localStorage.getItem('hidden') || '["server","replication"]'));
// What one wants to find at a glance in a long list.
const key = /^(election won|this node is a primary now|node failed|cluster state)/;

function filters() {
  $('filter').replaceChildren(...kinds.map(kind => {
    const b = make('button', { textContent: kind });
    b.setAttribute('aria-pressed', !hidden.has(kind));
    b.onclick = () => {
      hidden.has(kind) ? hidden.delete(kind) : hidden.add(kind);
      localStorage.setItem('hidden', JSON.stringify([...hidden]));
      filters();
      story();
    };
    return b;
  }));
}

// What several nodes saw within two seconds is one line.
function story() {
  if (!picture) return;
  const lines = [];
  for (const e of events) {
    if (hidden.has(e.kind)) continue;
    const same = lines.slice(-40).find(l => l.text === e.text && l.node === e.node && l.kind === e.kind && e.at - l.at < 2000);
    if (same) same.seen.add(e.by);
    else lines.push({ ...e, seen: new Set([e.by]) });
  }
  $('quiet').hidden = lines.length > 0;
  $('events').replaceChildren(...lines.slice(-300).reverse().map(l => {
    const about = [l.node, l.other].filter(Boolean).map(who).filter((x, i, all) => all.indexOf(x) === i).join(', ');
    return make('li', { className: (l.alarm ? 'alarm ' : '') + (key.test(l.text) ? 'key' : '') },
      make('time', { textContent: clock(l.at), dateTime: new Date(l.at).toISOString() }),
      make('small', { textContent: l.kind }),
      make('span', { textContent: l.text + (about ? ` (${about})` : '') }),
      make('small', { textContent: l.seen.size > 1 ? `${l.seen.size} nodes` : name(l.by) }));
  }));
}

// One node --------------------------------------------------------------------

async function look(addr) {
  open = addr;
  const n = byId(addr), box = $('node');
  $('node-name').textContent = `${n.replica ? 'Replica' : 'Primary'} ${addr}`;
  $('node-body').replaceChildren(make('p', { textContent: 'Asking…' }));
  $('node-buttons').replaceChildren(...buttons(n));
  if (!box.open) box.showModal();
  try {
    const answer = await fetch('node?addr=' + encodeURIComponent(addr), { headers: { 'X-Skein-Token': token } });
    if (!answer.ok) throw new Error(await answer.text());
    const d = await answer.json();
    if (open === addr) $('node-body').replaceChildren(...details(n, d));
  } catch (err) {
    if (open === addr) $('node-body').replaceChildren(make('p', { textContent: err.message }));
  }
}

function table(title, rows, none) {
  return [make('h3', { textContent: title }), rows.length
    ? make('table', {}, ...rows.map(r => make('tr', {}, ...r.map(c => make('td', { textContent: c })))))
    : make('p', { textContent: none })];
}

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
  const parts = [make('h3', { textContent: `${n.kind}, up for ${span(n.uptime)}, ${number(n.keys)} keys` })];
  if (d.redacted) parts.push(make('p', { textContent: 'Keys and values are hidden because the server requires a password. To see them, set metrics-password or metrics-token and log in. With skein up, open the address that it printed.' }));
  if (d.history.length > 1) {
    for (const [what, title] of [['ops', 'operations per second'], ['memory', 'memory']]) {
      const most = Math.max(...d.history.map(p => p[what]));
      parts.push(make('h3', { textContent: `${title}, last ${span(10 * d.history.length)}, at most ${what === 'ops' ? number(most) : bytes(most)}` }), line(d.history, what));
    }
  }
  parts.push(...table('Slowest of late', d.slow.sort((a, b) => b.micros - a.micros).map(s => [s.command, s.client, `${(s.micros / 1000).toFixed(1)} ms`]), 'No slow commands.'),
    ...table(`Biggest of ${d.sampled} keys by chance`, d.big.map(k => [k.name, k.kind, bytes(k.bytes)]), 'No keys.'));
  const heat = h => h.micros ? `${(h.micros / 1000).toFixed(1)} ms` : `${h.share}% of commands`;
  if (d.hot.length) parts.push(...table('Hottest keys', d.hot.map(h => [h.key, heat(h)]), ''));
  if (d.slots.length && picture.cluster) parts.push(...table('Hottest slots', d.slots.map(h => [`slot ${h.slot}`, heat(h)]), ''));
  parts.push(...table('Clients by memory', d.clients.map(c => [c.name || c.addr, c.command, `idle ${span(c.idle)}`, bytes(c.memory)]), 'None.'));
  const more = make('button', { textContent: 'Settings that differ between nodes' }), list = make('div');
  more.onclick = async () => {
    const all = await (await fetch('differences')).json();
    list.replaceChildren(...table('', all.map(s => [s.name, Object.entries(s.values).map(([a, v]) => `${name(a)}: ${v || '""'}`).join('\n')]), 'All nodes agree.'));
  };
  parts.push(make('h3'), more, list);
  return parts;
}

// Buttons ---------------------------------------------------------------------

// The token comes with the address, and goes from it at once.
const token = new URLSearchParams(location.hash.slice(1)).get('token') || sessionStorage.getItem('token') || '';
if (token) {
  sessionStorage.setItem('token', token);
  history.replaceState(null, '', location.pathname);
}

function say(text) {
  const box = $('said');
  box.textContent = text;
  box.className = 'on';
  clearTimeout(say.later);
  say.later = setTimeout(() => box.className = '', 6000);
}

async function act(args) {
  const answer = await fetch('do', { method: 'POST', headers: { 'X-Skein-Token': token }, body: JSON.stringify(args) });
  say(answer.ok ? await answer.json() : await answer.text());
}

const labels = {
  kill: 'Kill', pause: 'Pause', resume: 'Resume', cut: 'Cut off', join: 'Let back', restart: 'Restart', failover: 'Take over', move: 'Move 1,000 slots here', load: 'Load on', quiet: 'Load off',
};

function buttons(n) {
  if (!token) return [];
  const fits = { failover: n.replica && n.up, move: !n.replica && n.up && picture.cluster };
  return actions.filter(a => labels[a] && fits[a] !== false && !['load', 'quiet'].includes(a)).map(a => {
    const b = make('button', { textContent: labels[a] });
    b.onclick = () => act({ action: a, node: n.addr });
    return b;
  });
}

// Live ------------------------------------------------------------------------

$('close').onclick = () => $('node').close();
$('node').onclose = () => open = null;
$('node').onclick = e => { if (e.target === $('node')) $('node').close(); };
filters();

const live = new EventSource('live');
live.onopen = () => { $('link').className = 'on'; events = []; };
live.onerror = () => { $('link').className = ''; $('verdict').textContent = 'No answer from the node that serves this page. Trying again…'; $('verdict').className = 'alarm'; };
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
  draw();
  if (first) story();
});
live.addEventListener('events', e => {
  events = events.concat(JSON.parse(e.data)).sort((a, b) => a.at - b.at).slice(-2000);
  story();
});
