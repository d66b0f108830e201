'use strict';
// The sampled analysis of memory.

const memoryTask = task($('memory-note'), $('memory-stop'));
views.memory = () => {};

onSubmit('memory-form', () => memoryTask(async signal => {
  const query = { db: +$('db').value, sample: +$('memory-sample').value, depth: +$('memory-depth').value };
  $('memory-result').replaceChildren();
  $('memory-note').textContent = 'No keys sampled yet.';
  const stream = (await post('analyze', query, signal)).body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = '', analysis; !analysis?.done;) {
    const { value, done } = await stream.read();
    signal.throwIfAborted();
    if (done) throw new Error('The analysis was cut off, so the results are incomplete.');
    const lines = (rest + value).split('\n');
    rest = lines.pop();
    if (lines.length) drawAnalysis(analysis = JSON.parse(lines.at(-1)), query.db);
  }
}));

function drawAnalysis(a, db) {
  Object.assign($('memory-progress'), { hidden: a.done, max: a.planned || 1, value: a.sampled });
  $('memory-note').textContent = [
    !a.done ? `Sampled ${number(a.sampled)} of ${count(a.planned, 'key')}. The results are incomplete.`
      : a.planned < a.keys ? `Estimated from ${count(a.sampled, 'sample')} of the ${count(a.keys, 'key')} in database ${db}. A sample can miss a few very large keys.`
        : `Scanned ${count(a.sampled, 'key')} in database ${db}.`,
    ...a.denied ? [`Left out ${count(a.denied, 'key')} for which TYPE, PTTL or MEMORY USAGE was refused.`] : [], ...a.warnings ?? []].join('\n');
  if (!a.types) return;
  const total = a.types.reduce((sum, g) => sum + g.bytes, 0);
  const card = (title, head, rows) => make('div', { className: 'card' }, make('h3', {}, title), grid(head, rows, 'numbers'));
  const groups = (what, list, label) => card(`By ${what}`, [sentence(what), 'Keys', 'Memory', 'Share'], list.map(g => {
    const share = make('span', { className: 'share' }, percent(g.bytes / total));
    share.style.setProperty('--share', share.textContent);
    return [label(g.name), number(Math.round(g.keys)), bytes(g.bytes), share];
  }));
  $('memory-result').replaceChildren(groups('prefix', a.prefixes, prefix => prefixLink(prefix, db)), card('Largest keys seen', keyColumns, a.largest.map(k => keyCells(k, db))),
    groups('type', a.types, typeName), groups('TTL', a.ttls, String));
}

// A prefix leads to its keys, unless it has escapes, which a pattern cannot express.
function prefixLink(prefix, db) {
  if (!prefix.endsWith(':') || prefix.includes('\\')) return prefix;
  const onclick = () => {
    $('db').value = db;
    $('keys-pattern').value = prefix.replace(/[*?[]/g, '\\$&') + '*';
    $('keys-type').value = '';
    location.hash = 'keys';
  };
  return make('button', { className: 'link', onclick }, prefix);
}
