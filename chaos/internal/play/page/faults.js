// Draws the faults on the timeline and lets the reader edit them by pointer, keyboard or form.

// The name and color of each fault that a plan or a script can inject. If the fault has an amount,
// labels follow that say what it means, longest first. "#" stands for the client, and "%" for the
// amount.
const kinds = {
  'pause': ['pause', 'pause', 'pause %'],
  'hang': ['pause', 'pause', 'pause %'],
  'suspend': ['its machine is suspended', 'pause'],
  'crash': ['crash', 'kill'],
  'vanish': ['vanishes', 'kill'],
  'restart': ['restarts with its data', 'kill'],
  'kill': ['is down, then restarts empty', 'kill', 'is down for %, then restarts empty', 'down for %, loses data'],
  'reboot': ['reboots', 'kill', 'is down for %, but keeps its data', 'down for %'],
  'clock': ['clock', 'clock', 'clock %'],
  'client-clock': ['clock', 'clock', 'clock %'],
  'slow': ['slow clock', 'clock', 'slow clock, loses % per lease', 'clock loses % per lease'],
  'counter': ['its token counter is ahead', 'clock'],
  'late-write': ['late write', 'packet', 'write delayed by %', 'write % late', 'late write'],
  'late-request': ['late request from #', 'packet', "#'s request is % late", 'late request'],
  'late-reply': ['late reply to #', 'packet', 'reply to # is % late', 'late reply'],
  'stall': ['its network stalls', 'packet', 'network stalls for %'],
  'drop': ['drops packets for #', 'partition', "drops #'s packets for %", 'drops packets'],
  'cut': ['partitioned from #', 'partition'],
  'lose-request': ['loses a request from #', 'partition'],
  'lose-reply': ['loses a reply to #', 'partition'],
  'isolate': ['partitioned from its replicas', 'partition', 'partitioned from its replicas for %', 'isolated for %'],
  'cut-replica': ['replica lags', 'partition'],
  'fail-writes': ['rejects writes', 'partition'],
  'restart-empty': ['restarts empty', 'memory'],
  'amnesia': ['restarts empty', 'memory'],
  'flush': ['FLUSHALL', 'memory'],
  'power-loss': ['power loss', 'memory', 'power loss, loses the last % of writes', 'loses % of writes'],
  'forget': ['fails over', 'memory', 'fails over, loses the last % of writes', 'loses % of writes'],
  'evict': ['evicts keys', 'memory'],
  'out-of-memory': ['evicts keys', 'memory'],
  'resync': ['replicas copy its empty data', 'memory'],
  'drop-key': ['loses the key', 'memory'],
  'far': ['far from the masters', 'other', '% from the masters'],
  'absent': ['needs no lock', 'other', 'needs no lock for %'],
  'stay': ['keeps the lock', 'other', 'will keep the lock for %'],
};

// A plan's fault is drawn as long as its amount, except for these.
const instantaneous = ['power-loss', 'forget'];
const permanent = ['cut', 'slow', 'far'];

// The faults that the reader can add, with the sim fault to inject in a client or master lane.
const palette = [
  {name: 'pause', client: 'pause', master: 'hang', length: 200},
  {name: 'clock jump', client: 'client-clock', master: 'clock', length: 200, onMaster: true},
  {name: 'lost packets', master: 'drop', length: 300},
  {name: 'late packet', client: 'late-write', master: 'late-reply', length: 200},
  {name: 'empty restart', master: 'restart-empty', length: 0},
  {name: 'old backup', master: 'amnesia', length: 0},
  {name: 'crash', client: 'crash', master: 'kill', length: 0},
];

let selected = null; // an element of plan.faults
let drag = null;
let refusedDrop = ''; // why the last edit did not put a fault where the reader dropped it

const laneOf = (f) => laneAt(f.master || f.client, f.at);
const kindOf = (f) => kinds[f.kind] ?? [f.kind, 'other'];
const isStep = (f) => f.kind === 'clock' || f.kind === 'client-clock';
const nameOf = (f) => kindOf(f)[0].replace('#', 'client ' + f.client);

// labelsOf returns the labels of a plan's fault, longest first.
function labelsOf(f) {
  if (f.missed) return [`${nameOf(f)} (did not happen)`, 'did not happen'];
  if (!f.length) return [nameOf(f)];
  const sign = isStep(f) && f.length > 0 ? '+' : '';
  const fill = (label) => label.replace('#', `client ${f.client}`).replace('%', sign + duration(f.length));
  const [name, , ...labels] = kindOf(f);
  return (labels.length ? labels : [`${name} (%)`]).map(fill);
}

// isPromotion reports whether a replica takes over in e. A plan's own failover has an amount.
const isPromotion = (e) => e.fault_name === 'forget' && !e.amount_ns;

// promotionDuring returns the event in which the Sentinels cut a plan's fault short, if they do.
function promotionDuring(f) {
  const injects = (e) => e.at === f.at && e.actor === f.master && e.fault_name === f.kind;
  const ends = run.Events.filter(injects).map(endOf);
  return ends.find((end) => end && isPromotion(end) && end.at < f.at + f.length);
}

// These faults wait for the next packet of a certain kind.
const nextPacket = {
  'late-write': (p) => run.Events.some((e) => carriesWrite(p, e)),
  'late-request': (p) => !p.Reply,
  'late-reply': (p) => p.Reply,
  'lose-request': (p) => !p.Reply && !p.Takes,
  'lose-reply': (p) => p.Reply && !p.Takes,
};

// awaitPacket records when such a fault meets its packet, or that it never does.
function awaitPacket(f) {
  const maxPackets = 4000; // as in trace.go
  const packets = run.Trace.Packets ?? [];
  const isOnLink = (p) => p.Client === f.client && p.Master === f.master;
  const isAffected = (p) => ms(p.Sent) >= f.at && ms(p.Takes) >= f.length && nextPacket[f.kind](p);
  const packet = packets.filter(isOnLink).find(isAffected);
  f.sent = packet && ms(packet.Sent);
  f.missed = !packet && packets.length < maxPackets;
}

// bandStart returns the time at which a fault takes effect. A fault that is being moved follows the
// pointer instead.
function bandStart(f) {
  const isMoving = drag?.fault === f && drag.moved && !drag.resizes;
  return isMoving ? f.at : f.sent ?? f.at;
}

// plannedBand returns the times and the labels with which a plan's fault is drawn.
function plannedBand(f) {
  const promotion = promotionDuring(f);
  if (promotion) return {at: f.at, to: promotion.at, labels: [f.kind === 'hang' ? 'hangs' : 'is down']};
  const labels = labelsOf(f);
  if (instantaneous.includes(f.kind)) return {at: f.at, to: f.at, labels};
  if (permanent.includes(f.kind)) return {at: f.at, to: f.missed ? f.at : Infinity, labels};
  const at = bandStart(f);
  return {at, to: at + Math.abs(f.length), labels, hasGrip: !!f.length};
}

// placeFaults returns the faults to draw, each with its box and label. A plan's fault takes up a
// whole row, so that it keeps its row while the reader drags it.
function placeFaults() {
  if (!plan.scenario) {
    const wholeRow = {left: 0, right: axis.width};
    return plan.faults.map((f) => Object.assign(f, wholeRow, {box: boxOf(plannedBand(f))}));
  }
  return scriptedFaults().map((f) => {
    const box = boxOf(f);
    const left = Math.min(box.left, box.labelLeft);
    const right = Math.max(box.left + box.width, box.labelLeft + widthOf(box.label));
    return {...f, box, left, right};
  });
}

// boxOf returns the position of a fault's band, and the longest label that fits inside or beside it.
function boxOf({at, to, labels, hasGrip}) {
  const draggable = !plan.scenario;
  const forFinger = draggable && touchLayout.matches;
  const minBand = forFinger ? 36 : 26;
  const minWidth = to > at ? minBand : minBand - 10;
  const gripMargin = forFinger ? 34 : 16; // the grip extends beyond the band
  const limit = axis.width - (hasGrip ? gripMargin : 0);
  const left = Math.min(axis.x(at), limit - minWidth);
  const width = clamp(axis.x(to) - left, minWidth, limit - left);

  const withLabel = (label, labelLeft) => ({left, width, hasGrip, label, labelLeft});
  const after = left + width + (hasGrip && forFinger ? 32 : 0);
  // Beside a wide band, a label would seem to come later.
  const mayStandApart = draggable || width <= minBand;
  for (const label of labels) {
    const needed = widthOf(label);
    if (needed + (hasGrip ? 10 : 0) <= width) return withLabel(label, left);
    if (mayStandApart && after + needed <= axis.width) return withLabel(label, after);
    if (mayStandApart && needed <= left) return withLabel(label, left - needed);
  }
  const shortest = labels.at(-1); // it overhangs its fault, but must not leave the picture
  return withLabel(shortest, clamp(left, 0, axis.width - widthOf(shortest)));
}

// drawFaults reuses the existing elements, because one of them may be focused or being touched.
function drawFaults(faults) {
  const all = $('faults');
  while (all.children.length > faults.length) all.lastChild.remove();
  faults.forEach((f, i) => {
    const e = all.children[i] ?? add(all, 'button', {type: 'button', class: 'p-fault', 'aria-describedby': 'p-keys'});
    const text = e.children[0] ?? add(e, 'span'), grip = e.children[1] ?? add(e, 'i', {class: 'p-grip'});
    const {left, width, label, labelLeft} = f.box;
    e.style.cssText = `left: ${left}px; top: ${f.top}px; width: ${width}px; height: ${faultRow() - 2}px; --fault: var(--${kindOf(f)[1]}, var(--other))`;
    e.fault = f;
    e.dataset.at = bandStart(f);
    e.disabled = !!plan.scenario;
    e.ariaLabel = e.title = `${titleOf(laneOf(f))}: ${label}, at ${duration(bandStart(f))}`;
    e.classList.toggle('p-selected', f === selected);
    e.classList.toggle('p-missed', !!f.missed);
    text.textContent = label;
    text.style.left = `${labelLeft - left}px`;
    text.classList.toggle('p-after', labelLeft >= left + width);
    grip.hidden = !f.box.hasGrip;
    grip.classList.toggle('p-invite', i === 0 && $('start').value === textOf(plan));
  });
  fillForm();
}

function fillForm() {
  const f = selected, show = (name, shown) => $(name).parentElement.hidden = !shown;
  if (drag) return; // showing the form would shift the layout
  $('fault').hidden = !plan.faults.includes(f);
  if ($('fault').hidden) return;
  $('kind').textContent = nameOf(f);
  setOptions($('master'), letters(plan.masters), f.master);
  setOptions($('client'), numbers(plan.clients), f.client);
  $('at').value = Math.max(Math.round(f.at), 1);
  $('write').checked = f.step === 'write';
  $('length').value = f.length;
  $('length').min = isStep(f) ? -$('length').max : 1;
  show('master', f.master);
  show('client', !f.master || kindOf(f)[0].includes('#'));
  show('write', !f.master);
  show('length', f.length);
}

const moveTo = (f, t) => Object.assign(f, {step: '', at: clamp(Math.round(t), 1, $('at').max)});
const resize = (f, length) => f.length = Math.sign(f.length) * clamp(Math.round(length), 1, $('length').max);

// moveInto moves a fault to a lane, provided that it can occur there.
function moveInto(f, lane) {
  if (!lane || lane === 'resource') return;
  const side = isMaster(lane) ? 'master' : 'client';
  const staysOnItsSide = isMaster(lane) === !!f.master;
  const counterparts = palette.find((p) => p.client === f.kind || p.master === f.kind);
  const kind = staysOnItsSide ? f.kind : counterparts?.[side];
  const name = isMaster(lane) ? lane[0] : lane; // a plan calls master A's successor A, too
  if (kind) Object.assign(f, {kind, master: '', [side]: name});
  // A client stays dead, but a master restarts.
  if (kind === 'crash') f.length = 0;
  if (kind === 'kill') f.length ||= 300;
}

// undoMisplacedDrop takes back a drag whose fault cannot occur in the lane where it was dropped, and
// returns the reason. Otherwise the fault would stay in a lane that the pointer had merely crossed.
function undoMisplacedDrop({fault, lane, adds, resizes, original, originalLane}) {
  const changesOnlyItsTime = !adds && (!lane || lane === originalLane);
  if (resizes || changesOnlyItsTime || laneOf(fault) === lane) return '';
  const reason = whyNotIn(lane, fault);
  if (adds) {
    removeFault();
    return `"${adds.name}" was not added, because ${reason}.`;
  }
  Object.assign(fault, original);
  return `The fault was not moved, because ${reason}.`;
}

function whyNotIn(lane, f) {
  if (!lane || lane === 'resource') return 'faults happen only in the lanes of masters and clients';
  if (isMaster(lane) && f.master) return `at that time the Sentinels' master is ${laneOf(f)}`;
  return `it needs the lane of a ${f.master ? 'master' : 'client'}`;
}

// addFault adds a fault in the middle of the first holder's work, preferring a lane that has no
// fault of that kind yet.
function addFault(p) {
  const onMaster = p.onMaster || !p.client, kind = onMaster ? p.master : p.client;
  selected = moveTo({kind, client: '1', master: onMaster ? 'A' : '', length: p.length}, (stays[0]?.at ?? 0) + plan.work / 2);
  moveInto(selected, (onMaster ? letters(plan.masters) : numbers(plan.clients)).find((l) => !plan.faults.some((f) => f.kind === kind && laneOf(f) === l)));
  plan.faults.push(selected);
  return selected;
}

function removeFault() {
  plan.faults = plan.faults.filter((f) => f !== selected);
  $('scroll').focus({preventScroll: true});
}

const focusFault = () => $('faults').children[plan.faults.indexOf(selected)]?.focus();

function pointOf(event) {
  const box = $('picture').getBoundingClientRect();
  return {x: event.clientX - box.left, y: event.clientY - box.top};
}

function startDrag(event, what) {
  if (event.button || drag || plan.scenario) return;
  drag = {...what, pointer: event.pointerId, from: pointOf(event), lanes: [...lanes.values()], writes: {}};
  // Freeze the height so that a longer verdict cannot shift the lanes.
  $('result').style.height = $('result').offsetHeight + 'px';
}

// writeTime returns the time at which f would occur if injected just before its client's write, or
// NaN until that is known. A dragged fault snaps to this point, because no time passes between the
// client's lease check and its write.
function writeTime(f, {writes}) {
  const {client} = f;
  if (!(client in writes)) {
    writes[client] = f.step === 'write' && client === drag.client ? f.at : NaN;
    call('open', addressOf({...plan, faults: [{...f, step: 'write'}, ...plan.faults.filter((other) => other !== f)]}))
      .then((r) => writes[client] = ms(r.Trace.Injected[0]), showError);
  }
  return writes[client];
}

addEventListener('pointermove', (event) => {
  if (event.pointerId !== drag?.pointer) return;
  const {x, y} = pointOf(event), lane = drag.lanes.find((l) => l.top <= y && y < l.top + l.height)?.name;
  drag.lane = lane;
  drag.moved ||= Math.hypot(x - drag.from.x, y - drag.from.y) > 3;
  if (!drag.moved || !drag.fault && !lane) return;
  const f = drag.fault ??= addFault(drag.adds), edge = drag.adds ? x : drag.edge + x - drag.from.x;
  if (drag.resizes) {
    resize(f, axis.time(edge) - bandStart(f));
  } else {
    moveInto(f, lane);
    const write = f.master ? NaN : writeTime(f, drag);
    moveTo(f, axis.time(Math.min(edge, axis.width)));
    if (Math.abs(axis.x(write) - edge) < 12) Object.assign(f, {step: 'write', at: write});
  }
  edited();
});

for (const end of ['pointerup', 'pointercancel']) {
  addEventListener(end, (event) => {
    if (event.pointerId !== drag?.pointer) return;
    const {fault, moved} = drag;
    const refusal = fault && moved ? undoMisplacedDrop(drag) : '';
    drag = null;
    $('result').style.height = '';
    if (!fault) return;
    if (moved) edited(refusal);
    else draw();
    focusFault();
  });
}

$('faults').addEventListener('pointerdown', (event) => {
  const f = selected = event.target.closest('button').fault, resizes = event.target.matches('.p-grip');
  const edge = axis.x(bandStart(f) + (resizes ? Math.abs(f.length) : 0));
  startDrag(event, {fault: f, original: {...f}, originalLane: laneOf(f), client: f.client, resizes, edge});
});

$('faults').addEventListener('focusin', (event) => {
  selected = event.target.fault;
  drawFaults(plan.faults);
});

$('faults').addEventListener('keydown', (event) => {
  const f = selected = event.target.fault, names = [...lanes.keys()];
  const across = {ArrowLeft: -1, ArrowRight: 1}[event.key], down = {ArrowUp: -1, ArrowDown: 1}[event.key];
  if (event.altKey || event.ctrlKey || event.metaKey) return;
  if (across && event.shiftKey) resize(f, Math.abs(f.length) + 20 * across);
  else if (across) moveTo(f, f.at + 10 * across);
  else if (down) moveInto(f, names[names.indexOf(laneOf(f)) + down]);
  else if (event.key === 'Delete' || event.key === 'Backspace') removeFault();
  else return;
  event.preventDefault();
  event.stopPropagation();
  edited();
});

for (const p of palette) {
  const button = add($('palette'), 'button', {type: 'button', name: p.name, style: `--fault: var(--${kinds[p.client ?? p.master][1]})`}, p.name);
  button.addEventListener('pointerdown', (event) => startDrag(event, {adds: p}));
  button.addEventListener('click', () => {
    addFault(p);
    edited();
    focusFault();
  });
}

$('fault').addEventListener('change', ({target}) => {
  if (!target.reportValidity()) return;
  if (target === $('length')) selected.length = +target.value || 1;
  else if (target === $('write') && target.checked) selected.step = 'write';
  else if (target.matches('input')) moveTo(selected, $('at').value);
  else Object.assign(selected, {client: $('client').value, master: $('master').value});
  edited();
});

$('remove').addEventListener('click', () => {
  removeFault();
  edited();
});
