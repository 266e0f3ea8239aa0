// Ranks the manual's sections for a query, in place of Zensical's own search worker. That one needs every word of the
// query, doesn't know that "deleting" is "delete", and ranks a guide no higher than a generated reference. This one
// scores with BM25, and speaks the same protocol, so Zensical's dialog shows its results.
"use strict";

const MESSAGE = { index: 0, ready: 1, query: 2, results: 3 };
const MAX_RESULTS = 30;

// How much a page counts, by the first pattern that matches its address.
const PAGE_WEIGHTS = [
  [/\/internals\/|\/upgrading\//, 0.55],
  [/\/reference\/(cli|python|mcp-tools)\//, 0.7],
  [/\/reference\/semantics\/|\/performance\//, 0.75],
  [/\/guides\//, 1],
  [/./, 0.9],
];

// A word that people search for, and the manual's words for the same thing.
const SYNONYMS = {
  alarm: "alert", async: "asyncio", auth: "token sign", authentication: "token sign", benchmark: "performance",
  broken: "fail", budget: "cost", callback: "cleanup", celery: "bullmq", child: "subtask",
  compensation: "undo cleanup", config: "setting", configuration: "setting", configure: "setting", cost: "usage",
  cron: "schedule", debounce: "replace", dedupe: "duplicate key", deduplicate: "duplicate key",
  delete: "remove prune erase", disable: "off", dlq: "dead", durable: "workflow", enqueue: "create add",
  env: "environment", error: "fail", exception: "error", fifo: "order group", frozen: "hung", grafana: "prometheus",
  hang: "hung", idempotent: "idempotency", job: "task", k8s: "kubernetes", langchain: "langgraph", latency: "delay",
  llm: "model", login: "sign", max: "maximum", mutex: "lock", oom: "memory", otel: "opentelemetry",
  parallel: "concurrency", periodic: "schedule", postgresql: "postgres", price: "cost", production: "deploy",
  pytest: "test", recover: "restore", recurring: "schedule", redrive: "retry", remove: "delete", requeue: "retry",
  saga: "undo cleanup", search: "find", signal: "message", speed: "performance throughput", sse: "stream", ssl: "tls",
  stop: "cancel", stuck: "hung", throttle: "limiter", timer: "sleep", timezone: "zone", ui: "dashboard",
  unlock: "release revoke", variable: "setting", version: "change upgrade", websocket: "stream",
};

// Phrases that mean something other than their words do.
const PHRASES = [
  [/\bevery (\d+ )?(minute|hour|day|night|morning|week|month)s?\b|\b(hourly|daily|nightly|weekly)\b/, "schedule"],
  [/\b(exactly|at least|at most)[ -]once\b/, "twice guarantee"],
  [/\bchild (task|job|workflow)s?\b|\bfan[ -]?out\b/, "subtasks"],
  [/\bqueue (depth|length|size)\b/, "backlog"],
  [/\bhow fast\b/, "performance"],
  [/\btimed? out\b/, "timeout"],
];

const STOP_WORDS = new Set(
  `a about an and are as at be by can could do does for from get how i if in into is it its me my of on or s should so
  that the there this to use using was what when where which who why will with you your`.split(/\s+/),
);

// An entity or a tag is matched too, so that its letters aren't taken for a word.
const TOKEN = /<[^>]*>|&\w+;|([\p{L}\p{N}_]+(?:['’]t\b)?)/gu;

/** Reduces a word to a stem that its other forms share, as in "retries", "retried" and "retrying". */
function stem(word) {
  if (/n['’]t$|^cannot$|^never$/.test(word)) return "not";
  if (word.length <= 3 || word.includes("_")) return word;

  const singular = word.replace(/ies$/, "y").replace(/([^su])s$/, "$1");
  const root = singular.replace(/ied$/, "y").replace(/(?<=\w{3})(?:ing|(?<!e)ed)$|(?<=\w{5})(?:ion|al|ment|ly)$/, "");
  return root.replace(/(?<=\w{3})e$/, "").replace(/(?<=\w{2})([^s])\1$/, "$1");
}

/** Lists the words in some HTML, with their positions. A name such as `lock_file` also counts as its parts. */
function findWords(html) {
  const words = [];
  for (const match of html.matchAll(TOKEN)) {
    if (!match[1]) continue;

    const whole = match[1].toLowerCase();
    for (const text of new Set([whole, ...whole.split("_")])) {
      if (text) words.push({ text, stem: stem(text), start: match.index, end: match.index + match[1].length });
    }
  }
  return words;
}

function dropStopWords(words) {
  return words.filter((word) => !STOP_WORDS.has(word.text));
}

function countStems(words) {
  const counts = new Map();
  for (const word of words) counts.set(word.stem, (counts.get(word.stem) ?? 0) + 1);
  return counts;
}

function buildIndex(items) {
  const sections = items.map((item, id) => {
    const title = dropStopWords(findWords(item.title));
    const text = dropStopWords(findWords(item.text));
    return {
      id,
      title,
      text,
      page: item.location.split("#")[0],
      weight: PAGE_WEIGHTS.find(([pattern]) => pattern.test(item.location))[1],
      inTitle: countStems(title),
      inText: countStems(text),
      inPageTitle: countStems(findWords(item.path.at(-1) ?? "")),
    };
  });

  const words = sections.flatMap((section) => [...section.title, ...section.text]);
  const stems = sections.flatMap((section) => [...new Set([...section.inTitle.keys(), ...section.inText.keys()])]);
  return {
    sections,
    averageLength: words.length / sections.length,
    stemByWord: new Map(words.map((word) => [word.text, word.stem])),
    sectionsByStem: countStems(stems.map((stem) => ({ stem }))),
    synonyms: new Map(Object.entries(SYNONYMS).map(([word, others]) => [stem(word), others.split(" ").map(stem)])),
  };
}

/** Returns whether one letter was added, dropped, changed or swapped with the next. */
function isTypo(typed, word) {
  let same = 0;
  while (same < typed.length && typed[same] === word[same]) same++;

  const [a, b] = [typed.slice(same), word.slice(same)];
  return a.slice(1) === b || a === b.slice(1) || a.slice(1) === b.slice(1) || a[1] + a[0] + a.slice(2) === b;
}

/** Returns the stems that a word of the query may stand for, each with a score for finding it. */
function expandWord(index, word) {
  const rarity = (stem) => Math.log(1 + index.sections.length / (1 + (index.sectionsByStem.get(stem) ?? 0)));
  const synonyms = index.synonyms.get(word.stem) ?? [];
  const others = [...synonyms];

  if (!index.sectionsByStem.has(word.stem) && synonyms.length === 0) {
    const known = [...index.stemByWord.keys()];
    let guesses = known.filter((text) => text.startsWith(word.text));
    if (guesses.length === 0 && word.text.length > 4) guesses = known.filter((text) => isTypo(word.text, text));
    others.push(...guesses.map((text) => index.stemByWord.get(text)));
  }

  // The word is no rarer than its commonest meaning, or "job" would outweigh the rest of its query.
  const score = Math.min(...[word.stem, ...others].map(rarity));
  return new Map([...others.map((stem) => [stem, 0.8 * score]), [word.stem, score]]);
}

function scoreSection(index, section, terms) {
  const length = 0.5 + (0.5 * section.text.length) / index.averageLength;
  const scores = terms.map((term) => {
    let best = 0;
    for (const [stem, score] of term) {
      const inHeadings = (section.inTitle.has(stem) ? 4 : 0) + (section.inPageTitle.has(stem) ? 1.5 : 0);
      const count = inHeadings + (section.inText.get(stem) ?? 0) / length;
      best = Math.max(best, (score * count) / (count + 1.5));
    }
    return best;
  });

  const found = scores.filter((score) => score > 0).length;
  if (found === 0) return 0;

  // Prefer a section that has more of the query's words, has them side by side, and has little else in its title.
  const hasPair = (words, first, second) =>
    words.some((word, at) => first.has(word.stem) && second.has(words[at + 1]?.stem));
  const pairs = terms
    .slice(1)
    .filter((term, at) => hasPair(section.title, terms[at], term) || hasPair(section.text, terms[at], term));
  const inTitle = section.title.filter((word) => isMatch(terms, word)).length / Math.max(1, section.title.length);
  const bonus = 1 + (0.4 * pairs.length) / Math.max(1, terms.length - 1) + 0.4 * inTitle * (found / terms.length);
  return scores.reduce((a, b) => a + b) * Math.sqrt(found / terms.length) * bonus * section.weight;
}

function isMatch(terms, word) {
  return terms.some((term) => term.has(word.stem));
}

function highlight(field, words, terms) {
  const byStart = new Map(words.filter((word) => isMatch(terms, word)).map((word) => [word.start, word]));
  const ranges = [...byStart.values()].map(({ start, end }) => ({ start, end, value: end - start }));
  return { field, value: { highlight: { ranges } } };
}

function search(index, query) {
  let text = query.toLowerCase().replace(/[<>]/g, " ");
  for (const [phrase, meaning] of PHRASES) text = text.replace(phrase, meaning);

  const words = findWords(text);
  const meaningful = dropStopWords(words);
  const terms = (meaningful.length > 0 ? meaningful : words).map((word) => expandWord(index, word));

  const byScore = (a, b) => b.score - a.score;
  const results = index.sections.map((section) => ({ section, score: scoreSection(index, section, terms) }));
  const matches = results.filter((result) => result.score > 0).sort(byScore);

  // Each further section of a page counts for less, so that one page doesn't fill the list.
  const seen = new Map();
  for (const result of matches) {
    const earlier = seen.get(result.section.page) ?? 0;
    seen.set(result.section.page, earlier + 1);
    result.score *= 0.7 ** earlier;
  }

  return matches.sort(byScore).slice(0, MAX_RESULTS).map(({ section }) => ({
    id: section.id,
    matches: [highlight("title", section.title, terms), highlight("text", section.text, terms)],
  }));
}

let manual;

self.onmessage = ({ data: { type, data } }) => {
  if (type === MESSAGE.index) {
    manual = buildIndex(data.items);
    self.postMessage({ type: MESSAGE.ready });
  } else if (type === MESSAGE.query) {
    const items = typeof data.input === "string" ? search(manual, data.input) : [];
    self.postMessage({ type: MESSAGE.results, data: { items, pagination: { total: items.length } } });
  }
};
