'use strict';
// Finds keys, and shows their values.

const typeNames = new Map(Object.entries({
  string: 'String', hash: 'Hash', list: 'List', set: 'Set', zset: 'Sorted set', stream: 'Stream', 'ReJSON-RL': 'JSON', 'TSDB-TYPE': 'Time series',
  array: 'Array', vectorset: 'Vector set', 'MBbloom--': 'Bloom filter', MBbloomCF: 'Cuckoo filter', 'CMSk-TYPE': 'Count-min sketch', 'TopK-TYPE': 'Top-K', 'TDIS-TYPE': 't-digest',
}));
const typeName = type => typeNames.get(type) ?? type ?? 'No access';
const ttlOf = k => k.ttl === undefined ? '–' : k.ttl < 0 ? 'None' : span(Math.ceil(k.ttl / 1000));
const sizeOf = k => k.bytes === undefined ? '–' : bytes(k.bytes);
const keyLink = (k, db) => make('button', { className: 'link', onclick: () => openKey(k, db) }, k.name || '""');
const keyColumns = ['Key', 'Type', 'TTL', 'Memory'], keyCells = (k, db) => [keyLink(k, db), typeName(k.type), ttlOf(k), sizeOf(k)];

// The list ----------------------------------------------------------------------

const keysTask = task($('keys-note'), $('keys-stop'));
let listed = ''; // the query whose keys are shown
const keyQuery = () => ({ db: +$('db').value, pattern: $('keys-pattern').value, type: $('keys-type').value });

function findKeys() {
  const query = keyQuery(), list = grid(keyColumns, [], 'numbers'), seen = new Set(), warnings = [];
  let cursor = '';
  const more = () => keysTask(async signal => {
    const enough = seen.size + 100;
    do {
      const page = await ask('keys', { ...query, cursor }, signal);
      for (const k of page.keys ?? []) {
        if (!seen.has(k.id)) list.append(tableRow(keyCells(k, query.db))); // SCAN may repeat a key
        seen.add(k.id);
      }
      if (seen.size && !list.isConnected) $('keys-result').append(list);
      warnings.push(...page.warnings ?? []);
      cursor = page.next;
      $('keys-more').hidden = !cursor;
      $('keys-note').textContent = [`Found ${count(seen.size, 'key')}${cursor ? ' so far' : ''}.`, ...warnings].join('\n');
    } while (cursor && seen.size < enough);
  });
  listed = JSON.stringify(query);
  $('keys-result').replaceChildren();
  $('keys-note').textContent = 'Searching…';
  $('keys-more').hidden = true;
  $('keys-more').onclick = more;
  more();
}

$('keys-type').append(...[...typeNames].map(([value, label]) => make('option', { value }, label)));
$('keys-type').onchange = findKeys;
onSubmit('keys-form', findKeys);
views.keys = () => { if (listed !== JSON.stringify(keyQuery())) findKeys(); };

// One key -----------------------------------------------------------------------

const valueTask = task($('value-note'));
let seriesChart;

// Shows the pages of a result in box. load(cursor, signal) returns the next cursor and the elements.
function paged(box, run, load) {
  const body = make('div'), label = make('span', { className: 'note' });
  const [previous, next, refresh] = ['Previous', 'Next', 'Refresh'].map(text => make('button', {}, text));
  const show = cursors => run(async signal => {
    const [cursor, elements] = await load(cursors.at(-1), signal);
    body.replaceChildren(...elements);
    previous.disabled = cursors.length === 1;
    next.disabled = !cursor;
    if (document.activeElement.disabled) refresh.focus();
    previous.hidden = next.hidden = label.hidden = previous.disabled && next.disabled;
    label.textContent = `Page ${cursors.length}`;
    previous.onclick = () => show(cursors.slice(0, -1));
    next.onclick = () => show([...cursors, cursor]);
    refresh.onclick = () => show(cursors);
    if (!body.isConnected) box.append(make('div', { className: 'controls' }, refresh, previous, next, label), body);
  });
  box.replaceChildren();
  show([null]);
}

function openKey(k, db) {
  $('value-name').textContent = k.name || '""';
  $('value-note').textContent = 'Loading…';
  if (!$('value').open) $('value').showModal();
  paged($('value-body'), valueTask, async (cursor, signal) => {
    const v = await ask('value', { db, id: k.id, cursor, brief: true }, signal);
    const facts = { Type: typeName(v.type), TTL: ttlOf(v), Memory: sizeOf(v), Length: v.length?.toLocaleString('en'), Slot: v.slot, Node: v.node || undefined };
    $('value-note').textContent = '';
    return [v.next, [make('dl', { className: 'metrics' }, ...Object.entries(facts).filter(([, value]) => value !== undefined)
      .map(([label, value]) => make('div', {}, make('dt', {}, label), make('dd', {}, value)))), ...content(v)]];
  });
}

function content(v) {
  if (v.error) return [make('p', { className: 'error' }, sentence(v.error))];
  if (v.binary) return [make('pre', { className: 'hex', tabIndex: 0 }, hexDump(atob(v.binary), v.offset))];
  if (v.json) return [jsonTree(v.json) ?? make('pre', {}, v.json)];
  if (v.text !== undefined) {
    const tree = /^\s*[{[]/.test(v.text) && jsonTree(v.text);
    return [...tree ? [tree, make('h3', {}, 'As stored')] : [], make('pre', {}, v.text)];
  }
  return [...v.samples ? series(v) : [], ...v.type === 'stream' ? consumerGroups(v) : [], grid(v.columns, v.rows ?? [], 'text')];
}

function consumerGroups(v) {
  return [...table('Consumer groups', ['Group', 'Consumers', 'Pending', 'Lag', 'Last delivered'], v.groups ?? [], v.groupsError ?? 'None.'), make('h3', {}, 'Entries, newest first')];
}

function hexDump(data, offset) {
  return data.match(/.{1,16}/gs).map((part, i) => [(offset + 16 * i).toString(16).padStart(8, '0'),
    [...part].map(c => c.charCodeAt(0).toString(16).padStart(2, '0')).join(' ').padEnd(47), part.replace(/[^ -~]/g, '.')].join('  ')).join('\n');
}

function series(v) {
  const lastDate = 1e14; // milliseconds; a time axis cannot show much larger timestamps
  if (v.samples.at(-1)[0] > lastDate) return [make('p', { className: 'note' }, 'There is no chart, because the timestamps are too large to be milliseconds.')];
  seriesChart?.destroy();
  seriesChart = chart({
    title: 'Time series', labels: [v.bucket ? `Mean of ${v.bucket < 10000 ? `${v.bucket} ms` : span(Math.round(v.bucket / 1000))}:` : 'Value'], height: 220, format: n => +n.toPrecision(10),
    axisFormat: new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 4 }).format, when: s => new Date(1000 * s).toLocaleString('sv'),
  });
  seriesChart.show([v.samples.map(s => s[0] / 1000), v.samples.map(s => isFinite(s[1]) ? +s[1] : null)]);
  return [seriesChart.element];
}

// Returns null if the text is not JSON. Numbers keep their digits, which a double would round.
function jsonTree(text) {
  const asWritten = (key, value, context) => value !== null && typeof value === 'object' ? value : context?.source ?? JSON.stringify(value);
  // Each name gets a prefix, because an object would put names that are numbers first.
  const inOrder = text.replace(/"([^"\\]*(?:\\.[^"\\]*)*)"(\s*:)?/g, (string, name, colon) => colon ? `"_${name}":` : string);
  try {
    return make('div', { className: 'tree' }, jsonNode('$', JSON.parse(inOrder, asWritten), 0));
  } catch {
    return null;
  }
}

// Children are made when their parent is opened, a hundred at a time.
function jsonNode(label, value, depth) {
  const head = make('b', {}, `${label}: `);
  if (typeof value === 'string') return make('div', {}, head, value);
  const left = Object.keys(value), size = Array.isArray(value) ? `[${count(left.length, 'element')}]` : `{${count(left.length, 'field')}}`;
  const more = make('button', { className: 'link' }, 'More'), node = make('details', {}, make('summary', {}, head, size), more);
  more.onclick = node.ontoggle = () => {
    node.ontoggle = null;
    more.before(...left.splice(0, 100).map(k => jsonNode(Array.isArray(value) ? k : k.slice(1), value[k], depth + 1)));
    more.hidden = !left.length;
  };
  node.open = depth === 0 || depth === 1 && left.length <= 10;
  return node;
}

$('value-close').onclick = () => $('value').close();
