// Handles the settings, the verdict, and links to the playground from the rest of the page.

let version = 0; // incremented on each change, so that stale replies can be ignored
let updating = false;
let loading = null; // the plan being loaded, if it was selected with a control
let start; // the option element for the example or scenario that the reader started from

function showError(error) {
  stopSearch();
  $('error').hidden = false;
  const reason = error.message.length > 700 ? `${error.message.slice(0, 150)} … ${error.message.slice(-400)}` : error.message;
  $('error').textContent = `This run cannot be simulated: ${reason}. The timeline shows the previous run.`;
  $('panel').ariaBusy = false;
}

const firstPlan = planOf(firstRun);
const storyButtons = [...$('article').querySelectorAll('button[value]')];
const serverButtons = [...$('switch').querySelectorAll('button')];

// startOf returns the "Start from" option that matches p. An example matches regardless of the
// guard and, if it has no master faults, regardless of the lock.
function startOf(p) {
  const {scheme, masters} = p.faults.some((f) => f.master) ? p : firstPlan;
  return optionOf('start', p.scenario || textOf({...p, scheme, masters, guard: firstPlan.guard})) ?? optionOf('start', '');
}

// chosen returns the reader's latest selection, which the engine may not have run yet.
const chosen = () => loading ?? plan;

// adopt makes r the current run and replaces the plan with r's plan.
function adopt(r) {
  plan = planOf(run = r);
  start = startOf(plan);
  fitted = null;
  refusedDrop = '';
  $('among').value = optionOf('among', plan.label)?.value ?? 'any';
  $('linear').checked = plan.work >= 40 && (plan.label === 'any' || endOfRun() > 400) && endOfRun() < 3000 && plan.clients * plan.rounds <= 4;
  show();
  $('scroll').scrollLeft = axis.x(run.Events.find((e) => e.damage || e.op)?.at ?? 0) + 90 - $('scroll').clientWidth;
}

// load runs and displays wanted, which is either a URL fragment or a plan.
async function load(wanted) {
  loading = typeof wanted === 'string' ? null : wanted;
  const mine = ++version, address = loading ? addressOf(loading) : wanted;
  stopSearch();
  stopPlaying();
  $('cell').hidden = true;
  $('panel').ariaBusy = true;
  try {
    const r = await call('open', address);
    if (mine !== version) return;
    adopt(prepare(r));
    history.replaceState(null, '', address);
    if (plan.scenario && !reducedMotion.matches) startPlaying();
  } catch (error) {
    if (mine === version) showError(error);
  }
  if (mine === version) loading = null;
}

// edited reruns the plan after a change. Changes made in the meantime are coalesced into one
// further run. A refusal replaces the hint until the next change.
async function edited(refusal = '') {
  refusedDrop = refusal;
  version++;
  loading = null;
  stopSearch();
  stopPlaying();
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

// show renders the run. During a drag, the plan may be newer than the run.
function show(current = true) {
  stopPlaying();
  for (const [i, f] of current ? plan.faults.entries() : []) {
    f.missed = !(i in run.Trace.Injected);
    if (f.step) f.at = f.missed ? endOfRun() : ms(run.Trace.Injected[i]);
    f.sent = undefined;
    if (!f.missed && f.kind in nextPacket) awaitPacket(f);
  }
  const lock = optionOf('scheme', plan.scheme);
  startOf(plan).selected = true;
  for (const button of storyButtons) button.ariaPressed = button.value === plan.scenario;
  for (const button of serverButtons) button.ariaPressed = button.value === lockOf(plan);
  $('own').ariaPressed = !plan.scenario;
  // If no button matches the lock, open the section that shows its name.
  if (!serverButtons.some((button) => button.value === lockOf(plan))) $('more').open = true;
  $('scheme').value = plan.scheme;
  $('guard').value = plan.guard;
  setOptions($('masters'), lock.dataset.resizable === 'true' ? numbers(maxMasters) : [lock.dataset.masters], plan.masters);
  setOptions($('clients'), numbers(lock.dataset.several === 'true' ? 5 : 3).slice(1), plan.clients);
  $('clients').disabled = $('palette').hidden = !!plan.scenario;
  $('masters').disabled = !!plan.scenario || $('masters').length === 1;
  $('about').textContent = `${plan.scheme}: ${lock.title}.` + (plan.masters !== +lock.dataset.masters ? ` Here it has ${count(plan.masters, 'master')}.` : '');
  $('result').dataset.outcome = $('outcome').textContent = run.Stops ? 'stops' : run.Outcome;
  $('verdict').textContent = run.Verdict;
  $('missing').textContent = [...currentFit()?.notes ?? [], ...run.Missing ?? []].join(' ');
  $('mend').hidden = !run.Mend;
  $('mend').textContent = `Fix it: check the ${run.Mend === 'cas' ? 'versions' : plan.guard === 'writes' ? 'reads too' : 'tokens'}`;
  $('command').textContent = run.Command;
  $('story').textContent = run.Story;
  $('copy').textContent = 'Copy a link to this run';
  $('events').replaceChildren();
  run.Events.forEach((e, i) => {
    const item = add($('events'), 'li', {class: e.damage ? 'p-damage' : e.op ? 'p-refused' : '', style: +e.actor ? colorOf(e.actor) : ''});
    add(item, 'time', {}, duration(e.at));
    add(item, 'b', {}, e.actor && titleOf(e.actor));
    add(item, 'span', {}, e.text);
    item.onclick = () => takeStep(i);
  });
  $('error').hidden = true;
  $('panel').ariaBusy = !current;
  draw();
  $('hint').textContent = hint();
  // On a phone, a scenario's long explanation would push the timeline off the screen.
  if (touchLayout.matches && plan.scenario) $('scroll').parentElement.after($('hint'));
  else $('mend').parentElement.prepend($('hint'));
  stepTo($('step').max = run.Events.length);
}

// hint explains the run or suggests what to try next.
function hint() {
  const clash = run.Events.some((e) => e.clash);
  if (refusedDrop) return refusedDrop;
  if (run.Why) return run.Why;
  if (plan.scenario) return `A fixed script, which shows only one timing${start.title && ': ' + start.title}.`;
  if (!$('cell').hidden && run.Outcome === 'holds') return 'This is one schedule with this kind of fault. "Break it for me" tries more.';
  if (run.Mend && plan.guard === 'no-guard') return 'A check in the database could prevent that.';
  if (run.Mend && !run.Events.some((e) => e.token)) return 'This lock has no tokens that the database could check.';
  if (run.Mend === 'reads+writes' && plan.guard === 'writes') return 'The old holder wrote before the new one, so this guard saw nothing wrong. It must check reads, too.';
  if (run.Mend) return 'This guard is not enough here.';
  if (clash && plan.guard !== 'no-guard' && run.Outcome === 'holds') return 'The lock failed, but the guard protected the data this time. Can you break the guard, too?';
  if (clash && plan.faults.some((f) => f.kind === 'pause' && f.step !== 'write') && !run.Events.some((e) => e.damage)) {
    return 'A client checks its lease before it writes. Move the pause to just before the write, after that check.';
  }
  if (!clash && run.Outcome === 'holds' && stays.some((s) => s.lease < s.to)) return 'That was luck: a client kept working after losing the lock, and no other client got in meanwhile.';
  if (run.Outcome !== 'breaks' && start.dataset.hint && followsExample()) return start.dataset.hint;
  const isMisplacedPause = (f) => f.kind === 'pause' && f.step !== 'write';
  if (!clash && plan.faults.length === 1 && isMisplacedPause(plan.faults[0])) {
    return "A pause does the most harm right before its client's write. Drag it there.";
  }
  return 'Drag a fault to another time or lane, or stretch its right edge.';
}

// followsExample reports whether the faults differ from the example's only as its hint suggests: in
// their lengths or, if they have none, in their times.
function followsExample() {
  const length = /,[\d.]+ms$/;
  const time = /@[\d.]+ms/;
  const fixedPart = (word) => word.replace(length.test(word) ? length : time, '');
  const example = start.value.split(' ').filter((word) => word.includes('@'));
  return example.map(fixedPart).join() === faultWords(plan).map(fixedPart).join();
}

// set reruns the current scenario or plan with different settings.
function set(settings) {
  if (loading || plan.scenario) return load({...chosen(), ...settings});
  fit(settings);
  edited();
}
const setLock = (scheme) => set({scheme, masters: mastersOf(scheme)});
for (const button of serverButtons) button.addEventListener('click', () => setLock(button.value));
$('scheme').addEventListener('change', ({target}) => setLock(target.value));
$('guard').addEventListener('change', ({target}) => set({guard: target.value}));
$('masters').addEventListener('change', ({target}) => set({masters: +target.value}));
$('clients').addEventListener('change', ({target}) => set({clients: +target.value}));
$('mend').addEventListener('click', () => {
  $('guard').focus({preventScroll: true});
  set({guard: run.Mend});
});
$('start').addEventListener('change', ({target}) => {
  const locks = target.selectedOptions[0].dataset.locks?.split(' '), {scheme: current, guard} = chosen();
  const scheme = locks && [current, 'redlock', locks[0]].find((name) => locks.includes(name));
  load(locks ? {scenario: target.value, scheme, masters: mastersOf(scheme), guard} : planAddress(target.value.replace(firstPlan.guard, guard)));
});

// scrollToRun scrolls the run into view. On a phone it skips the settings, so that the verdict and
// the timeline fit on the screen.
const scrollToRun = () => $(touchLayout.matches ? 'result' : 'main').scrollIntoView();

// choose runs an entry from the list with the currently selected servers and guard. It scrolls
// because, on a phone, the list is above the run.
function choose(story) {
  const {scheme, masters, guard} = chosen();
  scrollToRun();
  load({...story, scheme, masters, guard});
}
for (const button of storyButtons) button.addEventListener('click', () => choose({scenario: button.value}));
$('own').addEventListener('click', () => choose(firstPlan));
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
  stepTo(+$('step').value);
}
$('linear').addEventListener('change', redraw);
new ResizeObserver(() => requestAnimationFrame(redraw)).observe($('result'));

const isAddress = (hash) => /^#pla[ny]=/.test(hash);
let clicked = null; // the most recently clicked link

// follow loads the run named in the address bar. If the reader came from a report cell, it adds a
// link back to that cell's record.
function follow() {
  if (!isAddress(location.hash)) return;
  scrollToRun();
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

// redirectLinks points links at the playground. Without JavaScript, they lead to the run records.
function redirectLinks(links) {
  for (const link of links) {
    const record = link.getAttribute('href'), address = cells[decodeURIComponent(record.slice(1))];
    if (address) Object.assign(link, {href: address}).dataset.record = record;
  }
}
redirectLinks(document.querySelectorAll('.overview a[href]'));
addEventListener('unfolded', ({detail: part}) => {
  redirectLinks(part.querySelectorAll('a.lock'));
  for (const target of part.querySelectorAll('.run, tr[id]')) {
    const address = cells[target.id], note = add(target.cells ? target.lastElementChild : target, target.cells ? 'span' : 'p', {}, ' ');
    if (address) add(note, 'a', {href: address, 'data-record': '#' + target.id}, 'Open it in the playground');
    else note.append('The simulation cannot run this lock, so it is not available in the playground.');
    if (!target.cells) target.prepend(note);
  }
});

$('panel').hidden = false;
adopt(prepare(firstRun));
if (isAddress(location.hash)) follow();
else call('open', addressOf(plan)).catch(showError); // warm up the engine before it is needed
