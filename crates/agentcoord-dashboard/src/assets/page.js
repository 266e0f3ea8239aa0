// Keeps the page up to date, navigates without reloading, submits actions, and signs in.
'use strict';

// The server ends a long poll after 10 seconds. A connection that was lost during sleep may never report an error.
const POLL_TIMEOUT_MS = 25000;
const MIN_POLL_INTERVAL_MS = 1000;
const SUCCESS_MESSAGE_MS = 8000;
// A click this soon after rows have moved was probably meant for whatever was there before.
const MISCLICK_WINDOW_MS = 500;
// Two taps this close together, in time and on the screen, were meant for the same control.
const DOUBLE_TAP_MS = 1500;
const DOUBLE_TAP_PIXELS = 24;
const MISCLICK_MESSAGE = 'The page changed just as you clicked. Please try again.';
// A search can examine thousands of tasks, so it waits for a pause in the typing.
const SEARCH_DELAY_MS = 150;
const MAX_QUOTED_CHARS = 200;

// The sign-in page has no #page.
const page = document.getElementById('page');
const disconnectedBanner = document.getElementById('lost');
const messageBar = document.getElementById('said');

let currentEtag = document.body.dataset.shown;
let currentPath = location.pathname;
let currentPoll = new AbortController();
let rowsMovedAt = 0;
let lastTap = null;
let searchTimer = null;

// Changes a node to match the target. Unchanged parts are left alone, so they keep their text, scroll and open state.
function morph(node, target) {
  if (node.isEqualNode(target)) return;

  if (node.nodeType !== Node.ELEMENT_NODE || node.nodeName !== target.nodeName) {
    node.replaceWith(target);
    return;
  }

  morphAttributes(node, target);
  removeStaleChildren(node, target);
  morphChildren(node, target);
}

// The user decides whether a <details> element is open, and a button is disabled while its action runs.
const OWN_ATTRIBUTES = ['open', 'disabled'];

function morphAttributes(element, target) {
  for (const { name } of [...element.attributes]) {
    if (!OWN_ATTRIBUTES.includes(name) && !target.hasAttribute(name)) element.removeAttribute(name);
  }
  for (const { name, value } of target.attributes) {
    if (!OWN_ATTRIBUTES.includes(name)) element.setAttribute(name, value);
  }
}

// Removes the children whose ID isn't in the target, and notes the time if any row appears or disappears.
function removeStaleChildren(element, target) {
  const stale = new Map([...element.children].filter(child => child.id).map(child => [child.id, child]));

  for (const child of target.children) {
    const existed = stale.delete(child.id);
    if (child.id && !existed) rowsMovedAt = Date.now();
  }

  for (const child of stale.values()) {
    child.remove();
    rowsMovedAt = Date.now();
  }
}

function morphChildren(element, target) {
  let cursor = skipLineForms(element.firstChild);

  for (const wanted of [...target.childNodes]) {
    const match = findMatchingChild(element, wanted, cursor);
    if (!match) {
      element.insertBefore(wanted, cursor);
      continue;
    }

    if (match !== cursor) element.insertBefore(match, cursor);
    cursor = skipLineForms(match.nextSibling);
    morph(match, wanted);
  }

  while (cursor) {
    const next = skipLineForms(cursor.nextSibling);
    cursor.remove();
    cursor = next;
  }
}

// The server doesn't know about the forms in a diff, so updates leave them alone.
function skipLineForms(node) {
  return node?.matches?.('form.on-line') ? skipLineForms(node.nextSibling) : node;
}

// Children are matched by ID if they have one, and otherwise by position.
function findMatchingChild(element, wanted, cursor) {
  if (wanted.id) return [...element.children].find(child => child.id === wanted.id);
  return cursor?.id ? null : cursor;
}

// Fetches the page at the current URL, and then keeps polling. Given an ETag, the server waits for a newer version.
async function poll(etag = currentEtag) {
  currentPoll.abort();
  const thisPoll = new AbortController();
  currentPoll = thisPoll;

  const startedAt = Date.now();
  const timeout = setTimeout(() => thisPoll.abort(), POLL_TIMEOUT_MS);
  const options = { headers: { 'If-None-Match': etag }, cache: 'no-store', signal: thisPoll.signal };
  const response = await fetch(location.pathname + location.search, options).catch(() => null);
  const html = await response?.text().catch(() => '');
  clearTimeout(timeout);
  if (thisPoll !== currentPoll) return;

  disconnectedBanner.hidden = Boolean(response?.ok || response?.status === 304);
  if (response?.ok && html) showPage(html);

  const delay = startedAt + MIN_POLL_INTERVAL_MS - Date.now();
  if (delay > 0) {
    setTimeout(() => thisPoll === currentPoll && poll(), delay);
  } else {
    poll();
  }
}

// Fetches the page right away, even if it hasn't changed.
function reload() {
  return poll('');
}

function showPage(html) {
  const next = new DOMParser().parseFromString(html, 'text/html');

  // Nothing that was typed or opened should carry over to another view.
  if (currentPath !== location.pathname) page.querySelector('main').remove();
  currentPath = location.pathname;

  morph(page, next.getElementById('page'));
  document.title = page.dataset.title;
  currentEtag = next.body.dataset.shown;
}

// Goes to another URL without loading the script and the stylesheet again.
async function navigate(url) {
  const isOtherView = new URL(url).pathname !== location.pathname;
  const isOtherPage = new URL(url).searchParams.get('cursor') !== new URLSearchParams(location.search).get('cursor');
  history.replaceState({ top: page.scrollTop }, '');
  history.pushState(null, '', url);

  await reload();
  if (isOtherView || isOtherPage) page.scrollTop = 0;

  const expandedRow = page.querySelector('[aria-expanded=true]')?.parentElement;
  expandedRow?.querySelector('textarea')?.focus();
  expandedRow?.scrollIntoView({ block: 'nearest' });
}

// Resolves to null if the server doesn't respond.
function postJson(url, body) {
  const headers = { 'Content-Type': 'application/json' };
  return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) }).catch(() => null);
}

async function showInMessageBar(response) {
  const text = response ? await response.text() : 'No response from the server. Check whether the action went through.';

  if (response?.headers.get('Content-Type')?.startsWith('text/html')) {
    messageBar.innerHTML = text;
  } else {
    messageBar.textContent = text;
  }

  const message = messageBar.firstChild;
  if (response?.ok && !message?.classList?.contains('lasting')) setTimeout(() => message?.remove(), SUCCESS_MESSAGE_MS);
}

// Signs in if the URL's fragment is a one-time code.
async function signIn() {
  const code = location.hash.slice(1);
  if (!/^[0-9a-f]{32}$/.test(code)) return;

  const response = await postJson('/session', { code });
  await showInMessageBar(response);
  if (response?.ok) location.replace(location.pathname);
}

// Keeps a second tap from pressing a button that the first one has brought to that spot.
function guardAgainstDoubleTap(event) {
  // The keyboard makes clicks too, which have no position.
  if (!event.detail) return;

  const tap = { button: event.target.closest('button'), at: event.timeStamp, x: event.clientX, y: event.clientY };
  const isRepeat = lastTap && tap.at - lastTap.at < DOUBLE_TAP_MS
    && Math.hypot(tap.x - lastTap.x, tap.y - lastTap.y) < DOUBLE_TAP_PIXELS;

  if (isRepeat && tap.button?.type === 'submit' && tap.button !== lastTap.button) {
    event.preventDefault();
    event.stopPropagation();
    messageBar.textContent = MISCLICK_MESSAGE;
  } else {
    lastTap = tap;
  }
}

function submitAction(event) {
  event.preventDefault();
  messageBar.replaceChildren();

  if (event.target.matches('.task-filters')) {
    applyFilters(event.target);
    return;
  }

  if (Date.now() - rowsMovedAt < MISCLICK_WINDOW_MS) {
    messageBar.textContent = MISCLICK_MESSAGE;
    return;
  }

  const field = event.target.elements.text;
  if (field?.defaultValue && field.value.trim() === field.defaultValue.trim()) {
    messageBar.textContent = 'Say what should change on that line.';
    return;
  }

  runAction(event.target);
}

function applyFilters(form) {
  const url = new URL(location.href);
  url.searchParams.delete('cursor');

  for (const [name, value] of new FormData(form)) {
    url.searchParams.delete(name);
    if (value.trim()) url.searchParams.set(name, value.trim());
  }
  navigate(url.href);
}

async function runAction(form, overrides = {}) {
  const button = form.querySelector('button');
  const { action, digest, title, busy, postscript = '' } = form.dataset;
  const text = form.elements.text?.value.concat(postscript);
  const description = form.elements.description?.value;
  const scope = form.dataset.scope ?? form.elements.scope?.value;
  const name = form.dataset.name ?? form.elements.name?.value;
  const fields = { action, digest, title, text, description, scope, name };

  if (busy) messageBar.textContent = busy;
  button.disabled = true;
  const response = await postJson(form.getAttribute('action'), { ...fields, ...overrides });
  if (response?.ok) form.reset();

  // The outcome invites the next click, so the page catches up first. Its last poll may have seen the action half done.
  if (response) await reload();
  button.disabled = false;
  await showInMessageBar(response);
  messageBar.querySelector('#allow-secrets')?.addEventListener('click', () => runAction(form, { allow_secrets: true }));
}

function followLink(event) {
  if (event.button || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;

  // A whole table row acts as a link, unless the user has selected text.
  const rowLink = String(getSelection()) ? null : event.target.closest('tr:not(.group)')?.querySelector('a');
  const link = event.target.closest('a, button, summary, input, textarea, select') ?? rowLink;
  if (!page || !link?.href) return;

  event.preventDefault();
  if (link.matches('#diff a')) {
    showFile(document.querySelector(link.hash));
  } else {
    navigate(link.href);
  }
}

function showFile(file) {
  file.open = true;
  file.scrollIntoView();
}

// Puts a copy of the run's message form below the line of the diff that was clicked, and names that line in it.
function startLineRequest(event) {
  const line = event.target.closest('#diff :is([data-old], [data-new])');
  const original = document.querySelector('#verdict form.message');
  if (!line || !original) return;

  for (const field of document.querySelectorAll('form.on-line textarea')) {
    if (field.value === field.defaultValue) field.form.remove();
  }
  if (String(getSelection())) return;

  const path = line.closest('details').querySelector('summary code').textContent;
  const place = line.dataset.new ? `${path}:${line.dataset.new}` : `${path}, removed line ${line.dataset.old}`;
  const form = original.cloneNode(true);
  form.classList.add('on-line');
  form.querySelector('button').disabled = false;
  // The line may have moved by the time an agent looks, so the message ends with its text.
  form.dataset.postscript = `\n\nThat line of the diff is:\n${[...line.textContent].slice(0, MAX_QUOTED_CHARS).join('')}`;
  line.after(form);

  const field = form.elements.text;
  field.value = field.defaultValue = `${place}: `;
  field.focus();
  field.setSelectionRange(field.value.length, field.value.length);
}

function updateSearch(event) {
  if (event.target.id !== 'find') return;

  const search = event.target.value.trim();
  const url = new URL(location.href);
  url.searchParams.delete('open');
  url.searchParams.delete('before');
  url.searchParams.delete('cursor');
  url.searchParams.delete('find');
  if (search) url.searchParams.set('find', search);

  history.replaceState(null, '', url);
  clearTimeout(searchTimer);
  searchTimer = setTimeout(reload, SEARCH_DELAY_MS);
}

function handleShortcut(event) {
  const field = event.target.closest('input, textarea');

  if (field) {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) field.form?.requestSubmit();
  } else if (event.key === 'Escape') {
    page?.querySelector('[aria-expanded=true]')?.click();
  } else if (event.key === '/') {
    event.preventDefault();
    document.getElementById('find')?.focus();
  }
}

function addTooltipIfTruncated(event) {
  const cell = event.target.closest('td, .line > *');
  if (cell && cell.scrollWidth > cell.clientWidth) cell.title = cell.textContent;
}

function focusOpenedForm(event) {
  if (event.target.open) event.target.querySelector('input, textarea, select')?.focus();
}

function closeForm(event) {
  if (event.target.matches('.on-line')) {
    event.target.remove();
  } else {
    event.target.closest('details')?.removeAttribute('open');
  }
}

async function restoreHistoryEntry() {
  await reload();
  page.scrollTop = history.state?.top ?? 0;
}

document.addEventListener('submit', submitAction);
document.addEventListener('click', guardAgainstDoubleTap, { capture: true });
document.addEventListener('click', followLink);
document.addEventListener('click', startLineRequest);
document.addEventListener('input', updateSearch);
document.addEventListener('keydown', handleShortcut);
document.addEventListener('mouseover', addTooltipIfTruncated);
document.addEventListener('toggle', focusOpenedForm, { capture: true });
document.addEventListener('reset', closeForm);
messageBar.addEventListener('click', () => messageBar.replaceChildren());

// A sign-in URL can also be pasted into a page that's already open.
addEventListener('hashchange', signIn);

if (page) {
  addEventListener('popstate', restoreHistoryEntry);
  document.title = page.dataset.title;
  history.replaceState(history.state, '', location.pathname + location.search);
  poll();
} else {
  signIn();
}
