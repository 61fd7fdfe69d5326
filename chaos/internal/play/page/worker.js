
// The web worker that runs the engine. The first message carries the WebAssembly module, and every
// later message is a call.
self.engine = {};
self.started = () => {
  onmessage = ({data: [name, ...args]}) => postMessage(engine[name](...args) ?? {fatal: 'the simulation crashed'});
  postMessage({});
};
onmessage = async ({data}) => {
  try {
    const bytes = Uint8Array.fromBase64?.(data) ?? Uint8Array.from(atob(data), (c) => c.charCodeAt(0));
    const module = await new Response(new Response(bytes).body.pipeThrough(new DecompressionStream('gzip'))).arrayBuffer();
    const go = new Go();
    await go.run((await WebAssembly.instantiate(module, go.importObject)).instance);
  } catch (error) {
    postMessage({fatal: `this browser cannot run the simulation: ${error.message}`});
  }
};
