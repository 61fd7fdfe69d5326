// The advice form. It uses its own worker so that it stays responsive during a playground search.

(() => {
const $ = (name) => document.getElementById('n-' + name);
const call = newEngine(), prefix = '#numbers=';
let version = 0; // incremented on each change, so that only the latest result is shown

function openAround(e) {
  while (e = e.parentElement.closest('details')) e.open = true;
}

// showProblem shows an error below the affected fields. The previous advice is grayed out.
function showProblem({Problem, Key}) {
  const field = $('form').elements[Key];
  Object.assign($('error'), {hidden: false, textContent: Problem.length > 400 ? `${Problem.slice(0, 200)} … ${Problem.slice(-200)}` : Problem});
  $('status').textContent = 'The advice is for the previous numbers.';
  $('sheet').dataset.state = 'stale';
  if (!field) return $('form').lastElementChild.before($('error'));
  field.ariaInvalid = true;
  field.closest('fieldset').after($('error'));
  openAround(field);
}

// answer awaits an engine call that parses the numbers, passes the reply to read, and then displays
// it.
async function answer(reading, read) {
  const mine = ++version;
  const form = await reading.catch((error) => ({Problem: `The advice cannot be computed: ${error.message}.`}));
  if (mine !== version) return;
  $('copy').textContent = 'Copy a link to these numbers';
  $('error').hidden = true;
  for (const field of $('form').elements) field.ariaInvalid = null;
  read(form);
  if (form.Problem) return showProblem(form);
  $('status').textContent = '';
  const {open} = $('sheet').querySelector('details');
  $('sheet').innerHTML = form.Sheet;
  $('sheet').querySelector('details').open = open;
  $('sheet').dataset.state = 'done';
}

const fieldsOf = (parent) => [...parent.querySelectorAll('[name]')];
const valuesOf = (parent) => Object.fromEntries(fieldsOf(parent).map((field) => [field.name, field.value]));
const readFields = (values = valuesOf($('form'))) => call('readFields', JSON.stringify(values));

function remember(form) {
  try {
    if (!form.Problem) history.replaceState(null, '', prefix + form.Address);
  } catch {} // browsers may rate-limit URL changes
}

// fill sets the fields and reveals any that differ from their defaults.
function fill({Values}) {
  for (const field of Values ? fieldsOf($('form')) : []) {
    field.value = Values[field.name] ?? '';
    if (field.value !== (field.dataset.default ?? field.placeholder)) openAround(field);
  }
}

function follow() {
  if (!location.hash.startsWith(prefix)) return;
  answer(call('readAddress', location.hash.slice(prefix.length)), fill);
  $('form').closest('section').scrollIntoView();
}

$('form').addEventListener('input', () => answer(readFields(), remember));
$('form').addEventListener('submit', (event) => event.preventDefault());
for (const preset of $('form').querySelectorAll('button[value]')) {
  preset.addEventListener('click', () => { // a preset keeps the answers to the questions
    answer(readFields({...valuesOf($('form').querySelector('.n-questions')), preset: preset.value}), (form) => {
      fill(form);
      remember(form);
    });
  });
}
$('copy').addEventListener('click', async () => {
  const form = await readFields().catch((error) => ({Problem: error.message}));
  if (form.Problem) return showProblem(form);
  remember(form);
  await copyAddress($('copy'));
});
addEventListener('hashchange', follow);

// Start the engine when the form scrolls into view, so that the first keystroke is not delayed.
new IntersectionObserver((entries, observer) => {
  if (!entries.some((entry) => entry.isIntersecting)) return;
  observer.disconnect();
  readFields().catch(() => {}); // the next call reports the error
}).observe($('form'));

$('form').hidden = false;
follow();
})();
