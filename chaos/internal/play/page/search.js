// Implements "Break it for me". Each engine call runs only a few schedules, so that the reader can
// stop the search.

const slice = 20, budget = 3600;
let search = null; // the search in progress
let searched = {}; // the most recent search, which can be resumed if it found nothing

// stopSearch abandons the search and clears its status message.
function stopSearch() {
  search = null;
  $('search').textContent = 'Break it for me';
  $('found').textContent = '';
  $('found').ariaBusy = false;
}

const count = (n, thing) => `${n.toLocaleString('en')} ${thing}${n === 1 ? '' : 's'}`;

async function startSearch() {
  const base = {...plan, scenario: '', label: $('among').value, rounds: 1, faults: []}, key = textOf(base);
  const faults = base.label === 'any' ? [...$('among').options].slice(1).map((option) => option.value) : [base.label];
  const s = search = searched = searched.key === key && !searched.best ? {...searched} : {key, label: base.label, slices: 0, reached: 0};
  const cost = (found) => found ? 2 * found.Faults + !found.Damage : Infinity;
  $('search').textContent = 'Stop';
  $('found').ariaBusy = true;
  for (let left = budget / slice; left > 0; left--) {
    $('found').textContent = s.best ? `It broke with ${count(s.best.Faults, 'fault')}. Looking for a simpler case…` : `No failure in ${count(s.reached, 'schedule')} so far…`;
    const found = await call('search', textOf({...base, label: faults[s.slices % faults.length]}), Math.floor(s.slices / faults.length) * slice, slice);
    if (search !== s) return;
    s.slices++;
    s.reached += found.Reached;
    if (found.Plan && cost(found) < cost(s.best)) s.best = found;
    // One fault is minimal, but keep looking briefly for a break that also corrupts data.
    if (s.best?.Faults <= 1) left = s.best.Damage ? 0 : Math.min(left, 20);
  }
  await endSearch('');
}

// endSearch stops the search and shows the best break found so far.
async function endSearch(prefix) {
  const {best, reached, label} = search;
  stopSearch();
  if (best) await load(planAddress(best.Plan));
  else $('search').textContent = 'Keep searching';
  $('among').value = label;
  $('found').textContent = prefix + (best ? `It broke with ${count(best.Faults, 'fault')}, the fewest found in ${count(reached, 'schedule')}.` :
    `No failure in ${count(reached, 'random schedule')}. That is not a proof.`);
}

$('search').addEventListener('click', () => (search ? endSearch('Stopped. ') : startSearch()).catch(showError));
$('among').addEventListener('change', stopSearch);
