// The settings, the verdict and the steps, and the links from the rest of the page.

let version = 0; // of what the reader wants; it makes older replies obsolete
let updating = false;
let start; // the option of the example or scenario that the reader has started from

function showError(error) {
  stopSearch();
  $('error').hidden = false;
  const reason = error.message.length > 700 ? `${error.message.slice(0, 150)} … ${error.message.slice(-400)}` : error.message;
  $('error').textContent = `This run cannot be played: ${reason}. The timeline shows the previous run.`;
  $('panel').ariaBusy = false;
}

const startOf = (p) => optionOf('start', p.scenario || textOf(p)) ?? optionOf('start', '');

const articleButtons = [...$('article').querySelectorAll('button')];
const articleButtonOf = (p) => articleButtons.find((button) => !p.scenario && button.value === textOf(p));

// adopt replaces the plan by that of a run.
function adopt(r) {
  plan = planOf(run = r);
  start = startOf(plan);
  $('among').value = optionOf('among', plan.label)?.value ?? 'any';
  $('linear').checked = plan.work >= 40 && (plan.label === 'any' || endOfRun() > 400) && endOfRun() < 3000 && plan.clients * plan.rounds <= 4;
  show();
  $('scroll').scrollLeft = axis.x(run.Events.find((e) => e.damage || e.op)?.at ?? 0) + 90 - $('scroll').clientWidth;
}

// load plays the run of an address.
async function load(address) {
  const mine = ++version;
  stopSearch();
  $('cell').hidden = true;
  $('panel').ariaBusy = true;
  try {
    const r = await call('open', address);
    if (mine !== version) return;
    adopt(prepare(r));
    history.replaceState(null, '', address);
  } catch (error) {
    if (mine === version) showError(error);
  }
}

// edited plays the plan after a change. Changes during that run lead to one more.
async function edited() {
  version++;
  stopSearch();
  $('cell').hidden = true;
  $('panel').ariaBusy = true;
  draw();
  if (updating) return;
  updating = true;
  try {
    for (let played; played !== addressOf(plan);) {
      run = prepare(await call('open', played = addressOf(plan)));
      if (played === addressOf(plan) || drag) show(played === addressOf(plan));
    }
    if (!drag) history.replaceState(null, '', addressOf(plan));
  } catch (error) {
    adopt(run);
    showError(error);
  }
  updating = false;
}

// show shows the run. During a drag, the plan may be ahead of it.
function show(current = true) {
  for (const [i, f] of current ? plan.faults.entries() : []) {
    f.missed = !(i in run.Trace.Injected);
    if (f.step) f.at = f.missed ? endOfRun() : ms(run.Trace.Injected[i]);
  }
  const lock = optionOf('scheme', plan.scheme);
  startOf(plan).selected = true;
  for (const button of articleButtons) button.ariaPressed = button === articleButtonOf(plan);
  $('scheme').value = plan.scheme;
  $('guard').value = plan.guard;
  offer($('masters'), lock.dataset.resizable === 'true' ? numbers(7) : [lock.dataset.masters], plan.masters);
  offer($('clients'), numbers(lock.dataset.several === 'true' ? 5 : 3).slice(1), plan.clients);
  $('clients').disabled = $('palette').hidden = !!plan.scenario;
  $('masters').disabled = !!plan.scenario || $('masters').length === 1;
  $('about').textContent = `${plan.scheme}: ${lock.title}.` + (plan.masters !== +lock.dataset.masters ? ` Here it has ${count(plan.masters, 'master')}.` : '');
  $('result').dataset.outcome = $('outcome').textContent = run.Outcome;
  $('verdict').textContent = run.Verdict;
  $('mend').hidden = !run.Mend;
  $('mend').textContent = `Mend it: check the ${run.Mend === 'cas' ? 'versions' : 'tokens'}`;
  $('command').textContent = run.Command;
  $('story').textContent = run.Story;
  $('copy').textContent = 'Copy the address of this run';
  $('events').replaceChildren();
  run.Events.forEach((e, i) => {
    const item = add($('events'), 'li', {class: e.damage ? 'p-damage' : e.op ? 'p-refused' : '', style: +e.actor ? colorOf(e.actor) : ''});
    add(item, 'time', {}, duration(e.at));
    add(item, 'b', {}, e.actor && titleOf(e.actor));
    add(item, 'span', {}, e.text);
    item.onclick = () => stepTo(i);
  });
  $('error').hidden = true;
  $('panel').ariaBusy = !current;
  draw();
  $('hint').textContent = hint();
  stepTo($('step').max = run.Events.length);
}

// hint explains the run, or says what to try next.
function hint() {
  const clash = run.Events.some((e) => e.clash);
  if (articleButtonOf(plan)) return articleButtonOf(plan).dataset.story;
  if (plan.scenario) return `A fixed script, played in the simulation: ${start.title}.`;
  if (!$('cell').hidden && run.Outcome === 'holds') return 'This is one schedule with this kind of fault. "Break it for me" tries more.';
  if (run.Mend && plan.guard === 'no-guard') return 'A check at the resource could prevent that.';
  if (run.Mend && !run.Events.some((e) => e.token)) return 'This lock has no tokens that the resource could check.';
  if (run.Mend === 'reads+writes' && plan.guard === 'writes') return 'The old holder wrote before the new one, so this guard saw nothing wrong. It must check reads, too.';
  if (run.Mend) return 'This guard is not enough here.';
  if (clash && plan.guard !== 'no-guard' && run.Outcome === 'holds') return 'The lock failed, and the data is safe. Can you break the guard, too?';
  if (clash && plan.faults.some((f) => f.kind === 'pause' && f.step !== 'write') && !run.Events.some((e) => e.damage)) {
    return 'A client checks its lease before it writes. Move the pause right before the write, where that check is over.';
  }
  if (!clash && run.Outcome === 'holds' && stays.some((s) => s.lease < s.to)) return 'That was luck: a client went on without a lease, and no other one got in meanwhile.';
  const example = start.value.split(' ').filter((word) => word.includes('@')).map((fault) => fault.split(/[:,]/)[1]);
  if (run.Outcome !== 'breaks' && start.dataset.hint && `${example}` === `${plan.faults.map((f) => f.kind)}`) return start.dataset.hint;
  return 'Drag a fault to another moment or lane, or pull its right end.';
}

// stepTo shows the state after an event. The step after the last event shows the whole run.
function stepTo(index) {
  const all = run.Events.length, e = run.Events[index = (index + all + 1) % (all + 1)];
  $('step').value = index;
  $('step').ariaValueText = $('now').textContent = e ? `${duration(e.at)}: ${e.actor && titleOf(e.actor) + ' '}${e.text}` : `Step through the ${count(all, 'event')}.`;
  for (const lane of lanes.values()) lane.state.textContent = e ? stateOf(lane.name, index) : '';
  [...$('events').children].forEach((item, i) => item.ariaCurrent = i === index ? 'step' : null);
  $('future').hidden = !e;
  if (!e) return;
  const x = axis.x(e.at);
  $('future').style.cssText = `left: ${x}px; width: ${axis.width - x}px`;
  $('scroll').scrollLeft = clamp($('scroll').scrollLeft, x + 80 - $('scroll').clientWidth, x - 80);
  $('events').scrollTop = $('events').children[index].offsetTop - $('events').clientHeight / 2;
}

const stepBy = (n) => stepTo(+$('step').value + n);
$('back').addEventListener('click', () => stepBy(-1));
$('forward').addEventListener('click', () => stepBy(1));
$('step').addEventListener('input', () => stepBy(0));
$('picture').addEventListener('click', (event) => {
  const x = pointOf(event).x;
  stepTo(x > axis.x(endOfRun()) + 20 ? -1 : run.Events.findLastIndex((e) => axis.x(e.at) <= x + 4));
});
$('scroll').addEventListener('keydown', (event) => {
  const n = {ArrowLeft: -1, ArrowRight: 1}[event.key];
  if (!n || event.altKey || event.metaKey) return;
  event.preventDefault();
  stepBy(n);
});

// set changes settings, and drops the faults of clients and masters that are gone.
function set(settings) {
  if (plan.scenario) return load(addressOf({...plan, ...settings}));
  Object.assign(plan, settings);
  plan.faults = plan.faults.filter((f) => f.client <= plan.clients && (!f.master || letters(plan.masters).includes(f.master)));
  edited();
}
$('scheme').addEventListener('change', ({target}) => set({scheme: target.value, masters: mastersOf(target.value)}));
$('guard').addEventListener('change', ({target}) => set({guard: target.value}));
$('masters').addEventListener('change', ({target}) => set({masters: +target.value}));
$('clients').addEventListener('change', ({target}) => set({clients: +target.value}));
$('mend').addEventListener('click', () => {
  $('guard').focus({preventScroll: true});
  set({guard: run.Mend});
});
$('start').addEventListener('change', ({target}) => {
  const locks = target.selectedOptions[0].dataset.locks?.split(' ');
  const scheme = locks && [plan.scheme, 'redlock', locks[0]].find((name) => locks.includes(name));
  load(locks ? addressOf({scenario: target.value, scheme, guard: 'no-guard'}) : planAddress(target.value));
});
for (const button of articleButtons) {
  button.addEventListener('click', () => {
    $('panel').scrollIntoView(); // on a phone, the outcome may be below the screen
    load(planAddress(button.value));
  });
}
$('copy').addEventListener('click', () => {
  history.replaceState(null, '', addressOf(plan));
  copyAddress($('copy'));
});

async function copyAddress(button) {
  const copied = await navigator.clipboard?.writeText(location.href).then(() => true, () => false);
  button.textContent = copied ? 'Copied' : 'Copy it from the address bar';
}

function redraw() {
  draw();
  stepBy(0);
}
$('linear').addEventListener('change', redraw);
new ResizeObserver(() => requestAnimationFrame(redraw)).observe($('result'));

const isAddress = (hash) => /^#pla[ny]=/.test(hash);
let clicked = null; // the last link

// follow plays the run in the address bar. If a cell has led there, it links back to the cell's record.
function follow() {
  if (!isAddress(location.hash)) return;
  $('panel').scrollIntoView();
  $('panel').focus({preventScroll: true});
  load(location.hash);
  const record = clicked?.hash === location.hash && clicked.dataset.record;
  if (record) Object.assign($('cell'), {href: record, hidden: false});
}
addEventListener('hashchange', follow);
document.addEventListener('click', (event) => {
  clicked = event.target.closest('a[href^="#"]');
  if (clicked?.hash === location.hash) follow();
});

// Without scripts, the name of a lock links to its record.
addEventListener('unfolded', ({detail: part}) => {
  for (const link of part.querySelectorAll('a.lock')) {
    const record = link.getAttribute('href'), address = cells[decodeURIComponent(record.slice(1))];
    if (address) Object.assign(link, {href: address}).dataset.record = record;
  }
  for (const target of part.querySelectorAll('.run, tr[id]')) {
    const address = cells[target.id], note = add(target.cells ? target.lastElementChild : target, target.cells ? 'span' : 'p', {}, ' ');
    if (address) add(note, 'a', {href: address, 'data-record': '#' + target.id}, 'Open it in the playground');
    else note.append('The simulation cannot run this lock, so the playground does not have it.');
    if (!target.cells) target.prepend(note);
  }
});

$('panel').hidden = false;
adopt(prepare(firstRun));
if (isAddress(location.hash)) follow();
else call('open', addressOf(plan)).catch(showError); // starts the engine before the reader needs it
