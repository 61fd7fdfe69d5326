// The faults of a plan after a change of its masters or clients. A fault moves to a lane that
// remains, and the page says so. If the reader changes back, the faults return to their lanes.

let fitted = null; // the plan before the changes, the faults after them, and the notes on that

const isCut = (f) => f.kind === 'cut';
const currentFit = () => fitted?.faults === `${faultWords(plan)}` ? fitted : null; // an edit of a fault ends it

// fit changes settings of the plan.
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
    const what = lostCuts.length === cuts.length ? 'The partition is left out' : 'The partition is smaller';
    notes.add(`${what}, because it cut clients off from masters that are gone.`);
  }
  return [...notes];
}

// mastersToKeep gives up masters without a fault first, and then those that are only cut off. It
// takes these from the client with the most cuts, so that a partition keeps both of its sides.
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
    notes.add(`The faults of client ${f.client} now belong to client ${plan.clients}.`);
    f.client = String(plan.clients);
  }
  return [...notes];
}
