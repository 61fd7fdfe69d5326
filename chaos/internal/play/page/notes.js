// The notes that point out what decides a run, such as an expired lease or the reason for a refusal.
// They come from the fields of the events and of the trace, so they also explain the reader's own
// faults.
//
// A note has a lane, a time, and one or more texts, longest first. It extends to one side of that
// time, and may have a dashed line that leads from the masters down to a client.

const noteRow = 15;
const heading = 'heading'; // the rows above the first client, which serve as a lane for notes

const majority = () => quorumOf(plan) > 1 ? 'majority' : 'key';
const inColorOf = (client) => ({style: colorOf(client)});
const bad = {style: '--client: var(--bad)'}, good = {style: '--client: var(--good)'};

// A long run repeats itself, so most functions below explain only the first occurrence.
function allNotes() {
  const aboutTheLease = [leaseNote(), ...lateGrantNotes()];
  const aboutTheLock = [clashNote(), denialNote(), ...tokenNotes()];
  const aboutTheMasters = [...promotionNotes(), ...keyNotes()];
  const aboutTheWork = [lateWriteNote(), ...mailNotes(), refusalNote(), lostUpdateNote()];
  return [...aboutTheLease, ...aboutTheLock, ...aboutTheMasters, ...aboutTheWork].filter(Boolean);
}

// leaseNote marks where a holder loses the lock. If none does, it shows the reader of a plan how far
// to stretch a fault.
function leaseNote() {
  const overrun = stays.find((s) => s.at < s.lease && s.lease < s.to);
  const needsHint = !plan.scenario && !run.Events.some((e) => e.clash) && !lateGrant();
  const stay = overrun ?? (needsHint ? stays[0] : null);
  if (!stay || stay.lease <= stay.at || axis.x(stay.lease) >= axis.width) return null;
  return lineNote(stay.actor, stay.lease, leaseTexts(stay));
}

// lineNote returns a note with a dashed line that leads down to a client.
function lineNote(client, at, texts) {
  return {lane: heading, at, side: 'before', texts, lineTo: client, ...inColorOf(client)};
}

// leaseTexts says why a holder loses the lock, or would have lost it.
function leaseTexts(stay) {
  const client = `client ${stay.actor}`;
  if (!endsEarly(stay)) {
    const expires = stay.happened ? 'expires' : 'would expire';
    return [`${client}'s lease ${expires}`, `lease ${expires}`];
  }
  if (!stay.happened) return [`${client} would lose its ${majority()}`];
  const {deletedBy} = stay.lastKey;
  if (deletedBy === stay.actor) return [`${client} releases the lock`, 'lock released'];
  if (deletedBy) return [`client ${deletedBy} deletes ${client}'s key`, 'key deleted'];
  return [`${client} loses its ${majority()}`, `${majority()} lost`];
}

// lateGrant returns the first grant or extension that a client read after its lease had expired,
// and says what the client did. A lock without the elapsed-time check accepts such a grant.
function lateGrant() {
  const beginsExpired = (s) => s.lease <= s.at && keysExpiredWhileWaiting(s.actor, s.at).length;
  const accepted = stays.find(beginsExpired);
  if (accepted) {
    const text = accepted.extension
      ? 'extends a lock that it has lost'
      : 'accepts the grant, although it has expired';
    return {client: accepted.actor, at: accepted.at, text, color: bad};
  }
  const [refused] = run.Trace.LateGrants ?? [];
  const text = 'checks the elapsed time, and refuses the late grant';
  return refused && {client: refused.Client, at: ms(refused.At), text, color: good};
}

function keysExpiredWhileWaiting(client, at) {
  const asked = run.Events.findLast((e) => e.kind === 'asked' && e.actor === client && e.at < at);
  return run.keys.filter((k) => k.client === client && k.from >= asked?.at && k.to <= at && k.to === k.expires);
}

function lateGrantNotes() {
  const grant = lateGrant();
  if (!grant) return [];
  const {client, at, text, color} = grant;
  const reaction = {lane: client, at, texts: [text], ...color};
  const expiries = keysExpiredWhileWaiting(client, at).map((k) => k.to);
  if (!expiries.length) return [reaction];
  const expire = expiries.length > 1 ? 'keys expire' : 'key expires';
  const texts = [`client ${client}'s ${expire}`, expire];
  return [lineNote(client, Math.max(...expiries), texts), reaction];
}

function denialNote() {
  const denial = run.Events.find((e) => e.kind === 'denied' && !e.too_late);
  return denial && {lane: denial.actor, at: denial.at, texts: ['does not get the lock'], ...inColorOf(denial.actor)};
}

function clashNote() {
  const clash = run.Events.find((e) => e.clash);
  if (!clash) return null;
  const text = !clash.limit ? 'two holders' : clash.slot === -1 ? 'too many holders' : `two holders of slot ${clash.slot ?? 0}`;
  return {lane: heading, at: clash.at, side: 'after', texts: [text], ...bad};
}

// promotionNotes marks the Sentinels' failovers in a plan, which does not list them as faults.
function promotionNotes() {
  if (plan.scenario) return [];
  return run.Events.filter(isPromotion).map((e) => {
    return {lane: laneAt(e.actor, e.at), at: e.at, texts: promotionLabels(e), ...bad};
  });
}

// keyNotes explains, for each master, the first key that a fault ended.
function keyNotes() {
  return masterLanes().map((lane) => {
    const key = run.keys.find((k) => k.lane === lane && k.fault && k.to <= endOfRun());
    return key && {lane, at: key.to, texts: keyTexts(key), ...inColorOf(key.client)};
  });
}

function keyTexts(key) {
  const its = `client ${key.client}'s key`;
  // A master that loses an extension keeps the key, but with its earlier expiry.
  if (key.fault === 'clock' || key.to === key.expires) return [`${its} expires early`];
  const failsOver = (e) => e.actor === key.master && e.at === key.to && e.fault_name === 'forget';
  const losesToken = run.Events.some(failsOver) && stays.some((stay) => stay.token);
  return losesToken ? [`${its} and token are lost`, 'key and token are lost'] : [`${its} is lost`];
}

function lateWriteNote() {
  const write = run.Events.find((e) => delayOf(e));
  if (!write) return null;
  const at = ms(delayOf(write).Sent), sends = `sends write ${write.value ?? 0}`;
  const inTime = stays.some((s) => s.actor === write.actor && s.at <= at && at < Math.min(s.lease, s.to));
  const texts = inTime ? [`${sends} within its lease`, `${sends} in time`, 'write sent'] : [sends];
  return {lane: write.actor, at, side: 'before', texts, ...inColorOf(write.actor)};
}

// repeatedToken returns the first two grants that should have had different tokens, but did not.
function repeatedToken() {
  for (const [i, second] of stays.entries()) {
    if (!second.token || second.extension) continue; // an extension keeps its token
    const hasSameToken = (s) => s.token === second.token && s.slot === second.slot;
    const mayShareIt = (s) => s.reader && second.reader;
    const first = stays.slice(0, i).find((s) => hasSameToken(s) && !mayShareIt(s));
    if (first) return {first, second};
  }
}

// whyRepeated explains a repeated token. After data loss, a master takes the next token from its
// clock, which fails if a wrong clock had pushed the earlier tokens ahead.
function whyRepeated(first) {
  const jumps = run.Events.filter((e) => e.fault_name === 'clock' && e.at <= first.at);
  const corrected = jumps.at(0)?.amount_ns > 0 && jumps.at(-1).amount_ns < 0;
  return corrected && plan.scheme.startsWith('redlock') ? ', because the corrected clock gives no larger one' : '';
}

// tokenNotes points out a repeated token, and names each client's last token if its bar is too short
// for that.
function tokenNotes() {
  const {first, second} = repeatedToken() ?? {};
  const unlabeled = (stay) => stay.token && !stayLabel(stay) && stay === stays.findLast((s) => s.actor === stay.actor);
  return stays.map((stay) => {
    const note = {lane: stay.actor, at: stay.at, side: 'within', ...inColorOf(stay.actor)}, token = `token ${stay.token}`;
    if (stay === second) return {lane: stay.actor, at: stay.at, texts: [`${token} again${whyRepeated(first)}`], ...bad};
    return unlabeled(stay) && {...note, texts: [token]};
  });
}

const mailNotes = () => run.Events.filter((e) => e.kind === 'mailed').map((e) => ({lane: e.actor, at: e.at, texts: [`✉ email ${e.value}`], ...inColorOf(e.actor)}));

const comparesTokens = () => plan.guard === 'writes' || plan.guard === 'reads+writes';

// acceptedBefore returns the reads and writes on e's slot that the database had accepted before e.
const acceptedBefore = (e) => run.Events.slice(0, run.Events.indexOf(e)).filter((earlier) => ['read', 'wrote'].includes(earlier.kind) && earlier.slot === e.slot);

function refusalNote() {
  const refusal = run.Events.find((e) => e.kind === 'refused');
  if (!refusal) return null;
  let text = {cas: 'the value has changed since its read', mark: 'another client has read since'}[plan.guard];
  if (refusal.same_token) {
    text = `another holder has used token ${refusal.token}`;
  } else if (comparesTokens()) {
    const checked = acceptedBefore(refusal).filter((e) => e.kind === 'wrote' || plan.guard === 'reads+writes');
    const largest = Math.max(0, ...checked.map((e) => e.token ?? 0));
    text = refusal.token < largest && `token ${refusal.token} is smaller than ${largest}`;
  }
  return text && {lane: 'resource', at: refusal.at, texts: [text], ...good};
}

function lostUpdateNote() {
  const write = run.Events.find((e) => e.lost), overwritten = write && acceptedBefore(write).findLast((e) => e.kind === 'wrote');
  if (!overwritten) return null;
  const equalTokens = comparesTokens() && write.token && write.token === overwritten.token;
  let text = `overwrites client ${overwritten.actor}'s write`;
  if (plan.guard === 'no-guard') text += ', because the database checks nothing';
  else if (equalTokens) text += ', because the database accepts an equal token without a holder';
  return {lane: 'resource', at: write.at, texts: [text], ...bad};
}

// placeNotes chooses each note's text and horizontal position, and breaks it into lines that fit
// the frame.
function placeNotes(notes) {
  const frame = Math.min(axis.width, Math.max($('scroll').clientWidth, 200));
  return notes.map((note) => {
    const x = axis.x(note.at), room = {before: x, after: axis.width - x, within: axis.width - x}[note.side] ?? frame;
    const lines = wrap(note.texts.find((text) => widthOf(text) <= room) ?? note.texts.at(-1), frame);
    const width = Math.max(...lines.map(widthOf));
    const wanted = {before: x - width, after: x, within: x - padding}[note.side] ?? x - width / 2;
    const left = clamp(wanted, 0, axis.width - width);
    return {...note, lines, left, right: left + width, rows: lines.length};
  });
}

function wrap(text, room) {
  const lines = [];
  for (const word of text.split(' ')) {
    const longer = `${lines.at(-1)} ${word}`;
    if (lines.length && widthOf(longer) <= room) lines[lines.length - 1] = longer;
    else lines.push(word);
  }
  return lines;
}

function drawNotes(notes) {
  for (const note of notes.filter((n) => n.top)) {
    if (lanes.has(note.lineTo)) line('p-lease', note.at, rulerHeight, note.at, lanes.get(note.lineTo).y + 10, note.lineTo);
    note.lines.forEach((text, i) => {
      const attributes = {x: (note.left + note.right) / 2, y: note.top + 11 + i * noteRow, style: note.style, 'data-at': note.at};
      shape('text', 'p-note', {...attributes, 'data-line': i}, text);
    });
  }
}
