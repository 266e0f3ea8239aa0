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
const PREVIEW_DELAY_MS = 200;
const MAX_QUOTED_CHARS = 200;
const SIGNED_OUT_MESSAGE = 'Nothing was done, because you are signed out. Open the new link that agentcoord serve printed.';
const DIFF_LINE = '#diff :is([data-old], [data-new])';

const page = document.getElementById('page');
const disconnectedBanner = document.getElementById('lost');
const messageBar = document.getElementById('said');
const unsentForms = document.getElementById('unsent');

// The forms that the user has typed into, by identity. They may have left the page since.
const drafts = new Map();
// The identities of the forms whose action is running.
const running = new Set();

// This is empty on the sign-in page.
let currentEtag = document.body.dataset.shown;
let currentUrl = new URL(location.href);
let currentPoll = new AbortController();
let rowsMovedAt = 0;
let lastTap = null;
let searchTimer = null;
let previewTimer = null;

// Changes a node to match the target. Unchanged parts are left alone, so they keep their text, scroll and open state.
function morph(node, target) {
  if (node.isEqualNode(target) || wouldRetarget(node, target)) return;
  // A question never changes, and the server doesn't know what its form has become.
  if (node.matches?.('form.reply') && node.id === target.id) return;

  if (node.nodeType !== Node.ELEMENT_NODE || node.nodeName !== target.nodeName) {
    node.replaceWith(target);
    return;
  }

  morphAttributes(node, target);
  removeStaleChildren(node, target);
  morphChildren(node, target);
}

// A form that's in use keeps the digest of what the user saw, so the server can tell if that has changed. Once it has been
// submitted, it catches up.
function wouldRetarget(form, target) {
  if (!form.dataset?.action || form.dataset.digest === target.dataset?.digest || running.has(identify(form))) return false;
  return form.parentElement.matches('details[open]') || drafts.get(identify(form)) === form;
}

// The user opens a <details> element and moves through a diff, and a button is disabled while its action runs.
const OWN_ATTRIBUTES = ['open', 'disabled', 'tabindex'];

function morphAttributes(element, target) {
  for (const { name } of [...element.attributes]) {
    if (!OWN_ATTRIBUTES.includes(name) && !target.hasAttribute(name)) element.removeAttribute(name);
  }
  for (const { name, value } of target.attributes) {
    if (!OWN_ATTRIBUTES.includes(name)) element.setAttribute(name, value);
  }
}

// A form, and the <details> around it, are identified by what they do. Anything else only has an identity if it has an ID.
function identify(node) {
  const form = node?.matches?.('details') ? node.querySelector(':scope > form') : node;
  if (!form?.dataset?.action) return node?.id;
  return form.id || `${form.getAttribute('action')} ${form.dataset.action} ${form.dataset.place ?? ''}`;
}

// Removes the children whose identity isn't in the target, and notes the time if any row appears or disappears.
function removeStaleChildren(element, target) {
  const stale = new Map([...element.children].filter(child => identify(child) && !child.matches('.on-line'))
    .map(child => [identify(child), child]));

  for (const child of target.children) {
    const existed = stale.delete(identify(child));
    if (identify(child) && !existed) rowsMovedAt = Date.now();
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

// Children are matched by identity if they have one, and otherwise by position.
function findMatchingChild(element, wanted, cursor) {
  const identity = identify(wanted);
  if (identity) return [...element.children].find(child => identify(child) === identity);
  return identify(cursor) ? null : cursor;
}

// Fetches the page at the current URL, and then keeps polling. Given an ETag, the server waits for a newer version.
async function poll(etag = currentEtag) {
  currentPoll.abort();
  const thisPoll = new AbortController();
  currentPoll = thisPoll;

  const startedAt = Date.now();
  const timeout = setTimeout(() => thisPoll.abort(), POLL_TIMEOUT_MS);
  const options = { headers: { 'If-None-Match': etag }, cache: 'no-store', signal: thisPoll.signal };
  const response = await sendRequest(urlWithoutFragment(), options);
  const text = await response?.text().catch(() => '');
  clearTimeout(timeout);
  if (thisPoll !== currentPoll) return;

  disconnectedBanner.hidden = Boolean(response?.ok || response?.status === 304 || (text && !currentEtag));
  if (text && response.ok && isHtml(response)) {
    showPage(text);
  } else if (text && !currentEtag) {
    page.querySelector('main').hidden = false;

    // Another tab may yet sign in, but any other response is final, such as the metrics or "page not found".
    if (response.status !== 401) {
      page.querySelector('p').innerText = text;
      return;
    }
  }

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
  if (currentUrl.pathname !== location.pathname) page.querySelector('main').remove();
  const hasStayed = currentUrl.pathname === location.pathname && currentUrl.search === location.search;
  currentUrl = new URL(location.href);

  const inView = hasStayed ? [...drafts.values()].filter(form => form.isConnected) : [];
  const focused = document.activeElement;
  morph(page, next.getElementById('page'));
  restoreDrafts();
  inView.forEach(keepIfRemoved);
  if (focused !== document.activeElement) drafts.get(identify(focused?.form))?.elements[focused.name]?.focus();

  markRequestedLines();
  document.title = page.dataset.title;
  currentEtag = next.body.dataset.shown;
}

function rememberDraft({ target: { form } }) {
  if (form?.dataset.action) drafts.set(identify(form), form);
}

// The server puts the reply together, because JavaScript would round its numbers. A field that hasn't been edited isn't
// sent, since a text area changes some characters.
function readReply(form) {
  if (form.elements.json) return { json: form.elements.json.value };

  const edited = [...form.querySelectorAll('[data-position]')].filter(field => field.value !== field.defaultValue);
  return { edits: Object.fromEntries(edited.map(field => [field.dataset.position, field.value])) };
}

// Asks the server to render something for a reply. Resolves to null if that fails, or if the reply has changed since.
async function renderForReply(form, action, onFailure) {
  const reply = readReply(form);
  const response = await postJson(form.getAttribute('action'), { action, reply });
  if (!response?.ok) {
    await onFailure?.(response);
    return null;
  }

  const html = await response.text();
  return JSON.stringify(reply) === JSON.stringify(readReply(form)) ? html : null;
}

function previewReply({ target: { form } }) {
  if (!form?.matches('.reply')) return;

  clearTimeout(previewTimer);
  previewTimer = setTimeout(async () => {
    const changes = form.querySelector('.changes');
    // It's better to show nothing than changes that are out of date.
    const html = await renderForReply(form, 'preview reply', () => changes.replaceChildren());
    if (html !== null) changes.innerHTML = html;
  }, PREVIEW_DELAY_MS);
}

async function editReplyAsJson({ target: button }) {
  if (!button.matches('.reply .as-json')) return;

  const { form } = button;
  const html = await renderForReply(form, 'edit as json', showInMessageBar);
  if (html === null) return;

  form.querySelector('.fields').innerHTML = html;
  button.remove();
  drafts.set(identify(form), form);
  form.elements.json.focus();
}

// Puts what the user has typed back into the forms that have returned to the page.
function restoreDrafts() {
  for (const [identity, draft] of drafts) {
    if (page.contains(draft)) continue;

    if (draft.dataset.place) {
      if (draft.getAttribute('action') === location.pathname) findLine(draft.dataset.place)?.after(draft);
      continue;
    }

    const form = [...page.querySelectorAll('form')].find(form => identify(form) === identity);
    if (!form) continue;
    if (draft.matches('.reply')) {
      form.replaceWith(draft);
      continue;
    }

    for (const { name, value } of draft.elements) {
      if (form.elements[name]) form.elements[name].value = value;
    }
    Object.assign(form.dataset, draft.dataset);
    form.closest('details')?.setAttribute('open', '');
    drafts.set(identity, form);
    draft.remove();
  }
}

// If an update has removed a form that the user was typing into, it moves below the page. The server decides whether it
// still applies.
function keepIfRemoved(form) {
  if (form.isConnected || drafts.get(identify(form)) !== form || running.has(identify(form))) return;

  if (!form.querySelector('[type=reset]')) form.insertAdjacentHTML('beforeend', '<button type="reset">go back</button>');
  unsentForms.append(form);
}

// An update leaves the text of a field alone, but the search has to match the URL.
function fillInSearch() {
  const field = document.getElementById('find');
  if (field) field.value = new URLSearchParams(location.search).get('find') ?? '';
}

// Goes to another URL without loading the script and the stylesheet again.
async function navigate(url) {
  const isOtherView = new URL(url).pathname !== location.pathname;
  const isOtherPage = new URL(url).searchParams.get('cursor') !== new URLSearchParams(location.search).get('cursor');
  history.replaceState({ top: page.scrollTop }, '');
  history.pushState(null, '', url);
  fillInSearch();

  await reload();
  if (isOtherView || isOtherPage) page.scrollTop = 0;

  const expandedRow = page.querySelector('[aria-expanded=true]')?.parentElement;
  expandedRow?.querySelector('textarea')?.focus();
  expandedRow?.scrollIntoView({ block: 'nearest' });
}

// Without the origin, a path that starts with two slashes would name another server.
function urlWithoutFragment() {
  return location.origin + location.pathname + location.search;
}

// Adds the session secret to a request. Resolves to null if the server doesn't respond.
function sendRequest(url, options) {
  const headers = { ...options.headers, 'AgentCoord-Session': localStorage.getItem('session') ?? '' };
  return fetch(url, { ...options, headers }).catch(() => null);
}

function postJson(url, body) {
  const headers = { 'Content-Type': 'application/json' };
  return sendRequest(url, { method: 'POST', headers, body: JSON.stringify(body) });
}

function isHtml(response) {
  return response?.headers.get('Content-Type')?.startsWith('text/html');
}

async function showInMessageBar(response) {
  if (response?.status === 401) {
    messageBar.textContent = SIGNED_OUT_MESSAGE;
    return;
  }

  const text = response ? await response.text() : 'No response from the server. Check whether the action went through.';

  if (isHtml(response)) {
    messageBar.innerHTML = text;
  } else {
    messageBar.textContent = text;
  }

  const message = messageBar.firstChild;
  if (response?.ok && !message?.classList?.contains('lasting')) {
    setTimeout(() => message?.remove(), SUCCESS_MESSAGE_MS);
  } else {
    messageBar.insertAdjacentHTML('afterbegin', '<button class="dismiss" aria-label="Dismiss"></button>');
    messageBar.firstChild.addEventListener('click', () => messageBar.replaceChildren());
  }
}

// Shows the page at the current URL, whose fragment may be a one-time code or a place on the page.
async function openUrl() {
  const fragment = location.hash.slice(1);
  history.replaceState(history.state, '', urlWithoutFragment());

  // A browser that has signed in may open its link again, which mustn't be reported as a replay.
  if (/^[0-9a-f]{32}$/.test(fragment) && (await sendRequest('/', { method: 'HEAD' }))?.status === 401) {
    const response = await postJson('/session', { code: fragment });
    if (response?.ok) {
      localStorage.setItem('session', await response.text());
      // The server may have been upgraded since this script was loaded.
      location.reload();
      return;
    }
    await showInMessageBar(response);
  }

  await reload();
  document.getElementById(fragment)?.scrollIntoView();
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
  if (running.has(identify(event.target))) return;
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
  const identity = identify(form);
  if (running.has(identity)) return;

  const button = form.querySelector('button');
  const { busy, line = 'null', postscript = '', ...fields } = form.dataset;
  if (form.matches('.reply')) {
    fields.reply = readReply(form);
  } else {
    for (const { name, value } of form.elements) {
      if (name) fields[name] = value;
    }
  }
  fields.text = fields.text?.concat(postscript);

  if (busy) messageBar.textContent = busy;
  running.add(identity);
  button.disabled = true;
  const response = await postJson(form.getAttribute('action'), { ...fields, line: JSON.parse(line), ...overrides });
  if (response?.ok) {
    (drafts.get(identity) ?? form).reset();
    // The document doesn't hear about a form that has left it.
    drafts.delete(identity);
  }

  // The outcome invites the next click, so the page catches up first. Its last poll may have seen the action half done.
  if (response) await reload();
  running.delete(identity);
  button.disabled = false;
  await showInMessageBar(response);
  messageBar.querySelector('#allow-secrets')?.addEventListener('click', () => runAction(form, { allow_secrets: true }));
}

function followLink(event) {
  if (event.button || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;

  // A whole table row acts as a link, unless the user has selected text.
  const rowLink = String(getSelection()) ? null : event.target.closest('tr:not(.group)')?.querySelector('a');
  const link = event.target.closest('a, button, summary, input, textarea, select') ?? rowLink;
  if (!link?.href) return;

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
  const line = event.target.closest(DIFF_LINE);
  const original = document.querySelector('#verdict form.message');
  if (!line || !original) return;

  for (const field of document.querySelectorAll('form.on-line textarea')) {
    if (field.value === field.defaultValue) field.form.reset();
  }
  if (String(getSelection())) return;

  if (line.nextSibling?.matches?.('.on-line')) {
    line.nextSibling.elements.text.focus();
    return;
  }

  const path = readPath(line.closest('details'));
  const place = line.dataset.new ? `${path}:${line.dataset.new}` : `${path}, removed line ${line.dataset.old}`;
  const { from, to } = line.closest('#changes').dataset;
  const number = Number(line.dataset.new ?? line.dataset.old);
  const form = original.cloneNode(true);
  form.classList.add('on-line');
  form.dataset.place = place;
  form.dataset.line = JSON.stringify({ from, to, path, number, is_removed: !line.dataset.new });
  form.querySelector('button').disabled = false;
  // The line may have moved by the time an agent looks, so the message ends with its text.
  form.dataset.postscript = `\n\nThat line of the diff is:\n${quoteLine(line)}`;
  line.after(form);

  const field = form.elements.text;
  field.value = field.defaultValue = `${place}: `;
  field.focus();
  field.setSelectionRange(field.value.length, field.value.length);
}

function readPath(file) {
  return file.querySelector('summary code').textContent;
}

function quoteLine(line) {
  return [...line.textContent].slice(0, MAX_QUOTED_CHARS).join('');
}

// Finds the line of the diff that a text starts with, as in `src/cart.py:12`.
function findLine(text) {
  const [, path, added, removed] = text.match(/^(.+?)(?::(\d+)|, removed line (\d+))(?::|$)/) ?? [];
  const file = [...page.querySelectorAll('.changed-file')].find(file => readPath(file) === path);
  return file?.querySelector(added ? `[data-new="${added}"]` : `[data-old="${removed}"]`);
}

// Marks each line that a request on the page is about, until that line changes.
function markRequestedLines() {
  // The page shows a request as prose, which has no backticks.
  const simplify = text => text.replaceAll('`', '').trim();

  for (const { textContent: request } of page.querySelectorAll('#tasks .decision')) {
    const line = findLine(request);
    if (line && simplify(request).endsWith(simplify(quoteLine(line)))) line.title = request.split('\n\n')[0];
  }
}

// In a file's diff, the arrow keys move from line to line, and Enter acts as a click.
function moveThroughDiff(event) {
  if (!event.target.matches(`#diff pre, ${DIFF_LINE}`)) return;

  const lines = [...event.target.closest('pre').querySelectorAll(DIFF_LINE)];
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const next = lines[lines.indexOf(event.target) + step];
  if (next) {
    event.preventDefault();
    next.tabIndex = -1;
    next.focus();
  } else if (event.key === 'Enter') {
    event.preventDefault();
    event.target.click();
  }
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
  } else if (event.key === 'Escape' && messageBar.hasChildNodes()) {
    messageBar.replaceChildren();
  } else if (event.key === 'Escape') {
    page.querySelector('[aria-expanded=true]')?.click();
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
  // A draft may come back while the user is still typing a search.
  if (event.target.open && document.activeElement?.id !== 'find') event.target.querySelector('input, textarea, select')?.focus();
}

function closeForm(event) {
  drafts.delete(identify(event.target));

  if (event.target.matches('.on-line, #unsent form')) {
    event.target.remove();
  } else {
    event.target.closest('details')?.removeAttribute('open');
    // It may have been kept from updating.
    if ('digest' in event.target.dataset && !running.has(identify(event.target))) reload();
  }
}

async function restoreHistoryEntry() {
  fillInSearch();
  await reload();
  page.scrollTop = history.state?.top ?? 0;
}

document.addEventListener('submit', submitAction);
document.addEventListener('click', guardAgainstDoubleTap, { capture: true });
document.addEventListener('click', followLink);
document.addEventListener('click', startLineRequest);
document.addEventListener('click', editReplyAsJson);
document.addEventListener('input', updateSearch);
document.addEventListener('input', previewReply);
document.addEventListener('input', rememberDraft);
document.addEventListener('keydown', handleShortcut);
document.addEventListener('keydown', moveThroughDiff);
document.addEventListener('mouseover', addTooltipIfTruncated);
document.addEventListener('toggle', focusOpenedForm, { capture: true });
document.addEventListener('reset', closeForm);
messageBar.addEventListener('click', () => messageBar.replaceChildren());

// A sign-in URL can also be pasted into a page that's already open.
addEventListener('hashchange', openUrl);
addEventListener('popstate', restoreHistoryEntry);
openUrl();
