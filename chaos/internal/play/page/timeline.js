// Draws a run as a timeline, with a lane for each master, each client and the resource.

const touchLayout = matchMedia('(pointer: coarse), (max-width: 700px)'); // as in play.css
const faultRow = () => touchLayout.matches && !plan.scenario ? 46 : 22;
const rulerHeight = 24;
let axis; // x(time), time(x), width and ticks
let lanes; // maps a lane's name to its top, its height and the y coordinate of its line
let stays; // intervals that clients spent in the critical section
let outages; // intervals in which a master was down

const isMaster = (name) => /^[A-Z]/.test(name);
const titleOf = (name) => name === 'resource' ? 'database' : `${isMaster(name) ? 'master' : 'client'} ${name}`;
const colorOf = (client) => `--client: var(--client-${(client - 1) % 5 + 1})`;
const endOfRun = () => run.Events.at(-1)?.at ?? 0;

// An isolated master keeps serving its clients after the Sentinels have replaced it, so its
// successor gets a lane of its own, such as A2.
const serverLane = (master, server) => server ? `${master}${server + 1}` : master;
const peerLane = (packet) => serverLane(packet.Master, packet.Server) || 'resource';

function masterLanes() {
  const successors = run.splits.map((_, i) => serverLane('A', i + 1));
  return [...letters(plan.masters), ...successors].sort();
}

// laneAt returns the lane of the client or master that has the given name at time t.
function laneAt(name, t) {
  if (name !== 'A') return name; // only master A can have Sentinels
  return serverLane(name, run.splits.filter((split) => split <= t).length);
}

// prepare converts a run's times to milliseconds.
function prepare(r) {
  r.Events = (r.Events ?? []).map((e) => ({...e, at: ms(e.at_ns)}));
  r.splits = (r.Trace.Splits ?? []).map(ms);
  r.keys = (r.Trace.Keys ?? []).map((k) => ({
    master: k.Master, lane: serverLane(k.Master, k.Server), client: k.Client,
    from: ms(k.From), to: ms(k.To), expires: ms(k.Expires),
    fault: k.Fault, deletedBy: k.DeletedBy,
  }));
  return r;
}

// newAxis returns a time axis that is either linear or stretched to leave room between events.
function newAxis() {
  const left = 10, room = Math.max($('scroll').clientWidth, 200) - left;
  const last = Math.max(endOfRun(), ...plan.faults.map((f) => f.step ? 0 : f.at));
  let times = [0, Math.max(800, Math.ceil(last * 1.12 / 100) * 100)], xs = [left, left + room], ticks;
  if ($('linear').checked) {
    const least = times[1] * Math.max(58, room / 12) / room, unit = 10 ** Math.floor(Math.log10(least));
    const step = unit * [1, 2, 5, 10].find((n) => n * unit >= least);
    ticks = Array.from({length: Math.ceil(times[1] / step)}, (_, i) => i * step);
  } else {
    ticks = [...new Set([0, ...run.Events.map((e) => e.at)])];
    times = [...ticks, last + (plan.scenario ? 20 : 400)]; // a plan needs room for dragging
    const weights = times.slice(1).map((t, i) => Math.sqrt(Math.min(t - times[i], 1000))), sum = weights.reduce((a, b) => a + b);
    // A scenario has no draggable faults, so its events can be packed closer to fit the frame.
    const gap = plan.scenario ? clamp(room * .7 / weights.length, 7, 34) : 34;
    const rest = Math.max(room - gap * weights.length, plan.scenario ? room * .3 : 260);
    xs = [left];
    for (const weight of weights) xs.push(xs.at(-1) + gap + rest * weight / sum);
  }
  const convert = (from, to) => (value) => {
    let i = 1;
    while (i < from.length - 1 && from[i] < value) i++;
    return to[i - 1] + (value - from[i - 1]) / (from[i] - from[i - 1]) * (to[i] - to[i - 1]);
  };
  const width = Math.floor(xs.at(-1)), x = convert(times, xs);
  return {x: (t) => Math.min(x(t), width), time: convert(xs, times), width, ticks};
}

// stack gives each item the first row in which it covers no earlier item, and returns the height of
// all rows. An item has a left and a right edge, and may need several rows.
function stack(items, top, rowHeight) {
  let bottom = top;
  items.forEach((item, i) => {
    const height = (other) => (other.rows ?? 1) * rowHeight;
    const covers = (other) => item.left < other.right && other.left < item.right && item.top < other.top + height(other) && other.top < item.top + height(item);
    for (item.top = top; items.slice(0, i).some(covers);) item.top += rowHeight;
    bottom = Math.max(bottom, item.top + height(item));
  });
  return bottom - top;
}

// newLanes lays out the lanes. Each has its faults above its line and its notes below it.
function newLanes(faults, notes) {
  const all = new Map(), notesOf = (name) => notes.filter((note) => note.lane === name);
  let top = rulerHeight;
  const masters = new Set([...masterLanes(), ...faults.map(laneOf).filter(isMaster)]);
  for (const name of [...masters, ...numbers(plan.clients), 'resource']) {
    let y = top + 2;
    if (name === '1') y += 5 + Math.max(stack(notesOf(heading), y + 2, noteRow), noteRow);
    const faultRows = stack(faults.filter((f) => laneOf(f) === name), y, faultRow());
    let bottom;
    if (name === 'resource') {
      y += 33;
      bottom = y + 28 + Math.max(stack(notesOf(name), y + 28, noteRow) + 3, 7);
    } else if (isMaster(name)) {
      y += faultRows ? faultRows + 7 : 11;
      bottom = y + 7 + Math.max(stack(notesOf(name), y + 7, noteRow) + 2, faultRows ? 4 : 6);
    } else {
      y += Math.max(faultRows, 6) + 13;
      bottom = y + 13 + Math.max(stack(notesOf(name), y + 13, noteRow) + 2, 6);
    }
    all.set(name, {name, top, height: bottom - top, y});
    top = bottom;
  }
  return all;
}

// spans returns the interval from each event of the given kind to the same client's next event that
// ends it, such as one of the kinds in ends.
function spans(kind, ...ends) {
  return run.Events.flatMap((e, first) => {
    if (e.kind !== kind) return [];
    const last = run.Events.findIndex((later, i) => i > first && later.actor === e.actor && [kind, 'died', ...ends].includes(later.kind));
    return {...e, first, last: last < 0 ? Infinity : last, to: run.Events[last]?.at ?? endOfRun()};
  });
}

// leaseOf returns the time at which a holder lost its quorum, or would have lost it had it not
// released the lock after its work. It also returns whether that happened, and which key decided it.
function leaseOf(stay) {
  if (!run.keys.length) return {lease: Infinity}; // a lock that uses no master has nothing to lose
  const keys = run.keys.filter((k) => k.client === stay.actor && k.from <= stay.to && k.to > stay.at);
  const releasedAfterWork = (k) => k.deletedBy === k.client && k.to > stay.to;
  const plannedEnd = (k) => releasedAfterWork(k) ? k.expires : k.to;
  const lease = quorumEnd(keys, stay.at, plannedEnd);
  const happened = lease === quorumEnd(keys, stay.at, (k) => k.to);
  return {lease, happened, lastKey: keys.find((k) => plannedEnd(k) === lease)};
}

// quorumEnd returns the first time from start on at which too few masters have one of the keys.
function quorumEnd(keys, start, endOfKey) {
  const lacksQuorum = (t) => {
    const stored = keys.filter((k) => k.from <= t && t < endOfKey(k));
    return new Set(stored.map((k) => k.master)).size < quorumOf(plan);
  };
  return Math.min(...[start, ...keys.map(endOfKey)].filter(lacksQuorum));
}

// endsEarly reports whether a holder loses its quorum to a fault or a deletion, rather than because
// its lease expires.
const endsEarly = ({lease, lastKey}) => !!lastKey?.fault || lease < lastKey?.expires;

// delayOf returns the packet that carried e, if e is a write that the network delayed.
const delayOf = (e) => isWrite(e) && run.Trace.Packets?.find((p) => carriesWrite(p, e) && isLate(p));
const isWrite = (e) => (e.op ?? e.kind) === 'wrote';
const carriesWrite = (p, e) => isWrite(e) && !p.Master && !p.Reply && p.Client === e.actor && p.Sent + p.Takes === e.at_ns;
const isLate = (packet) => ms(packet.Takes) > 5;

const shape = (tag, kind, attributes, text) => add($('picture'), tag, {class: kind, ...attributes}, text);
const line = (kind, t1, y1, t2, y2, client = 1) => shape('line', kind, {x1: axis.x(t1), y1, x2: axis.x(t2), y2, style: colorOf(client)});
const band = (kind, from, to, y, height, client = 1) =>
  shape('rect', kind, {x: axis.x(from), width: Math.max(axis.x(to) - axis.x(from), 1.5), y: y - height / 2, height, rx: 3, style: colorOf(client)});

// arrow draws a delayed packet's path from its sending to its arrival.
function arrow(sent, y1, arrives, y2, client) {
  const x1 = axis.x(sent), x2 = axis.x(arrives), degrees = Math.atan2(y2 - y1, x2 - x1) * 180 / Math.PI;
  const group = shape('g', 'p-late', {style: colorOf(client), 'data-at': sent});
  add(group, 'line', {x1, y1, x2, y2});
  add(group, 'circle', {cx: x1, cy: y1, r: 3.5});
  add(group, 'path', {d: 'M0 0l-11 -4.5v9z', transform: `translate(${x2} ${y2}) rotate(${degrees})`});
}

// widthOf returns the width of a label, including its padding. Fonts differ too much for an estimate.
const padding = 6, ruler = document.createElement('canvas').getContext('2d');
const widthOf = (text) => ruler.measureText(text).width + 2 * padding;

function draw() {
  ruler.font = `600 11.5px ${getComputedStyle($('picture')).fontFamily}`;
  if (!drag) axis = newAxis(); // the axis must not shift under the pointer
  stays = spans('acquired', 'left').map((stay) => ({...stay, ...leaseOf(stay)}));
  outages = findOutages();
  const faults = placeFaults(), notes = placeNotes(allNotes());
  lanes = newLanes(faults, notes);
  drawFrame();
  drawMasters();
  drawResource();
  drawLatePackets();
  drawClients();
  drawNotes(notes);
  drawFaults(faults);
}

function drawFrame() {
  const clients = lanes.get('1').top, resource = lanes.get('resource'), height = resource.top + resource.height;
  $('picture').replaceChildren();
  $('picture').style.cssText = `width: ${axis.width}px; height: ${height}px`;
  const stripes = shape('pattern', '', {id: 'p-stripes', width: 7, height: 7, patternUnits: 'userSpaceOnUse', patternTransform: 'rotate(45)'});
  add(stripes, 'rect', {width: 4, height: 7});
  shape('rect', 'p-ground', {y: clients, width: axis.width, height: resource.top - clients});
  let free = 0, previous;
  for (const t of axis.ticks) {
    const hasRoom = free <= axis.x(t) && axis.x(t) + widthOf(duration(t)) - padding <= axis.width;
    if (!hasRoom || duration(t) === previous) continue;
    free = axis.x(t) + 56;
    previous = duration(t);
    line('p-grid', t, 6, t, height);
    shape('text', 'p-time', {x: axis.x(t) + 4, y: 16}, duration(t));
  }
  $('names').replaceChildren();
  for (const lane of lanes.values()) {
    shape('line', 'p-grid', {x2: axis.width, y1: lane.top, y2: lane.top});
    const name = add($('names'), 'div', {class: isMaster(lane.name) ? 'p-master' : '', style: `top: ${lane.y}px; ${+lane.name ? colorOf(lane.name) : ''}`});
    add(name, 'b', {}, titleOf(lane.name));
    lane.state = add(name, 'small');
  }
  run.Events.forEach((e, i) => {
    if (!e.clash || run.Events[i - 1].clash) return;
    const end = run.Events.slice(i).find((later) => !later.clash)?.at ?? endOfRun() + 1;
    band('p-clash', e.at, end, (clients + resource.top) / 2, resource.top - clients);
  });
}

function findOutages() {
  const killsMaster = (e) => e.kind === 'began' && ['kill', 'reboot'].includes(e.fault_name);
  return run.Events.filter(killsMaster).map((e) => {
    const restart = e.amount_ns ? ms(e.at_ns + e.amount_ns) : Infinity; // a script has an event for it
    return {lane: laneAt(e.actor, e.at), from: e.at, to: Math.min(restart, endOf(e)?.at ?? Infinity)};
  });
}

// isDown reports whether a lane's master is down at any time from one moment to another.
const isDown = (lane, from, to = from) => outages.some((o) => o.lane === lane && o.from <= to && from < o.to);

// partsWhileUp returns the parts of a key's life in which its master is running. The trace keeps a
// dead master's key, because the master may return with its data.
function partsWhileUp(key) {
  const parts = [];
  let {from} = key;
  for (const outage of outages.filter((o) => o.lane === key.lane)) {
    parts.push({...key, from, to: Math.min(outage.from, key.to)});
    from = Math.max(from, outage.to);
  }
  return [...parts, {...key, from}].filter((part) => part.from < part.to);
}

// drawMasters draws the keys, the arrival of each request, and the lost packets.
function drawMasters() {
  // If clients can share the lock, each has its own strip of the lane.
  const several = optionOf('scheme', plan.scheme).dataset.several === 'true';
  const height = several ? 15 / plan.clients : 10;
  for (const k of run.keys.filter((key) => lanes.has(key.lane)).flatMap(partsWhileUp)) {
    const offset = several ? (k.client - .5) * height - 7.5 : 0;
    band('p-stored', k.from, k.to, lanes.get(k.lane).y + offset, height, k.client);
  }
  for (const p of packetsWithLanes()) {
    const x = axis.x(ms(p.Sent));
    if (x > axis.width - padding) continue;
    const {y} = lanes.get(peerLane(p));
    const style = colorOf(p.Client);
    const meetsDeadMaster = !p.Reply && isDown(peerLane(p), ms(p.Sent), ms(p.Sent + p.Takes));
    if (!p.Takes || meetsDeadMaster) {
      shape('text', 'p-lost', {x, y: y + 5, style}, '×');
    } else if (p.Master && !p.Reply) {
      shape('circle', 'p-request', {cx: axis.x(ms(p.Sent + p.Takes)), cy: y, r: 2.5, style});
    }
  }
}

function packetsWithLanes() {
  return (run.Trace.Packets ?? []).filter((p) => lanes.has(p.Client) && lanes.has(peerLane(p)));
}

function drawLatePackets() {
  for (const p of packetsWithLanes().filter(isLate)) {
    const peer = lanes.get(peerLane(p));
    const far = p.Master ? peer.y : peer.top;
    const near = lanes.get(p.Client).y + (p.Master ? -12 : 12); // the edge of the client's bar
    const [from, to] = p.Reply ? [far, near] : [near, far];
    arrow(ms(p.Sent), from, ms(p.Sent + p.Takes), to, p.Client);
  }
}

// stayLabel returns the longest description of a grant that fits into its bar, if any does.
function stayLabel(stay) {
  const room = axis.x(Math.min(stay.to, stay.lease)) - axis.x(stay.at);
  const plain = {'no-lock': 'works', 'local-mutex': 'holds its own mutex'}[plan.scheme] ?? 'holds the lock';
  const what = stay.reader ? 'reader' : stay.limit && stay.slot !== -1 ? `slot ${stay.slot ?? 0}` : plain;
  return (stay.token ? [`${what}, token ${stay.token}`, `token ${stay.token}`] : [what]).find((text) => widthOf(text) <= room + padding / 2);
}

function drawClients() {
  for (const wait of spans('asked', 'acquired', 'denied', 'gave up')) {
    const y = lanes.get(wait.actor)?.y;
    if (y) line('p-waiting', wait.at, y, wait.to, y, wait.actor);
  }
  for (const grant of (run.Trace.LateGrants ?? []).filter((g) => lanes.has(g.Client))) {
    const noEntry = shape('g', 'p-declined', {transform: `translate(${axis.x(ms(grant.At))} ${lanes.get(grant.Client).y})`});
    add(noEntry, 'circle', {r: 8});
    add(noEntry, 'path', {d: 'M-5 0h10'});
  }
  for (const stay of stays.filter((s) => lanes.has(s.actor))) {
    const y = lanes.get(stay.actor).y;
    band('p-holding', stay.at, stay.to, y, 20, stay.actor);
    if (stay.lease < stay.to) band('p-lapsed', stay.lease, stay.to, y, 20, stay.actor);
    // A bare number is enough in a crowded run, because a note names the client's last token in full.
    const fitsNumber = stay.token && widthOf(`${stay.token}`) <= axis.x(Math.min(stay.to, stay.lease)) - axis.x(stay.at);
    const text = stayLabel(stay) ?? (fitsNumber && `${stay.token}`);
    if (text) shape('text', 'p-token', {x: axis.x(stay.at) + padding, y: y + 4}, text);
  }
}

// drawResource draws reads above the resource's line and writes below it. An operation is only a
// dot if there is no room for its label.
function drawResource() {
  const lane = lanes.get('resource');
  for (const [op, y] of [['wrote', lane.y + 16], ['read', lane.y - 16]]) {
    const events = run.Events.filter((e) => (e.op ?? e.kind) === op && lanes.has(e.actor));
    const wanted = events.map(operationLabel);
    const labels = spreadOut(wanted) ?? thinOut(wanted);
    for (const e of events) drawOperation(e, y, labels.find((label) => label.e === e));
  }
}

// operationLabel returns the label of a read or a write, as close to its event as the frame allows.
function operationLabel(e) {
  const narrow = axis.width < 480;
  const what = (e.op ?? e.kind) === 'read' ? 'read' : 'write';
  const harm = e.lost ? 'lost update' : 'stale';
  let text = `${what} ${e.value ?? 0}`;
  if (e.kind === 'refused') text = narrow ? 'refused' : `${what} refused`;
  if (e.damage) text = narrow ? harm : `${text}: ${harm}`;
  const width = widthOf(text);
  return {e, text, width, x: clamp(axis.x(e.at) - width / 2, 0, axis.width - width - labelGap)};
}

const labelGap = 3;
const maxLabelDistance = 80; // any farther from its event, a label's wire is hard to follow

// spreadOut shifts labels so that they do not overlap. It returns null if that would push one out
// of the picture or far from its event.
function spreadOut(wanted) {
  const labels = wanted.map((label) => ({...label}));
  let free = 0;
  for (const label of labels) {
    label.x = Math.max(label.x, free);
    free = label.x + label.width + labelGap;
  }
  free = axis.width;
  for (const label of labels.reverse()) {
    label.x = Math.min(label.x, free - label.width - labelGap);
    free = label.x;
  }
  const distance = ({e, x, width}) => Math.max(x - axis.x(e.at), axis.x(e.at) - x - width);
  const fits = (label) => label.x >= 0 && distance(label) <= maxLabelDistance;
  return labels.every(fits) ? labels : null;
}

// thinOut returns the labels that fit without shifting, and prefers those that decide the run.
function thinOut(wanted) {
  const rank = ({e}) => [e.lost, e.damage, e.kind === 'refused', true].findIndex(Boolean);
  const endsBefore = (a, b) => a.x + a.width + labelGap <= b.x;
  const kept = [];
  for (const label of [...wanted].sort((a, b) => rank(a) - rank(b))) {
    const hasRoom = kept.every((other) => endsBefore(other, label) || endsBefore(label, other));
    if (hasRoom) kept.push(label);
  }
  return kept;
}

// drawOperation draws a wire from a client down to the label of its read or write, or to a dot.
function drawOperation(e, y, label) {
  const x = axis.x(e.at);
  const attributes = {style: colorOf(e.actor), 'data-at': e.at};
  // A late write's arrow already leads to the resource's lane.
  const top = delayOf(e) ? lanes.get('resource').top : lanes.get(e.actor).y;
  const bend = label ? `L${clamp(x, label.x + 8, label.x + label.width - 8)} ${y - 10}` : '';
  shape('path', 'p-wire', {d: `M${x} ${top}V${y - 18}${bend}`, ...attributes});

  const group = shape('g', 'p-op', attributes);
  group.classList.toggle('p-damage', e.damage);
  group.classList.toggle('p-refused', e.kind === 'refused');
  if (label) {
    add(group, 'rect', {x: label.x, y: y - 10, width: label.width, height: 20, rx: 10});
    add(group, 'text', {x: label.x + label.width / 2, y: y + 4}, label.text);
  } else {
    add(group, 'rect', {x: x - 2.5, y: y - 18, width: 5, height: 5, rx: 2.5});
  }
}

// stateOf describes a lane's state at time now. index identifies the most recent event.
function stateOf(name, index, now) {
  const past = run.Events.slice(0, index + 1);
  if (name === 'resource') {
    const seen = past.findLast((e) => e.kind === 'read' || e.kind === 'wrote');
    return seen ? `${seen.slot ? `slot ${seen.slot}:` : 'value'} ${seen.value ?? 0}` : '';
  }
  if (isDown(name, now)) return 'down';
  if (isMaster(name)) {
    const stored = run.keys.filter((k) => k.lane === name && k.from <= now && now < k.to);
    return stored.length ? `held by ${stored.map((k) => k.client)}` : 'no key';
  }
  const stay = stays.find((s) => s.actor === name && s.first <= index && index < s.last);
  if (!stay) {
    const latest = past.findLast((e) => e.actor === name && e.kind !== 'began');
    return {asked: 'waits', died: 'dead'}[latest?.kind] ?? '';
  }
  const expired = past.slice(stay.first).some((e) => e.actor === name && e.kind === 'expired');
  if (expired) return 'no lease';
  if (now >= stay.lease) return endsEarly(stay) ? `no ${majority()}` : 'no lease';
  const left = ms(stay.until_ns) - now; // time left on the initial lease, ignoring extensions
  return left > 0 ? `${(left / 1000).toFixed(left < 1000 ? 2 : 1)} s left` : 'holds';
}
