// Measures the playground's picture for playground_drawing_test.go. Apart from opening the run and
// using the time axis, it reads only what the browser has rendered.

const openedRuns = {}; // each run is drawn at several widths

window.measureDrawing = async (address, labelSelector) => {
  adopt(openedRuns[address] ??= prepare(await call('open', address)));

  const all = (selector) => [...$('scroll').querySelectorAll(selector)];
  const boxOf = (e) => e.getBoundingClientRect();
  const frame = boxOf($('picture'));
  const laneTops = all('.p-grid:not([x1])').map((line) => boxOf(line).top);
  const laneOf = (e) => {
    const {top} = boxOf(e);
    return $('names').children[laneTops.findLastIndex((laneTop) => laneTop <= top)].textContent;
  };

  // An edge may be off by a pixel. At the picture's border, it stands for any later time.
  const timeAt = (x) => axis.time(x - frame.left) * 1e6;
  const edgeAt = (x, atBorder) => ({earliest: timeAt(x - 1), latest: atBorder ? 1e30 : timeAt(x + 1)});
  const bandOf = (e) => {
    const {left, right, width} = boxOf(e);
    const roomForGrip = e.querySelector('.p-grip:not([hidden])') ? 34 : 0;
    const atBorder = right + roomForGrip + 1 >= frame.right;
    const smallest = width <= 36;
    return {
      text: e.textContent, lane: laneOf(e), smallest,
      left: edgeAt(left, atBorder && smallest), right: edgeAt(right, atBorder),
    };
  };

  const labels = all(labelSelector).map((e) => {
    const letters = document.createRange();
    letters.selectNodeContents(e);
    return {text: e.textContent, box: boxOf(letters)};
  });
  // A box is taller than its letters, so two boxes may share 2 px.
  const reaches = (a, b) => a.left < b.right && a.top + 2 < b.bottom;
  const covered = labels.flatMap((a, i) => labels.slice(0, i)
    .filter((b) => reaches(a.box, b.box) && reaches(b.box, a.box))
    .map((b) => `${a.text} | ${b.text}`));
  const isOutside = ({box}) => box.left < frame.left - 1 || box.right > frame.right + 1;
  const isDistant = (e) => {
    const x = frame.left + axis.x(+e.dataset.at);
    return Math.max(boxOf(e).left - x, x - boxOf(e).right) > 81;
  };

  // A long note continues in the next elements.
  const wholeText = ({textContent, nextSibling}) =>
    nextSibling?.dataset.line > 0 ? `${textContent} ${wholeText(nextSibling)}` : textContent;

  const isShared = $('scheme').selectedOptions[0].dataset.several === 'true';
  return {
    covered,
    outside: labels.filter(isOutside).map((label) => label.text),
    distant: all('.p-op, .p-note').filter(isDistant).map((e) => e.textContent),
    notes: all('.p-note[data-line="0"]').map((e) => ({text: wholeText(e), lane: laneOf(e), at: Math.round(e.dataset.at * 1e6)})),
    requests: all('.p-request').map(bandOf),
    lapses: all('.p-lapsed').length,
    faults: all('.p-fault').map(bandOf),
    keys: isShared ? [] : all('.p-stored').map(bandOf),
    overlaps: all('.p-clash').length,
    corruptions: all('.p-damage').length,
    lostUpdate: all('.p-damage').some((e) => e.textContent.includes('lost update')),
  };
};
