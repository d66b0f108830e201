'use strict';
// The slot bar as a heat map, and the plan that evens out the primaries.

const HEAT_CELL = 64; // slots
const heatUnits = { keys: n => count(n, 'key'), memory: bytes, load: n => `${number(n)} ops/s` };
const heatTask = task($('heat-note'));

for (const button of $('heat-by').children) {
  button.onclick = () => heatTask(async signal => {
    for (const b of $('heat-by').children) b.ariaPressed = b === button;
    $('heat').hidden = $('uneven').hidden = true;
    $('plan').replaceChildren();
    $('heat-note').textContent = button.value && 'Measuring…';
    if (!button.value) return;
    const answer = await fetch(`heat?by=${button.value}`, { method: 'POST', signal });
    if (!answer.ok) throw new Error(await answer.text());
    drawHeat(await answer.json(), button.value);
  });
}

// Points out a primary that has far more than its share. Slots are measured only on request, because that
// takes many commands.
function noteUneven() {
  const primaries = picture.shards.map(s => picture.nodes[s.primary]).filter(n => n.up), box = $('uneven');
  const found = [['memory', 'memory', 10e6], ['load', 'ops', 1000]].map(([by, field, least]) => {
    const total = primaries.reduce((sum, n) => sum + n[field], 0), top = primaries.toSorted((a, b) => b[field] - a[field])[0];
    return top?.[field] > Math.max(least, 1.4 * total / primaries.length) && { by, text: `Of the ${by === 'memory' ? 'data' : 'commands'} of all primaries, ${name(top.addr)} has ${Math.round(100 * top[field] / total)}%.` };
  }).find(Boolean);
  box.hidden = !found || $('heat-note').textContent !== '';
  box.firstChild.textContent = found?.text ?? '';
  box.lastChild.onclick = () => {
    const button = $('heat-by').querySelector(`[value=${found.by}]`);
    button.focus();
    button.click();
  };
}

function drawHeat({ at, weights, sampled, plan, command, error }, by) {
  const unit = heatUnits[by], cells = Array(SLOTS / HEAT_CELL).fill(0);
  weights.forEach((w, slot) => cells[Math.floor(slot / HEAT_CELL)] += w);
  const most = Math.max(...cells) || 1;
  $('heat').hidden = false;
  $('heat').replaceChildren(...cells.map((w, i) => {
    const slots = `${i * HEAT_CELL}-${(i + 1) * HEAT_CELL - 1}`;
    const cell = make('i', { title: `Slots ${slots}: ${unit(w)}`, onclick: () => location.hash = `memory/${slots}` });
    cell.style.setProperty('--heat', percent(Math.sqrt(w / most))); // the root keeps light slots visible
    return cell;
  }));
  const top = [...weights.keys()].filter(s => weights[s] > 0).sort((a, b) => weights[b] - weights[a]).slice(0, 3);
  $('heat-note').textContent = `${by === 'keys' ? 'Counted' : 'Estimated'} at ${timeOfDay(Date.parse(at) / 1000)}: ${unit(cells.reduce((a, b) => a + b))} in total.`;
  if (top.length) {
    $('heat-note').append(' A stronger colour means more. Click the map or a slot for its largest keys. Top slots: ',
      ...top.flatMap((s, i) => [make('a', { href: `#memory/${s}` }, s), ` (${unit(weights[s])})${i < top.length - 1 ? ', ' : '.'}`]));
  }
  if (sampled) $('heat-note').append('\nThis comes from a sample, which can miss or overstate large keys. A rebalance measures every key, so its plan may differ.');
  if (error) $('heat-note').append('\n', make('span', { className: 'error' }, sentence(error)));
  if (plan?.notes) $('heat-note').append('\n', plan.notes.join(' '));
  if (!plan?.moves) return;
  $('plan').append(make('h3', {}, `The ${by} is uneven. This plan would spread it:`), make('code', {}, command),
    grid(['Primary', 'Now', 'Afterwards'], plan.shares.map(s => [name(s.addr), unit(s.before), unit(s.after)]), 'numbers'),
    grid(['Move', 'Slots', sentence(by)], plan.moves.map(m => [`${who(m.from)} to ${who(m.to)}`, m.slots.length, unit(m.weight)]), 'numbers'));
}
