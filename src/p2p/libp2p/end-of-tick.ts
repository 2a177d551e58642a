/**
 * When outgoing bytes leave: after the tick's microtasks, so that the replies of all handlers woken by one packet are
 * sent together, and none waits for another turn of the event loop. First every channel passes its frames to its
 * stream. Then every connection writes once, for all its streams.
 */
type Flush = () => void;

const waiting: Record<'channel' | 'connection', Flush[]> = { channel: [], connection: [] };
/** Cheaper than `queueMicrotask`, which makes an async resource each time. */
const settled = Promise.resolve();
let isScheduled = false;

/** `flush` must not throw. */
export function atEndOfTick(layer: keyof typeof waiting, flush: Flush): void {
  waiting[layer].push(flush);
  if (isScheduled) return;
  isScheduled = true;
  void settled.then(afterMicrotasks);
}

function afterMicrotasks(): void {
  process.nextTick(flushAll);
}

function flushAll(): void {
  for (const flush of waiting.channel) flush();
  waiting.channel = [];
  const connections = waiting.connection;
  waiting.connection = [];
  isScheduled = false;
  for (const flush of connections) flush();
}
