// Playback controls. The reader can step through a run's events or play them as an animation.

const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');
const minorKinds = ['asked', 'checked', 'left']; // playback does not stop at these events
let playing = null; // identifies the playback in progress

// stepTo shows the state after an event. The step after the last event shows the whole run.
function stepTo(index) {
  const all = run.Events.length, e = run.Events[index = (index + all + 1) % (all + 1)];
  $('step').value = index;
  $('step').ariaValueText = $('now').textContent = e ? e.sentence : 'This is the whole run. Play it, or step through it.';
  $('now').classList.toggle('p-idle', !e);
  [...$('events').children].forEach((item, i) => item.ariaCurrent = i === index ? 'step' : null);
  showMoment(e ? e.at : Infinity, index);
  if (e) $('events').scrollTop = $('events').children[index].offsetTop - $('events').clientHeight / 2;
}

// showMoment masks everything later than now. index identifies the most recent event.
function showMoment(now, index) {
  const whole = now === Infinity;
  for (const lane of lanes.values()) lane.state.textContent = whole ? '' : stateOf(lane.name, index, now);
  for (const e of $('scroll').querySelectorAll('[data-at]')) e.classList.toggle('p-later', e.dataset.at > now);
  $('future').hidden = whole;
  if (whole) return;
  const x = axis.x(now);
  $('future').style.cssText = `left: ${x}px; width: ${axis.width - x}px; height: ${lanes.get('resource').top + 1 - rulerHeight}px; top: ${rulerHeight}px`;
  $('scroll').scrollLeft = clamp($('scroll').scrollLeft, x + 120 - $('scroll').clientWidth, x - 80);
}

function stopPlaying() {
  playing = null;
  $('play').textContent = '▶ Play';
}

// startPlaying resumes from the current step, showing each sentence long enough to be read.
async function startPlaying() {
  const mine = playing = {}, start = $('step').value % run.Events.length;
  const stops = [...run.Events.keys()].filter((i) => i >= start && !minorKinds.includes(run.Events[i].kind));
  $('play').textContent = 'Pause';
  for (const [n, index] of stops.entries()) {
    if (n > 0 && !reducedMotion.matches) await glide(stops[n - 1], index, mine);
    if (playing !== mine) return;
    stepTo(index);
    await new Promise((read) => setTimeout(read, 500 + 28 * run.Events[index].sentence.length));
    if (playing !== mine) return;
  }
  stopPlaying();
  stepTo(-1);
}

// glide animates the time between two events. A long gap takes a few seconds, so that the reader
// can watch the lease run out.
async function glide(first, last, mine) {
  const from = run.Events[first].at, to = run.Events[last].at, takes = clamp(7 * (to - from), 250, 2800);
  const began = performance.now();
  for (let share = 0; to > from && share < 1 && playing === mine; share = (performance.now() - began) / takes) {
    const now = from + share * (to - from);
    showMoment(now, run.Events.findLastIndex((e, i) => i < last && e.at <= now));
    await new Promise(requestAnimationFrame);
  }
}

// takeStep handles a manual step, which stops playback.
function takeStep(index) {
  stopPlaying();
  stepTo(index);
}

const stepBy = (n) => takeStep(+$('step').value + n);
$('play').addEventListener('click', () => playing ? stepBy(0) : startPlaying());
$('back').addEventListener('click', () => stepBy(-1));
$('forward').addEventListener('click', () => stepBy(1));
$('step').addEventListener('input', () => stepBy(0));
$('picture').addEventListener('click', (event) => {
  const x = pointOf(event).x;
  takeStep(x > axis.x(endOfRun()) + 20 ? -1 : run.Events.findLastIndex((e) => axis.x(e.at) <= x + 4));
});
$('scroll').addEventListener('keydown', (event) => {
  const n = {ArrowLeft: -1, ArrowRight: 1}[event.key];
  if (!n || event.altKey || event.metaKey) return;
  event.preventDefault();
  stepBy(n);
});

// Animate the diagrams of how Redlock works whenever they scroll into view.
for (const how of document.querySelectorAll('.how')) {
  new IntersectionObserver((entries) => how.classList.toggle('seen', entries.at(-1).isIntersecting), {threshold: .5}).observe(how);
}
