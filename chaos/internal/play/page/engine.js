// Calls into the engine, which runs in a web worker so that it never blocks the page.

const callTimeout = 60000;
const engineParsed = new Promise((parsed) => addEventListener('engineparsed', parsed));

// newEngine returns a function for calling the functions exposed by wasm/main.go. Calls are
// serialized, and the first one starts the worker.
function newEngine(started = () => {}) {
  let worker = null, calls = engineParsed;

  // send posts a message and returns the worker's reply. A failed worker is terminated, and the
  // next call starts a new one.
  async function send(message) {
    let timer;
    const reply = await new Promise((resolve) => {
      timer = setTimeout(resolve, callTimeout, {fatal: 'the simulation took too long'});
      worker.onmessage = (event) => resolve(event.data);
      worker.onerror = (event) => resolve({fatal: event.message ?? 'this browser cannot start the simulation'});
      worker.postMessage(message);
    });
    clearTimeout(timer);
    if (reply.fatal) {
      worker.terminate();
      worker = null;
    }
    if (reply.fatal || reply.error) throw new Error(reply.fatal ?? reply.error);
    return reply.json;
  }

  return (...message) => {
    const result = calls.then(async () => {
      if (!worker) {
        worker = new Worker(URL.createObjectURL(new Blob([$('worker').textContent], {type: 'text/javascript'})));
        await send($('module').textContent);
        started();
      }
      return JSON.parse(await send(message));
    });
    calls = result.catch(() => {});
    return result;
  };
}

const call = newEngine(() => $('panel').classList.add('p-started'));
