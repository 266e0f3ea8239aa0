// Shows what the address says, keeps it live, runs its actions, and signs in.
'use strict';
const page = document.getElementById('page');
const lost = document.getElementById('lost');
const said = document.getElementById('said');
let shown = document.body.dataset.shown;
let asking = new AbortController();
let place = location.pathname;
let moved = 0;

// Turns an element into another one. What is equal stays as it is: text that is being typed, and what is open or scrolled.
function turn(old, now) {
  if (old.isEqualNode(now)) return;
  if (old.nodeType !== Node.ELEMENT_NODE || old.nodeName !== now.nodeName) return old.replaceWith(now);
  for (const { name } of [...old.attributes]) if (name !== 'open' && !now.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of now.attributes) if (name !== 'open') old.setAttribute(name, value);
  const ids = new Map([...old.children].filter(child => child.id).map(child => [child.id, child]));
  for (const child of now.children) if (!ids.delete(child.id) && child.id) moved = Date.now();
  for (const gone of ids.values()) { gone.remove(); moved = Date.now(); }
  let at = old.firstChild;
  for (const next of [...now.childNodes]) {
    const same = next.id ? [...old.children].find(child => child.id === next.id) : at?.id ? null : at;
    if (same && same !== at) old.insertBefore(same, at);
    at = same ? same.nextSibling : at;
    if (same) turn(same, next); else old.insertBefore(next, at);
  }
  while (at) { const after = at.nextSibling; at.remove(); at = after; }
}

// Asks for the page at the address, and then again and again. With the mark of the shown page, the server answers when
// there is another one, or after 10 s.
async function look(mark = shown) {
  asking.abort();
  const mine = asking = new AbortController();
  // A connection that a sleeping machine has lost may report no error.
  const alarm = setTimeout(() => mine.abort(), 25000);
  const began = Date.now();
  const answer = await fetch(location.pathname + location.search, { headers: { 'If-None-Match': mark }, cache: 'no-store', signal: mine.signal })
    .catch(() => null);
  const text = await answer?.text().catch(() => '');
  clearTimeout(alarm);
  if (mine !== asking) return;
  lost.hidden = Boolean(answer?.ok || answer?.status === 304);
  if (answer?.ok && text) {
    const now = new DOMParser().parseFromString(text, 'text/html');
    if (place !== location.pathname) page.querySelector('main').remove();
    place = location.pathname;
    turn(page, now.getElementById('page'));
    document.title = page.dataset.title;
    shown = now.body.dataset.shown;
  }
  const rest = began + 1000 - Date.now();
  if (rest > 0) setTimeout(() => mine === asking && look(), rest); else look();
}

// Goes to another address without loading the files again.
async function go(address) {
  const isOther = new URL(address).pathname !== location.pathname;
  history.replaceState({ top: page.scrollTop }, '');
  history.pushState(null, '', address);
  await look('');
  if (isOther) page.scrollTop = 0;
  const opened = page.querySelector('[aria-expanded=true]')?.parentElement;
  opened?.querySelector('textarea')?.focus();
  opened?.scrollIntoView({ block: 'nearest' });
}

async function post(address, body) {
  const headers = { 'Content-Type': 'application/json' };
  const answer = await fetch(address, { method: 'POST', headers, body: JSON.stringify(body) }).catch(() => null);
  const text = answer ? await answer.text() : 'The server did not answer. Look whether the action was done.';
  const isPage = answer?.headers.get('Content-Type')?.startsWith('text/html');
  said[isPage ? 'innerHTML' : 'textContent'] = text;
  const note = said.firstChild;
  if (answer?.ok) setTimeout(() => note?.remove(), 8000);
  return answer?.ok;
}

// An address with a code signs in, also when it is pasted into a page that is open.
async function enter() {
  const code = location.hash.slice(1);
  if (/^[0-9a-f]{32}$/.test(code) && await post('/session', { code })) location.replace(location.pathname);
}

document.addEventListener('submit', async event => {
  event.preventDefault();
  const form = event.target, button = form.querySelector('button');
  said.replaceChildren();
  // This press may be meant for what was at this place before.
  if (Date.now() - moved < 500) return said.textContent = 'The page has just changed. Press again.';
  button.disabled = true;
  const { action, digest, title } = form.dataset;
  if (await post(form.getAttribute('action'), { action, digest, title, text: form.elements.text?.value })) form.reset();
  button.disabled = false;
});

document.addEventListener('click', event => {
  if (event.button || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
  // A row is a link as a whole, unless a person has selected text in it.
  const link = event.target.closest('a, button, summary, input, textarea, select')
    ?? (String(getSelection()) ? null : event.target.closest('tr')?.querySelector('a'));
  if (!page || !link?.href) return;
  event.preventDefault();
  go(link.href);
});

document.addEventListener('input', event => {
  if (event.target.id !== 'find') return;
  const find = event.target.value.trim();
  history.replaceState(null, '', location.pathname + (find && '?find=' + encodeURIComponent(find)));
  look('');
});

document.addEventListener('keydown', event => {
  const field = event.target.closest('input, textarea');
  if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) field?.form?.requestSubmit();
  if (field) return;
  if (event.key === 'Escape') page?.querySelector('[aria-expanded=true]')?.click();
  if (event.key !== '/') return;
  event.preventDefault();
  document.getElementById('find')?.focus();
});

// What is cut off can be read with the mouse.
document.addEventListener('mouseover', event => {
  const cell = event.target.closest('td, .line > *');
  if (cell?.scrollWidth > cell?.clientWidth) cell.title = cell.textContent;
});
document.addEventListener('toggle', event => event.target.open && event.target.querySelector('textarea, select')?.focus(), true);
document.addEventListener('reset', event => event.target.closest('details')?.removeAttribute('open'));
said.addEventListener('click', () => said.replaceChildren());
addEventListener('hashchange', enter);

if (page) {
  addEventListener('popstate', async () => { await look(''); page.scrollTop = history.state?.top ?? 0; });
  document.title = page.dataset.title;
  history.replaceState(history.state, '', location.pathname + location.search);
  look();
} else {
  enter();
}
