'use strict';
// Charts: the last hour of the cluster or a shard, and time series in keys.js.

// A canvas cannot use CSS variables, so they are resolved for the present colour scheme.
const colours = new Map(), darkMode = matchMedia('(prefers-color-scheme: dark)');
darkMode.addEventListener('change', () => colours.clear());
function colour(variable) {
  if (!colours.has(variable)) {
    const probe = document.body.appendChild(make('i'));
    probe.style.color = `var(--${variable})`;
    colours.set(variable, getComputedStyle(probe).color);
    probe.remove();
  }
  return colours.get(variable);
}

const timeOfDay = seconds => new Date(1000 * seconds).toLocaleTimeString('en-GB');
const tickLabel = (seconds, step) => step >= 86400 ? new Date(1000 * seconds).toLocaleDateString('en-CA')
  : step < 1 ? clock(Math.round(1000 * seconds)) : timeOfDay(seconds).slice(0, step < 60 ? 8 : 5);

// Returns a chart of up to nine lines. It shows the values under the pointer, or else the latest. The
// arrow keys move the pointer. If it is sparse, the lines after the first appear only if they are above zero somewhere.
function chart({ title, labels, format, axisFormat = format, height = 112, range, sync, sparse, when = timeOfDay }) {
  const readout = make('div', { className: 'readout' }), inks = ['accent', 'second', 'warning', 'alarm', 'ok', 'teal', 'text', 'soft', 'pink'];
  const element = make('div', { className: 'chart', tabIndex: 0, role: 'group', ariaLabel: title }, readout);
  let marks = [];
  const index = u => Math.min(u.cursor.idx ?? Infinity, u.data[0].length - 1);
  const read = u => {
    const at = index(u);
    if (at < 0) return;
    readout.replaceChildren(...labels.flatMap((label, i) => {
      if (!u.series[i + 1].show) return [];
      const value = u.data[i + 1][at], item = make('span', {}, `${label} ${value == null ? '–' : format(value)}`);
      item.style.color = `var(--${inks[i]})`;
      return item;
    }), make('time', {}, when(u.data[0][at])));
  };
  const axis = { stroke: () => colour('soft'), font: '10px system-ui', grid: { stroke: () => colour('line'), width: 1 }, ticks: { show: false } };
  const isolated = (u, line) => u.data[line].flatMap((v, i, all) => v != null && all[i - 1] == null && all[i + 1] == null ? [i] : []);
  const plot = new uPlot({
    width: 250, height, padding: [10, 22, 0, 0], legend: { show: false },
    cursor: { y: false, drag: { x: false }, ...(sync && { sync: { key: sync } }) },
    scales: { x: { range: (u, min, max) => min === max ? [min - 10, max] : [min, max] }, y: range ? { range } : {} },
    axes: [{ ...axis, size: 20, space: 66, values: (u, ticks, i, space, step) => ticks.map(t => tickLabel(t, step)) },
      { ...axis, size: 54, space: 22, values: (u, ticks) => ticks.map(t => axisFormat(t)) }],
    series: [{}, ...labels.map((label, i) => ({ stroke: () => colour(inks[i]), width: 1.5, dash: i ? [5, 3] : [], points: { show: false, filter: isolated } }))],
    hooks: { setCursor: [read], draw: [read, u => drawMarks(u, marks)] },
  }, [[], ...labels.map(() => [])], element);
  element.onkeydown = e => {
    const step = { ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity }[e.key], times = plot.data[0];
    if (!step || !times.length) return;
    e.preventDefault();
    plot.setCursor({ left: plot.valToPos(times[Math.max(0, Math.min(index(plot) + step, times.length - 1))], 'x'), top: 10 }, true, true);
  };
  element.onblur = () => plot.setCursor({ left: -10, top: -10 }, true, true);
  const sizes = new ResizeObserver(() => element.clientWidth && plot.setSize({ width: element.clientWidth, height })), redraw = () => plot.redraw(false);
  sizes.observe(readout);
  darkMode.addEventListener('change', redraw);
  return {
    element,
    show(data, newMarks = []) {
      marks = newMarks;
      if (sparse) data.forEach((values, i) => { if (i > 1) plot.series[i].show = values.some(v => v > 0); });
      plot.setData(data);
    },
    destroy() { sizes.disconnect(); darkMode.removeEventListener('change', redraw); plot.destroy(); },
  };
}

function drawMarks(u, marks) {
  const { ctx, bbox } = u, x = at => Math.max(bbox.left, Math.min(u.valToPos(at, 'x', true), bbox.left + bbox.width));
  ctx.save();
  ctx.textAlign = 'center';
  ctx.textBaseline = 'middle';
  for (const m of marks) {
    ctx.fillStyle = colour(m.kind === 'failover' ? 'warning' : 'soft');
    ctx.globalAlpha = 1;
    ctx.fillText(m.kind === 'failover' ? '▼' : '◆', x(m.at), bbox.top / 2);
    ctx.fillRect(x(m.at), bbox.top, devicePixelRatio, bbox.height);
    ctx.globalAlpha = .15;
    ctx.fillRect(x(m.at), bbox.top, x(m.until) - x(m.at), bbox.height);
  }
  ctx.restore();
}

const percent = share => `${+(100 * share).toFixed(1)}%`;

const historyCharts = [
  ['Operations per second', { ops: 'On primaries' }, number],
  ['Latency, with waits', { p50: 'p50', p99: 'p99' }, micros],
  ['Mean latency by cause', { run: 'Running', 'wait-lock': 'Locks', 'wait-aof': 'Append-only file', 'wait-replica': 'Replicas', 'wait-throttle': 'Slowed writes',
    'wait-memory': 'Memory', 'wait-pause': 'Pauses', 'wait-node': 'Other nodes', 'wait-disk': 'Values on disk' }, micros],
  ['Memory of primaries', { memory: 'Used', maxMemory: 'Limit' }, bytes],
  ['Hit rate', { hitRate: 'Found' }, percent, [0, 1]],
  ['Evictions per second', { evictions: 'Keys' }, number],
  ['Clients', { clients: 'Connected' }, number],
  ['Replication lag', { lag: 'Largest' }, bytes],
].map(([title, lines, format, range = (u, min, max) => [0, Math.max(1.1 * max, 3)]]) => {
  const c = chart({ title, labels: Object.values(lines), format, range, sync: 'history', sparse: 'run' in lines });
  $('marks').parentNode.before(make('div', { className: 'card' }, make('h3', {}, title), c.element));
  return { ...c, series: Object.keys(lines) };
});

function offerShards() {
  $('history-of').hidden = !picture.cluster;
  offer($('history-of'), [[0, 'Whole cluster'], ...picture.shards.filter(s => s.number).map(s => [s.number, `Shard of ${name(picture.nodes[s.primary].addr)}`])]);
}

async function loadHistory() {
  const shard = $('history-of').value;
  const h = await fetch(`history?shard=${shard}`).then(r => r.json()).catch(() => null); // the header reports a lost server
  if (!h?.at.length || shard !== $('history-of').value) return;
  const since = h.at.at(-1) - $('history-span').value, first = h.at.findIndex(at => at >= since);
  const marks = h.marks.filter(m => m.until >= since).sort((a, b) => b.at - a.at);
  for (const c of historyCharts) c.show([h.at, ...c.series.map(s => h.series[s])].map(values => values.slice(first)), marks);
  $('marks').replaceChildren(...marks.map(m => make('li', { className: m.kind }, make('time', {}, timeOfDay(m.at)), ' ', m.text)));
  if (!marks.length) $('marks').append(make('li', { className: 'note' }, `None since ${timeOfDay(h.at[first])}.`));
}

async function followHistory() {
  if (!document.hidden) await loadHistory();
  setTimeout(followHistory, 2000);
}

$('history-of').onchange = $('history-span').onchange = loadHistory;
