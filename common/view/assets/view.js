// Polls /data and draws it. Text reaches the page only as text nodes, never as markup: key names and error messages
// come from other users. The content security policy makes the browser refuse any assignment of HTML.

const SLOTS = 16384;
const SERIES_COLOURS = 8;
const MINUTE_MS = 60000;
const TIMEOUT_MS = 8000;
const LATENCY_LEAST_US = 0.1;

const byId = id => document.getElementById(id);
const colour = name => getComputedStyle(document.documentElement).getPropertyValue('--' + name).trim();
const seriesColour = index => colour('series-' + index % SERIES_COLOURS);

let shown = null; // the overview on the page
let paused = false;
let timer = 0;

function element(tag, className, ...children) {
  const node = document.createElement(tag);
  if (className) node.className = className;
  node.append(...children.filter(child => child));
  return node;
}

// Content that has not changed stays in place, and so does a selection in it.
function fill(parent, ...children) {
  const fresh = element('div', '', ...children).childNodes;
  const same = fresh.length === parent.childNodes.length && [...fresh].every((node, i) => node.isEqualNode(parent.childNodes[i]));
  if (!same) parent.replaceChildren(...fresh);
}

function dot(index) {
  const node = element('span', 'dot');
  node.style.background = seriesColour(index);
  return node;
}

// --- figures; null is not known ---

function scaled(value, units) {
  if (value === null) return '–';
  let unit = 0;
  for (; value >= 999.5 && unit < units.length - 1; unit++) value /= 1000;
  return Number(value.toPrecision(value < 10 ? 2 : 3)) + units[unit];
}
const count = value => scaled(value === null ? null : Math.round(value), ['', 'k', 'M', 'G']);
const bytes = value => scaled(value, [' B', ' kB', ' MB', ' GB', ' TB']);
const duration = value => scaled(value, [' µs', ' ms', ' s']);
const whole = value => value.toLocaleString('en');
const plural = (number, noun) => `${whole(number)} ${noun}${number === 1 ? '' : 's'}`;

function clock(ms) {
  const date = new Date(ms);
  const time = date.toLocaleTimeString('en-GB');
  return date.toDateString() === new Date().toDateString() ? time : `${date.toLocaleDateString('en', {month: 'short', day: 'numeric'})} ${time}`;
}

// --- charts ---

const CHARTS = [
  {id: 'requests', format: count, axis: linearAxis, series: [{field: 'requests', label: 'per second', colour: 0}]},
  {id: 'latency', format: duration, axis: logarithmicAxis,
    series: [{field: 'p99_us', label: '99th percentile', colour: 2}, {field: 'mean_us', label: 'mean', colour: 3}]},
  {id: 'memory', format: bytes, axis: linearAxis, series: [{field: 'memory_bytes', label: 'in use', colour: 1}]},
];

// Returns a context that draws in CSS pixels, and the size in them.
function clearCanvas(canvas) {
  const {width, height} = canvas.getBoundingClientRect();
  canvas.width = Math.round(width * devicePixelRatio);
  canvas.height = Math.round(height * devicePixelRatio);
  const pen = canvas.getContext('2d');
  pen.scale(devicePixelRatio, devicePixelRatio);
  return {pen, width, height};
}

// An axis has three round marks, and gives a value's share of the chart's height.
function linearAxis(greatest) {
  const power = 10 ** Math.floor(Math.log10(Math.max(2, greatest)));
  const top = power * [1, 2, 3, 4, 6, 8, 10].find(step => step * power >= Math.max(2, greatest));
  return {marks: [0, top / 2, top], share: value => value / top};
}

// One slow command must not flatten the rest of the latency chart.
function logarithmicAxis(greatest) {
  const decades = 2 * Math.ceil(Math.log10(Math.max(10, greatest) / LATENCY_LEAST_US) / 2);
  return {marks: [0, decades / 2, decades].map(power => LATENCY_LEAST_US * 10 ** power),
    share: value => Math.max(0, Math.log10(value / LATENCY_LEAST_US)) / decades};
}

// Splits the history where a figure is not known.
function runsOf(history, field) {
  const runs = [[]];
  for (const point of history) {
    if (point[field] === null) runs.push([]);
    else runs.at(-1).push(point);
  }
  return runs.filter(run => run.length);
}

function drawAxes({pen, width, height}, chart, scale) {
  pen.font = `11px ${getComputedStyle(document.body).fontFamily}`;
  pen.fillStyle = colour('muted');
  pen.textBaseline = 'middle';
  pen.textAlign = 'right';
  for (const value of scale.marks) pen.fillText(value ? chart.format(value) : '0', scale.left - 8, scale.y(value));
  pen.fillText('now', width, height - 6);
  pen.textAlign = 'left';
  pen.fillText(scale.seconds < 120 ? `${scale.seconds} s ago` : `${Math.round(scale.seconds / 60)} min ago`, scale.left, height - 6);
  pen.fillStyle = colour('line');
  for (const value of scale.marks) pen.fillRect(scale.left, Math.round(scale.y(value)), width, 1);
}

function drawSeries({pen}, series, history, scale, filled) {
  pen.strokeStyle = pen.fillStyle = seriesColour(series.colour);
  pen.lineWidth = 1.75;
  pen.lineJoin = pen.lineCap = 'round';
  for (const run of runsOf(history, series.field)) {
    pen.beginPath();
    for (const point of [run[0], ...run]) pen.lineTo(scale.x(point.time_ms), scale.y(point[series.field]));
    if (run.length === 1) pen.lineTo(scale.x(run[0].time_ms) + 1, scale.y(run[0][series.field]));
    pen.stroke();
    if (!filled) continue;
    pen.lineTo(scale.x(run.at(-1).time_ms), scale.y(0));
    pen.lineTo(scale.x(run[0].time_ms), scale.y(0));
    pen.globalAlpha = 0.12;
    pen.fill();
    pen.globalAlpha = 1;
  }
}

function drawMark({pen}, x, scale, name) {
  pen.fillStyle = colour(name);
  for (let y = scale.y(scale.marks.at(-1)); y < scale.y(0) - 2; y += 6) pen.fillRect(Math.round(x), y, 1, 3);
}

// The reading above a chart is that of the latest point, or of the one under the pointer. A red line is a failover.
function drawChart(chart, {history, failovers}) {
  const canvas = byId(chart.id).querySelector('canvas');
  const surface = clearCanvas(canvas);
  const end = history.at(-1)?.time_ms ?? 0;
  const start = Math.min(end - MINUTE_MS, history[0]?.time_ms ?? 0);
  const {marks, share} = chart.axis(Math.max(0, ...chart.series.flatMap(series => history.map(point => point[series.field] ?? 0))));
  const left = 52;
  const scale = {marks, left, seconds: Math.round((end - start) / 1000),
    x: ms => left + (ms - start) / (end - start) * (surface.width - left - 2),
    y: value => 8 + (1 - share(value)) * (surface.height - 26)};
  drawAxes(surface, chart, scale);
  chart.series.forEach((series, i) => drawSeries(surface, series, history, scale, i === 0));
  for (const row of failovers.rows.filter(row => row.time_ms >= start)) drawMark(surface, scale.x(row.time_ms), scale, 'bad');

  const pointed = chart.pointer === undefined ? undefined : history.find(point => scale.x(point.time_ms) >= chart.pointer);
  if (pointed) drawMark(surface, scale.x(pointed.time_ms), scale, 'muted');
  const text = series => chart.format((pointed ?? history.at(-1))?.[series.field] ?? null);
  const [first, second] = chart.series;
  const reading = byId(chart.id).querySelector('.reading');
  fill(reading, element('b', '', text(first)), pointed ? `at ${clock(pointed.time_ms)}` : first.label,
    second && dot(second.colour), second && `${text(second)} ${second.label}`);
  canvas.setAttribute('aria-label', `${text(first)} ${first.label}`);
}

function drawSlots({slots}) {
  byId('slots').hidden = slots.length === 0;
  const {pen, width, height} = clearCanvas(byId('slots'));
  const colours = Array.from({length: SERIES_COLOURS}, (_, i) => seriesColour(i));
  for (const [first, last, shard] of slots) {
    pen.fillStyle = colours[shard % SERIES_COLOURS];
    pen.fillRect(first / SLOTS * width, 0, (last + 1 - first) / SLOTS * width, height);
  }
}

// --- problems ---

function drawFindings(data) {
  const problems = data.findings.filter(finding => finding.kind !== 'notice');
  const notices = data.findings.filter(finding => finding.kind === 'notice');
  const box = (className, {text, fix}) => element('div', className, element('p', 'what', text), fix && element('p', 'fix', fix));
  fill(byId('problems'), ...problems.map(finding => box('finding bad', finding)),
    data.unchecked && box('finding warn', {text: 'Problems cannot be shown.', fix: data.unchecked}));
  const [summary, list] = byId('notices').children;
  fill(summary, element('b', '', plural(notices.length, 'notice')), element('span', '', ' · ', notices[0]?.text));
  fill(list, ...notices.map(finding => box('', finding)));
  byId('notices').hidden = notices.length === 0;
  byId('findings').hidden = data.findings.length === 0 && !data.unchecked;
  if (problems.length) setStatus('bad', plural(problems.length, 'problem'));
  else if (data.unchecked) setStatus('warn', 'Not checked');
  else setStatus('good', data.kind === 'sentinel' ? 'Nothing is wrong' : 'No problem reported');
}

function setStatus(tone, text) {
  byId('status').hidden = !text;
  byId('status').className = `badge ${tone}`;
  fill(byId('status'), text);
  document.title = text ? `Torc: ${text}` : 'Torc';
}

// --- servers ---

const SERVER_FIGURES = [
  ['Lag', 'lag_bytes', bytes], ['Requests/s', 'requests', count], ['Latency p99', 'p99_us', duration],
  ['Memory', 'memory_bytes', (value, server) => bytes(value) + (server.maxmemory_bytes ? ` of ${bytes(server.maxmemory_bytes)}` : '')],
  ['Disk', 'disk_bytes', (value, server) => `${bytes(value)} of ${bytes(server.disk_capacity_bytes)}`],
  ['Keys', 'keys', count], ['Clients', 'clients', count],
];

function serverFigures(data) {
  const hasDisk = data.shards.some(shard => shard.servers.some(server => server.disk_bytes !== null));
  return SERVER_FIGURES.filter(([, field]) => hasDisk || field !== 'disk_bytes');
}

function slotsCell(data, index) {
  const ranges = data.slots.filter(range => range[2] === index).map(([first, last]) => first === last ? first : `${first}-${last}`);
  const cell = element('td', 'muted', data.slots.length && plural(data.shards[index].slots, 'slot'));
  cell.title = ranges.join(', ');
  return cell;
}

function serverRow(data, index, server, isFirst) {
  const shardCells = isFirst ? [element('td', '', data.slots.length && dot(index), data.shards[index].name), slotsCell(data, index)]
    : [element('td'), element('td')];
  const figures = serverFigures(data).map(([label, field, format]) => {
    const cell = element('td', 'number', server[field] !== null && format(server[field], server));
    cell.dataset.label = label;
    return cell;
  });
  const role = element('span', server.role === 'primary' && !server.down ? 'badge good' : 'badge', server.role);
  const condition = server.condition && element('span', server.down ? 'badge bad' : 'badge warn', server.condition);
  return element('tr', isFirst ? 'first' : '', ...data.kind === 'sentinel' ? shardCells : [],
    element('td', 'server', role, ' ', server.address, ' ', server.zone && element('span', 'muted', server.zone + ' '), condition), ...figures);
}

const PROXIES_SHOWN_MAX = 10;

function proxyTexts({proxies, proxy_releases: releases, proxies_note: note}) {
  if (!proxies) return note ? [note] : [];
  if (proxies.length > PROXIES_SHOWN_MAX) return releases.map(({release, count}) => `${count} with ${release}`);
  return proxies.map(({host, name, port, release}) => `${host}${name === null ? '' : ` (${name}${port ? `:${port}` : ''})`} ${release}`);
}

function siteBadge(site) {
  const facts = [site.standby && 'standby', `${site.servers_up} of ${plural(site.servers, 'server')} up`,
    site.round_trip_ms && `round trip ${site.round_trip_ms} ms`,
    site.lag_ms === null ? 'lag not known' : `lag ${(site.lag_ms / 1000).toFixed(1)} s, ${bytes(site.lag_bytes)}`];
  const state = site.servers_up === site.servers ? 'good' : site.servers_up ? 'warn' : 'bad';
  return element('span', 'badge ' + state, `${site.name}: ${facts.filter(fact => fact).join(' · ')}`);
}

function drawServers(data) {
  const isDeployment = data.kind === 'sentinel';
  const keys = data.shards.map(shard => shard.servers[0].keys);
  const servers = data.shards.reduce((sum, shard) => sum + shard.servers.length, 0);
  fill(byId('servers-title'), isDeployment ? 'Shards' : 'Servers');
  fill(byId('totals'), [isDeployment && plural(data.shards.length, 'shard'), isDeployment && plural(servers, 'server'),
    keys.length && !keys.includes(null) && plural(keys.reduce((a, b) => a + b), 'key')].filter(part => part).join(' · '));
  const head = element('tr', '', ...[...isDeployment ? ['Shard', 'Slots'] : [], 'Server'].map(label => element('th', '', label)),
    ...serverFigures(data).map(([label]) => element('th', 'number', label)));
  const rows = data.shards.flatMap((shard, index) => shard.servers.map((server, k) => serverRow(data, index, server, k === 0)));
  fill(byId('shards'), rows.length ? element('table', '', element('thead', '', head), element('tbody', '', ...rows))
    : element('p', 'empty', 'None.'));
  fill(byId('sentinels'), data.sentinels.length && element('span', 'muted', 'Sentinels'), ...data.sentinels.map(({address, zone, state}) =>
    element('span', {up: 'badge good', down: 'badge bad', unknown: 'badge'}[state], address, zone && ` (${zone})`,
      state === 'down' && ' does not answer')));
  const proxies = proxyTexts(data).map(text => element('span', 'badge', text));
  fill(byId('proxies'), proxies.length && element('span', 'muted', 'Proxies'), ...proxies);
  fill(byId('sites'), data.sites.length && element('span', 'muted', 'Sites'), ...data.sites.map(siteBadge));
}

// --- lists ---

function drawList(id, {rows, note}, emptyText, cellsOf) {
  fill(byId(id), rows.length && element('table', 'list', ...rows.map(row => element('tr', '', ...cellsOf(row)))),
    (note || !rows.length) && element('p', 'empty', note || emptyText));
}

function codeCell(text, ...details) {
  const code = element('span', 'code', text || '""');
  code.title = text;
  return element('td', '', code, element('small', '', details.filter(part => part).join(' · ')));
}

const keyCell = row => codeCell(row.key, row.type === 'none' ? 'missing' : row.type, row.shard, row.db && `db ${row.db}`);

function drawMigration({rows: [plan], note}) {
  if (!plan) {
    fill(byId('migration'), element('p', 'empty', note || 'No slots are moving.'));
    return;
  }
  const active = plan.state === 'running' || plan.state === 'cancelling';
  const share = active && plan.bytes_total ? plan.bytes_done / plan.bytes_total : plan.slots_done / (plan.slots_total || 1);
  const done = element('div');
  done.style.width = `${Math.min(100, share * 100).toFixed(1)}%`;
  const title = !active ? `The last one ended at ${clock(plan.ended_ms)}: ${plan.state}`
    : plan.move ? `Moving ${plural(plan.move.slots, 'slot')} from ${plan.move.source} to ${plan.move.target}` : 'Preparing the next move';
  const details = [`${whole(plan.slots_done)} of ${plural(plan.slots_total, 'slot')} moved`, plural(plan.keys_done, 'key'), bytes(plan.bytes_done),
    active && plan.bandwidth && `limited to ${bytes(plan.bandwidth)}/s`, plan.state === 'cancelling' && 'cancelling',
    active && plan.remove && `${plan.remove} is removed at the end`, plan.move?.reason, plan.reason];
  fill(byId('migration'), element('p', '', title), element('div', 'bar', done), element('p', 'muted', details.filter(part => part).join(' · ')));
}

function draw() {
  const data = shown;
  if (!data) return;
  fill(byId('source'), `${data.kind} ${data.source}`);
  fill(byId('account'), data.logged_in ? 'Log out' : 'Log in');
  byId('changes').hidden = data.kind !== 'sentinel';
  drawFindings(data);
  for (const chart of CHARTS) drawChart(chart, data);
  drawSlots(data);
  drawServers(data);
  drawMigration(data.migrations);
  byId('colocation-card').hidden = !data.colocation.rows.length;
  drawList('colocation', data.colocation, '', row => [codeCell(row.slots.join(', '), row.text, row.obstacle),
    element('td', '', row.group ?? 'apart')]);
  drawList('failovers', data.failovers, 'None since this sentinel started.', row => [element('td', 'time', clock(row.time_ms)),
    element('td', '', row.shard, element('small', '', `from ${row.from} to ${row.to} · epoch ${row.epoch}`))]);
  drawList('hot-keys', data.hot_keys, 'No key stands out.', row => [keyCell(row), element('td', 'number', count(row.hits))]);
  drawList('big-keys', data.big_keys, 'No key is larger than 1 kB.', row => [keyCell(row), element('td', 'number', bytes(row.bytes))]);
  drawList('slow-commands', data.slow_commands, 'No command was slow.',
    row => [codeCell(row.command, clock(row.time_ms), row.shard), element('td', 'number', duration(row.took_us))]);
  document.getElementById('indexes-card').hidden = data.indexes.rows.length === 0;
  drawList('indexes', data.indexes, '', row => [
    codeCell(row.name, row.db ? `db ${row.db}` : '', plural(row.documents, 'document'), row.building ? 'being built' : '',
      row.failures ? plural(row.failures, 'failure') : ''),
    element('td', 'number', bytes(row.bytes))]);
}

// --- polling and logging in ---

function showPage(name) {
  byId('login').hidden = name !== 'login';
  for (const id of ['overview', 'pause', 'account']) byId(id).hidden = name !== 'overview';
}

function showLogin({kind, error}, isOptional) {
  clearTimeout(timer);
  showPage('login');
  setStatus('', '');
  byId('sentinel-login').hidden = kind !== 'sentinel';
  byId('login-cancel').hidden = !isOptional;
  fill(byId('login-error'), error);
  byId('login').elements[error ? 'password' : 'user'].focus();
}

function showOffline(why) {
  byId('offline').hidden = !why;
  byId('overview').classList.toggle('stale', Boolean(why));
  if (!why) return;
  fill(byId('offline'), why, shown && ` The figures below are from ${clock(shown.time_ms)}.`);
  setStatus('bad', 'No connection');
}

// Returns the status with the JSON or the text of the response. Status 0: there was none.
async function request(path, options) {
  try {
    const response = await fetch(path, {signal: AbortSignal.timeout(TIMEOUT_MS), ...options});
    const isJson = response.headers.get('Content-Type') === 'application/json';
    return {status: response.status, body: await (isJson ? response.json() : response.text())};
  } catch {
    return {status: 0, body: 'Torc does not answer.'};
  }
}

// A page that is paused or out of sight asks for nothing, so the collector does less too.
async function poll() {
  clearTimeout(timer);
  if (paused || document.hidden || !byId('login').hidden) return;
  const {status, body} = await request('data');
  if (paused || !byId('login').hidden) return;
  showOffline(status === 200 || status === 401 ? '' : body);
  if (status === 401) {
    showLogin(body, false);
    return;
  }
  if (status === 200) {
    shown = body;
    showPage('overview');
    draw();
  }
  clearTimeout(timer);
  timer = setTimeout(poll, shown?.interval_ms ?? 1000);
}

function setPaused(value) {
  paused = value;
  fill(byId('pause'), paused ? 'Resume' : 'Pause');
  if (paused) setStatus('warn', 'Paused');
  poll();
}

function leaveLogin() {
  byId('login').reset();
  showPage('');
  setPaused(false);
}

byId('login').addEventListener('submit', async event => {
  event.preventDefault();
  const {status, body} = await request('login', {method: 'POST', body: new URLSearchParams(new FormData(event.target))});
  if (status === 200) leaveLogin();
  else fill(byId('login-error'), body.error ?? body);
});
byId('login-cancel').addEventListener('click', leaveLogin);
byId('pause').addEventListener('click', () => setPaused(!paused));
byId('account').addEventListener('click', async () => {
  if (!shown.logged_in) {
    showLogin(shown, true);
    return;
  }
  await request('logout', {method: 'POST'});
  location.reload();
});
for (const chart of CHARTS) {
  const canvas = byId(chart.id).querySelector('canvas');
  for (const name of ['pointermove', 'pointerleave']) {
    canvas.addEventListener(name, event => {
      chart.pointer = name === 'pointermove' ? event.offsetX : undefined;
      drawChart(chart, shown);
    });
  }
}
addEventListener('resize', () => {
  if (!shown) return;
  for (const chart of CHARTS) drawChart(chart, shown);
  drawSlots(shown);
});
document.addEventListener('visibilitychange', poll);
poll();
