// The page's state and its encoding in the URL. All scripts in this folder except worker.js share
// one scope. Times are in milliseconds.

const $ = (name) => document.getElementById('p-' + name);
const ms = (nanoseconds) => nanoseconds / 1e6;
const clamp = (n, least, most) => Math.max(least, Math.min(n, most));
const numbers = (n) => Array.from({length: n}, (_, i) => String(i + 1));
const maxMasters = 7;
const letters = (n) => [...'ABCDEFG'.slice(0, n)];
const duration = (t) => Math.abs(t) < 1e4 ? `${Math.round(t)} ms` : `${+(t / 1000).toFixed(1)} s`;

let plan; // the reader's current selection
let run; // the engine's latest reply; see Run in run.go

// add appends an element to parent. The text is never interpreted as HTML.
function add(parent, tag, attributes = {}, text = '') {
  const e = document.createElementNS(parent.namespaceURI, tag);
  for (const name in attributes) e.setAttribute(name, attributes[name]);
  e.textContent = text;
  return parent.appendChild(e);
}

// setOptions replaces the options of a select element.
function setOptions(select, values, chosen) {
  select.replaceChildren(...[...new Set([...values, String(chosen)])].map((value) => new Option(value)));
  select.value = chosen;
}

const optionOf = (menu, value) => [...$(menu).options].find((option) => option.value === value);
const mastersOf = (scheme) => +optionOf('scheme', scheme).dataset.masters;
const quorumOf = (p) => +optionOf('scheme', p.scheme).dataset.quorum || Math.floor(p.masters / 2) + 1;

function planOf({Scenario, Plan: p, Seed, Settings, Events}) {
  return {
    scenario: Scenario, scheme: p.Scheme, masters: p.Masters, label: p.Fault, guard: p.Guard, workload: p.Workload,
    clients: p.Clients || Math.max(1, ...Events.map((e) => +e.actor || 0)), rounds: p.Rounds, work: ms(p.Work), seed: Seed,
    settings: Settings ?? [],
    faults: (p.Faults ?? []).map((f) => ({
      client: f.Client, master: f.Master, kind: f.Fault, length: ms(f.Amount), at: ms(f.At),
      // If step is set, the fault's time is determined by the run.
      step: f.BeforeWrite ? 'write' : f.At ? '' : String(f.Step),
    })),
  };
}

const lockOf = (p) => p.masters === mastersOf(p.scheme) ? p.scheme : `${p.scheme}/${p.masters}`;
const faultWords = (p) => p.faults.map((f) => `${f.client}@${f.step || f.at + 'ms'}:` + [f.kind, f.master, f.length && f.length + 'ms'].filter(Boolean));

function textOf(p) {
  const load = `${p.clients}x${p.rounds}${p.work ? `x${p.work}ms` : ''}`;
  return [lockOf(p), p.label, p.guard, p.workload, load, p.seed, ...p.settings, ...faultWords(p)].join(' ');
}

const planAddress = (text) => '#plan=' + encodeURIComponent(text);
const addressOf = (p) => p.scenario ? `#play=${p.scenario},${lockOf(p)},${p.guard}` : planAddress(textOf(p));
