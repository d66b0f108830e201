'use strict';
// Switches between the views, and logs in for those that show data.

const views = { overview() {} }; // what to do when a view is shown; each script adds its own
let user = null;

// Sends a request as the ACL user, for the selected database.
async function post(path, body = {}, signal) {
  if (!/^\d{0,9}$/.test($('db').value)) throw new Error('The database must be a whole number, such as 0 or 1.');
  const answer = await fetch('data/' + path, {
    method: 'POST', signal, headers: { 'X-Skein-Session': sessionStorage.getItem('session') ?? '' }, body: JSON.stringify({ db: +$('db').value, ...body }),
  });
  if (answer.ok) return answer;
  const needsLogin = answer.headers.has('X-Skein-Login');
  if (needsLogin && user !== null) forgetUser();
  throw Object.assign(new Error(await answer.text()), { needsLogin });
}
const ask = async (...args) => (await post(...args)).json();

// The reload removes all data from the page.
function forgetUser() {
  sessionStorage.removeItem('session');
  location.reload();
}

async function showView() {
  const hash = location.hash, [named, detail] = hash.split('/'), view = Object.keys(views).find(v => named === '#' + v) ?? 'overview';
  let refusal;
  if (view !== 'overview' && user === null) await ask('user').then(found => user = found, err => refusal = err);
  if (hash !== location.hash) return;
  for (const a of document.querySelectorAll('nav a')) a.ariaCurrent = a.hash === '#' + view;
  for (const v in views) $(v + '-view').hidden = v !== view || !!refusal;
  $('account').hidden = view === 'overview' || !!refusal;
  $('logout').textContent = `Log out ${user}`;
  $('login').hidden = !refusal?.needsLogin;
  $('data-off').hidden = !refusal || !!refusal.needsLogin;
  $('data-off').textContent = refusal?.message ?? '';
  if (refusal) $('login-password').focus();
  else views[view](detail);
}

const loginTask = task($('login-note'));
onSubmit('login', () => loginTask(async signal => {
  sessionStorage.setItem('session', await ask('login', { user: $('login-user').value, password: $('login-password').value }, signal));
  $('login-password').value = '';
  await showView();
}));
$('logout').onclick = () => post('logout').finally(forgetUser);
$('db').onchange = showView;
addEventListener('hashchange', showView);
