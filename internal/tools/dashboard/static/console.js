'use strict';
// The console. The server parses each line, and decides whether it needs a confirmation.

const input = $('console-line'), typed = []; // never stored, because lines may hold passwords
let recalled = 0, waiting = null, completion = { line: null };

views.console = () => { if (document.activeElement !== $('db')) input.focus(); };

function offerNodes() {
  offer($('console-node'), [['', picture.cluster ? 'Whole cluster' : 'Primary'], ...picture.nodes.filter(n => !n.replaced).map(n => [n.addr, `${role(n)} ${name(n.addr)}`])]);
}

function log(text, className = '') {
  const box = $('console-log'), item = box.appendChild(make('pre', { className }, text));
  if (box.children.length > 400) box.firstChild.remove();
  box.scrollTop = box.scrollHeight;
  return item;
}

function confirmed(command, out) {
  const box = $('confirm');
  $('confirm-line').textContent = command.line;
  $('confirm-why').textContent = out.confirm + (out.cluster ? ' The whole cluster acts as one server for it.' : picture?.cluster ? ` ${out.note ?? `It will be sent to ${out.node}.`}` : '');
  $('confirm-yes').onclick = () => box.close('yes');
  $('confirm-no').onclick = () => box.close();
  box.returnValue = '';
  box.showModal();
  return new Promise(done => box.onclose = () => done(box.returnValue === 'yes'));
}

onSubmit('console-form', async () => {
  const command = { line: input.value.trim(), node: $('console-node').value, cluster: true, db: +$('db').value };
  if (!command.line || waiting) return;
  recalled = typed.push(command.line);
  setLine('');
  if (command.line.toLowerCase() === 'clear') return $('console-log').replaceChildren();
  const echo = log(`${command.db ? `[${command.db}]` : ''}> ${command.line}`, 'typed'), { signal } = waiting = new AbortController();
  const slow = setTimeout(() => $('console-stop').hidden = false, 500);
  try {
    let out = await ask('run', command, signal);
    if (out.confirm) out = await confirmed(command, out) ? await ask('run', { ...command, node: out.cluster ? '' : out.node, confirmed: true }, signal) : { text: 'Cancelled.' };
    echo.prepend(out.cluster ? 'cluster' : out.node ?? '');
    log(out.text, out.failed ? 'error' : '');
    if (out.note) log(out.note, 'error');
    if (out.db !== undefined) $('db').value = out.db;
  } catch (err) {
    log(signal.aborted ? 'Stopped waiting. The command may have run.' : sentence(err.message), 'error');
  }
  listed = ''; // the command may have changed keys
  clearTimeout(slow);
  $('console-stop').hidden = true;
  waiting = null;
});

function setLine(text) {
  input.value = text;
  input.focus();
  suggest();
}

const withLastWord = word => input.value.replace(/\S*$/, () => word);

// Shows the syntax of the command, and the candidates for the last word, which it also returns.
async function suggest() {
  const line = input.value;
  if (completion.line !== line) completion = { line, answer: line.trim() ? ask('complete', { line }).catch(() => ({})) : {} };
  const { words, usage } = await completion.answer;
  if (line !== input.value) return [];
  $('console-usage').textContent = usage ?? '';
  $('console-words').replaceChildren(...(words ?? []).slice(0, 40).map(word => make('button', { onclick: () => setLine(withLastWord(word + ' ')) }, word)),
    ...words?.length > 40 ? [make('small', {}, `and ${words.length - 40} more`)] : []);
  return words ?? [];
}

async function complete() {
  completion.tried = true;
  const words = await suggest();
  if (!words.length) return;
  let common = words[0] + ' ';
  while (!words.every(word => (word + ' ').startsWith(common))) common = common.slice(0, -1);
  setLine(withLastWord(common));
}

input.oninput = suggest;
input.onkeydown = e => {
  const step = { ArrowUp: -1, ArrowDown: 1 }[e.key];
  if (step) {
    recalled = Math.max(0, Math.min(recalled + step, typed.length));
    setLine(typed[recalled] ?? '');
  } else if (e.key === 'Tab' && !e.shiftKey && /\S$/.test(input.value) && !completion.tried) { // a second Tab moves the focus
    complete();
  } else if (e.key === 'Escape') {
    waiting?.abort();
  } else {
    return;
  }
  e.preventDefault();
};
$('console-stop').onclick = () => waiting?.abort();
