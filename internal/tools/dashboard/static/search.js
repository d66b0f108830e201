'use strict';
// Lists the search indexes, and runs queries.

const searchTask = task($('search-note'));
let searchedDB;

views.search = () => searchTask(async signal => {
  if (searchedDB !== +$('db').value) {
    $('search-result').replaceChildren();
    $('search-form').hidden = $('indexes').hidden = true;
  }
  searchedDB = +$('db').value;
  const indexes = await ask('indexes', {}, signal);
  $('search-form').hidden = $('indexes').hidden = !indexes.length;
  $('search-note').textContent = indexes.length ? '' : `Database ${searchedDB} has no search indexes. FT.CREATE makes one.`;
  $('indexes').replaceChildren(grid(['Index', 'Documents', 'Keys', 'Fields'], indexes.map(i => [i.name, i.documents, i.covers, i.error ?? i.fields?.join(', ')])));
  offer($('search-index'), indexes.map(i => [i.id, i.name]));
  $('search-result').replaceChildren();
});

$('search-index').onchange = () => searchTask(() => {
  $('search-result').replaceChildren();
  $('search-note').textContent = '';
});

onSubmit('search-form', () => {
  const query = { db: searchedDB, index: $('search-index').value, query: $('search-query').value };
  paged($('search-result'), searchTask, async (offset, signal) => {
    const page = await ask('search', { ...query, offset, brief: true }, signal);
    $('search-note').textContent = `Found ${count(page.total, 'document')}.`;
    return [page.next, page.documents ? [grid(['Key', 'Fields'], page.documents.map(d => [keyLink(d, query.db), make('div', { className: 'fields' }, d.fields)]), 'text')] : []];
  });
});
