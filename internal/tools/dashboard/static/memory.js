'use strict';
// The sampled analysis of memory.

const memoryTask = task($('memory-note'), $('memory-stop'));
views.memory = slots => slots && showSlots(...slots.split('-').map(Number));

onSubmit('memory-form', () => memoryTask(async signal => {
  history.replaceState(null, '', '#memory');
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
  Object.assign($('memory-progress'), { hidden: a.done, max: 1, value: a.measured > a.sampled ? a.measured / a.keys : a.sampled / (a.planned || 1) });
  const total = (a.types ?? []).reduce((sum, g) => sum + g.bytes, 0);
  $('memory-note').textContent = [
    !a.done ? `Measured ${count(a.measured, 'key')} so far. The results are incomplete.`
      : a.measured > a.sampled ? `Measured ${count(a.measured, 'key')} in database ${db}. Large keys are counted one by one, and the others are estimated from a sample.`
      : a.planned < a.keys ? `Estimated from ${count(a.sampled, 'sample')} of the ${count(a.keys, 'key')} in database ${db}.`
        : `Scanned ${count(a.sampled, 'key')} in database ${db}.`,
    ...a.done && a.used ? [`They take about ${bytes(total)}. The primaries use ${bytes(a.used)}, which includes other databases, search indexes and buffers.`] : [],
    ...a.done ? compressionNotes(a, total) : [],
    ...a.denied ? [`Left out ${count(a.denied, 'key')} for which TYPE, PTTL or MEMORY USAGE was refused.`] : [], ...a.warnings ?? []].join('\n');
  if (!a.types) return;
  const card = (title, head, rows) => make('div', { className: 'card' }, make('h3', {}, title), grid(head, rows, 'numbers'));
  const groups = (what, list, label) => card(`By ${what}`, [sentence(what), 'Keys', 'Memory', 'Share'], list.map(g => {
    const share = make('span', { className: 'share' }, percent(g.bytes / total));
    share.style.setProperty('--share', share.textContent);
    return [label(g.name), number(Math.round(g.keys)), bytes(g.bytes), share];
  }));
  $('memory-result').replaceChildren(groups('prefix', a.prefixes, prefix => prefixLink(prefix, db)), card('Largest keys seen', keyColumns, a.largest.map(k => keyCells(k, db))),
    groups('type', a.types, typeName), groups('TTL', a.ttls, String));
}

function compressionNotes(a, total) {
  const notes = a.saved ? [`Compression saves ${bytes(a.saved)} on the primaries, in all databases.`] : [];
  if (a.savingError) notes.push(`The effect of string-compression could not be estimated: ${a.savingError}.`);
  else if (a.saving > total / 100) notes.push(`Switching string-compression on would save about ${bytes(a.saving)} (${percent(a.saving / total)}) in this database.`);
  else if (a.saving >= 0) notes.push('Switching string-compression on would save next to nothing in this database.');
  if (a.idleSavingError) notes.push(`The effect of compress-idle-after could not be estimated: ${a.idleSavingError}.`);
  else if (a.idleSaving > total / 100) notes.push(`Setting compress-idle-after would save up to ${bytes(a.idleSaving)} (${percent(a.idleSaving / total)}) in this database, if all keys are idle.${a.saving > total / 100 ? ' That includes strings of up to 16 kB.' : ''}`);
  else if (a.idleSaving >= 0) notes.push('Setting compress-idle-after would save next to nothing in this database.');
  return notes;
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

// The heat map leads here, with #memory/first-last.
function showSlots(first, last = first) {
  const which = first === last ? `slot ${first}` : `slots ${first}-${last}`;
  memoryTask(async signal => {
    $('memory-result').replaceChildren();
    $('memory-progress').hidden = true;
    $('memory-note').textContent = `Measuring the keys of ${which}…`;
    const found = await ask('slots', { first, last }, signal);
    $('memory-note').textContent = [`Measured ${count(found.measured, 'key')} of ${which}, in all databases.`,
      ...found.denied ? [`Left out ${count(found.denied, 'key')} for which MEMORY USAGE was refused.`] : [], ...found.warnings ?? []].join('\n');
    if (!found.largest?.length) return;
    $('memory-result').append(make('div', { className: 'card whole' }, make('h3', {}, `Largest keys of ${which}`),
      grid([...keyColumns, 'Database', 'Slot'], found.largest.map(k => [...keyCells(k, k.db), k.db, k.slot]), 'numbers')));
  });
}
