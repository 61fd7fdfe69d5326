// Adapts a plan's faults when the number of masters or clients changes. Faults move to the
// remaining lanes, and the page notes each move. Undoing the change restores their original lanes.

let fitted = null; // the original plan, the adapted faults, and notes on what moved

const isCut = (f) => f.kind === 'cut';
// currentFit returns fitted, or null if a fault has been edited since.
const currentFit = () => fitted?.faults === `${faultWords(plan)}` ? fitted : null;

// fit applies settings to the plan and adapts its faults.
function fit(settings) {
  const original = currentFit()?.original ?? structuredClone(plan);
  Object.assign(plan, settings, {faults: structuredClone(original.faults)});
  const notes = [...plan.masters === original.masters ? [] : fitMasters(), ...fitClients()];
  fitted = {original, notes, faults: `${faultWords(plan)}`};
}

function fitMasters() {
  const names = letters(plan.masters);
  if (plan.faults.every((f) => !f.master || names.includes(f.master))) return [];
  const kept = mastersToKeep(), cuts = plan.faults.filter(isCut), lostCuts = cuts.filter((f) => !kept.includes(f.master));
  const notes = new Set();
  plan.faults = plan.faults.filter((f) => !lostCuts.includes(f));
  for (const f of plan.faults.filter((f) => f.master)) {
    const name = names[kept.indexOf(f.master)] ?? names.at(-1);
    if (name !== f.master && !isCut(f)) notes.add(`What happened to master ${f.master} now happens to master ${name}.`);
    f.master = name;
  }
  if (lostCuts.length) {
    const what = lostCuts.length === cuts.length ? 'The partition was dropped' : 'The partition is smaller';
    notes.add(`${what}, because it involved masters that were removed.`);
  }
  return [...notes];
}

// mastersToKeep drops masters that have no fault first, followed by those that are only
// partitioned. It drops the latter from the client that is partitioned from the most masters, so
// that both sides of the partition remain.
function mastersToKeep() {
  let kept = letters(maxMasters);
  const worth = (master) => {
    const own = plan.faults.filter((f) => f.master === master);
    if (!own.length) return -Infinity;
    if (!own.every(isCut)) return own.length;
    return -plan.faults.filter((f) => isCut(f) && f.client === own[0].client && kept.includes(f.master)).length;
  };
  while (kept.length > plan.masters) {
    const least = kept.reduce((a, b) => worth(b) <= worth(a) ? b : a);
    kept = kept.filter((master) => master !== least);
  }
  return kept;
}

function fitClients() {
  const notes = new Set();
  for (const f of plan.faults.filter((f) => f.client > plan.clients)) {
    notes.add(`Client ${f.client}'s faults now belong to client ${plan.clients}.`);
    f.client = String(plan.clients);
  }
  return [...notes];
}
