'use strict';
// Receives the state of the cluster. This script runs last, because it calls the others.

const live = new EventSource('live');
live.onopen = () => { $('link').className = 'on'; events = []; slow = []; };
live.onerror = () => { $('link').className = ''; $('verdict').textContent = 'The dashboard\'s server does not answer. Reconnecting…'; $('verdict').className = 'alarm'; };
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
