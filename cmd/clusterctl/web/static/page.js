// Shows the view of the present address, and keeps it up to date. The server draws all HTML.
const byId = id => document.getElementById(id);
const view = byId('view');
const silenceMax = 15000; // the server sends something every few seconds
const loginRetries = 10; // a machine that has just got or lost the control role can't answer
const pause = () => new Promise(resolve => setTimeout(resolve, 1000));
let connection = new AbortController();

const ask = (url, options = {}, token = localStorage.token) =>
  fetch(url, {...options, headers: {Authorization: 'Bearer ' + (token ?? ''), ...options.headers}});

const answerOf = response => response.json().catch(() => ({text: `the server answers ${response.status}`}));

// update changes only what differs, so that focus, selection and scrolling stay.
function update(old, fresh) {
  const nodes = [...fresh.childNodes];
  nodes.forEach((node, i) => {
    const was = old.childNodes[i];
    if (!was) return old.append(node);
    if (was.nodeName !== node.nodeName || was.id !== node.id) return was.replaceWith(node);
    if (was.nodeType !== Node.ELEMENT_NODE) {
      if (was.data !== node.data) was.data = node.data;
      return;
    }
    if (node.hasAttribute('data-own')) return;
    for (const {name} of [...was.attributes]) if (!node.hasAttribute(name)) was.removeAttribute(name);
    for (const {name, value} of node.attributes) if (was.getAttribute(name) !== value) was.setAttribute(name, value);
    update(was, node);
  });
  while (old.childNodes.length > nodes.length) old.lastChild.remove();
}

function element(name, className, ...children) {
  const e = Object.assign(document.createElement(name), {className});
  e.append(...children);
  return e;
}

const clock = new Intl.DateTimeFormat('en-GB', {month: 'short', day: '2-digit', hour: '2-digit', minute: '2-digit', second: '2-digit'});
const zone = () => `${clock.resolvedOptions().timeZone} ${-new Date().getTimezoneOffset()}`;

let paused; // during a pause, a copy of the journal takes the new lines

function showLines({fresh, lines, keep, note}) {
  const journal = paused ?? byId('journal');
  if (!journal) return;
  const atEnd = !journal.firstChild || journal.scrollHeight - journal.scrollTop - journal.clientHeight < 30;
  if (fresh) journal.replaceChildren();
  journal.dataset.own = 'read';
  journal.append(...(lines ?? []).map(l =>
    element('p', 'priority' + l.priority, element('span', 'muted', `${clock.format(l.time)} ${l.source} `), l.text)));
  if (note) journal.append(element('p', 'note', note));
  while (journal.childElementCount > keep) journal.firstChild.remove();
  journal.dataset.cut = journal.childElementCount < keep ? '' : `These are the last ${keep} lines. For earlier ones, give an earlier end.`;
  if (atEnd) journal.scrollTop = journal.scrollHeight;
  if (paused && !fresh && byId('pause')) byId('pause').textContent = 'Resume: new lines';
}

function pauseLines() {
  paused = byId('journal').cloneNode(true);
  byId('pause').textContent = 'Resume';
}

function resumeLines() {
  if (paused && byId('journal')) {
    byId('journal').replaceWith(paused);
    paused.scrollTop = paused.scrollHeight;
    byId('pause').textContent = 'Pause';
  }
  paused = undefined;
}

let shownPath, shownSearch;

function showPlace(title) {
  document.title = title + ' · clusterd';
  for (const a of document.querySelectorAll('nav a')) a.ariaCurrent = a.pathname === location.pathname ? 'page' : null;
}

function showView({title, html, who, isViewer}) {
  const fresh = Object.assign(document.createElement('template'), {innerHTML: html}).content;
  const arrives = shownPath !== location.pathname;
  if (arrives) view.replaceChildren();
  update(view, fresh);
  if (!byId('journal')) resumeLines();
  if (arrives && shownPath) {
    view.focus({preventScroll: true});
    scrollTo(0, 0);
  }
  shownPath = location.pathname;
  shownSearch = location.search;
  if (refusedLink) toast(refusedLink); // an earlier session still holds
  refusedLink = undefined;
  showPlace(title);
  byId('who').textContent = who;
  byId('session').hidden = false;
  byId('login').hidden = true;
  for (const a of document.querySelectorAll('nav [data-viewers]')) a.hidden = !isViewer;
  showLost();
}

function showLost(why) {
  byId('lost').hidden = why === undefined;
  byId('why').textContent = why ?? '';
  if (why === undefined || shownPath === location.pathname && shownSearch === location.search) return;
  shownPath = undefined; // the last view would pass for that of the new address
  view.replaceChildren(element('p', 'card alone', 'This view appears when the connection is back.'));
  showPlace('No connection');
}

const showStale = stale => byId('stale').hidden = !stale;

let refusedLink; // why the link of this tab has not logged in

function showLogin(why) {
  connection.abort();
  view.replaceChildren();
  resumeLines();
  showLost();
  showStale(false);
  showPlace('Log in');
  byId('session').hidden = true;
  byId('login').hidden = false;
  byId('refusal').textContent = refusedLink ?? why;
}

let toastTimer;

function toast(text) {
  Object.assign(byId('toast'), {textContent: text, hidden: false});
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => byId('toast').hidden = true, 15000);
}

// listen reads one connection's server-sent events. EventSource can't send the token.
async function listen(method, signal, handlers) {
  const silence = new AbortController();
  let timer = setTimeout(() => silence.abort(), silenceMax);
  try {
    const response = await ask(location.href, {method, signal: AbortSignal.any([signal, silence.signal]), headers: {Accept: 'text/event-stream', 'Time-Zone': zone()}});
    if (response.status === 403) return showLogin((await answerOf(response)).text);
    if (!response.ok) return handlers.lost(await answerOf(response));
    showStale(false);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = '', chunk; !(chunk = await reader.read()).done;) {
      clearTimeout(timer);
      timer = setTimeout(() => silence.abort(), silenceMax);
      const events = (rest + chunk.value).split('\n\n');
      rest = events.pop();
      for (const event of events) {
        const [, name, data] = event.match(/^event: (\w+)\ndata: (.*)$/s);
        if (name === 'ended') return showLogin(JSON.parse(data).text);
        handlers[name]?.(JSON.parse(data));
      }
    }
  } catch {
    if (!signal.aborted) handlers.lost({text: 'The server of this page does not answer.'});
  } finally {
    clearTimeout(timer);
  }
}

function reconnect() {
  connection.abort();
  connection = new AbortController();
  return connection.signal;
}

// An action and its result stay until the user leaves. After a rollback, the plan of the same address
// would offer the way forward again, under the same button.
let acting = false;

// follow starts again for the present address. A hidden tab keeps no connection.
async function follow() {
  acting = false;
  if (!localStorage.token) return showLogin('');
  const signal = reconnect();
  while (!signal.aborted && !document.hidden) {
    await listen('GET', signal, {view: showView, lines: showLines, lost: a => showLost(a.text), stale: showStale});
    await pause();
  }
}

let typing;

// forgetTyping lets the search field show what the next view has in it.
function forgetTyping() {
  clearTimeout(typing);
  view.querySelector('form')?.reset();
}

function go(url, how = 'pushState') {
  resumeLines();
  history[how](null, '', url);
  follow();
}

// act carries out the plan of the present address, and shows its command's output.
async function act(button) {
  if (acting) return;
  if (!byId('lost').hidden) return toast('Nothing was done: without a connection, this plan may be out of date.');
  acting = true;
  button.ariaBusy = 'true';
  const signal = reconnect();
  let done = false, why = 'The connection has ended.';
  await listen('POST', signal, {view: showView, done: () => done = true, lost: a => why = a.text});
  if (done || signal.aborted) return;
  view.querySelector('h1').replaceWith(element('h1', 'state warn', 'Result not known'), element('p', 'said', `${why} The cluster may have done it, or may still be at work.`));
  button.remove();
}

async function logOut() {
  const response = await ask('/session', {method: 'DELETE'}).catch(() => {});
  delete localStorage.token;
  showLogin(response?.ok ? 'You have logged out.' : 'This browser has forgotten the session, but the cluster did not answer.');
}

async function logIn() {
  const code = location.hash.slice(1);
  if (!code || code === 'view') return;
  history.replaceState(null, '', location.pathname + location.search);
  const redeem = () => ask('/session', {method: 'POST'}, code).catch(() => {});
  let response;
  for (let tries = 0; (response = await redeem())?.status > 500 && tries < loginRetries; tries++) await pause();
  const {token, text} = response ? await answerOf(response) : {text: 'The server of this page does not answer.'};
  if (token) localStorage.token = token;
  refusedLink = text;
}

addEventListener('click', event => {
  const target = event.target.closest('a, button');
  if (target?.id === 'logout') logOut();
  else if (target?.id === 'pause') paused ? resumeLines() : pauseLines();
  else if (target?.id === 'act') act(target);
  else if (target?.origin === location.origin && !target.hash && !(event.ctrlKey || event.metaKey || event.shiftKey || event.altKey)) {
    event.preventDefault();
    forgetTyping();
    go(target.href);
  }
});

const search = form => go('?' + new URLSearchParams([...new FormData(form)].filter(([, value]) => value)), 'replaceState');
addEventListener('submit', event => {
  event.preventDefault();
  search(event.target);
});
addEventListener('input', ({target}) => {
  clearTimeout(typing);
  if (!('enter' in target.dataset)) typing = setTimeout(() => target.isConnected && search(target.form), 300);
});
addEventListener('keydown', event => {
  const field = view.querySelector('input[type=search]');
  if (event.key === '/' && field && !event.target.matches('input')) {
    event.preventDefault();
    field.focus();
  }
});
addEventListener('popstate', () => {
  forgetTyping();
  resumeLines();
  logIn().finally(follow);
});
addEventListener('storage', follow); // another tab has logged in or out
document.addEventListener('visibilitychange', () => {
  if (!acting && byId('login').hidden) follow();
});
logIn().finally(follow);
