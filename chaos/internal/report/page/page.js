'use strict';
// This script expands the run lists, reveals link targets, and copies commands.

const foldedIn = (parent) => [...parent.querySelectorAll('noscript.folded')];

// unfold parses the deferred markup inside a details element. Parsing all runs up front would
// create more than 100,000 elements.
function unfold(details) {
  for (const folded of foldedIn(details).filter((e) => e.closest('details') === details)) {
    const {content} = Object.assign(document.createElement('template'), {innerHTML: folded.textContent});
    addCopyButtons(content);
    // Let the playground add its links.
    dispatchEvent(new CustomEvent('unfolded', {detail: content}));
    folded.replaceWith(content);
  }
}
document.addEventListener('toggle', ({target}) => target.open && unfold(target), true);

function reveal() {
  let id;
  try { id = decodeURIComponent(location.hash.slice(1)); } catch { return; }
  if (!id) return;
  const openAround = (e) => {
    for (let details = e?.closest('details'); details; details = details.parentElement.closest('details')) {
      details.open = true;
      unfold(details);
    }
  };
  if (!document.getElementById(id)) openAround(foldedIn(document).find((e) => e.textContent.includes(` id="${id}"`)));
  const target = document.getElementById(id);
  if (!target) return;
  openAround(target);
  // Navigate again if the target did not exist yet when the browser looked for it.
  if (!target.matches(':target')) location.replace(location.hash);
  target.scrollIntoView();
}
addEventListener('hashchange', reveal);
reveal();

document.addEventListener('click', (event) => {
  const link = event.target.closest('a[href^="#"]');
  if (link && link.hash === location.hash) reveal(); // the reader may have closed it
});

function addCopyButtons(parent) {
  for (const command of parent.querySelectorAll('.replay')) {
    if (!navigator.clipboard) break;
    const button = document.createElement('button');
    button.type = 'button';
    button.textContent = 'copy';
    button.addEventListener('click', async () => {
      try {
        await navigator.clipboard.writeText(command.querySelector('code').textContent);
        button.textContent = 'copied';
      } catch {
        button.textContent = 'copy it manually';
      }
    });
    command.append(' ', button);
  }
}
addCopyButtons(document);
