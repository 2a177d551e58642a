/** The Node.js globals that the sources use. The build injects them into every file that references them. */
import { Buffer } from 'buffer/index.js';
import { createPublicKey } from './crypto.ts';

export { Buffer };

const waiting: (() => void)[] = [];
let channel: MessageChannel | undefined;

function open(): MessageChannel {
  const opened = new MessageChannel();
  opened.port1.onmessage = () => waiting.shift()?.();
  return opened;
}

/** Uses a message channel, because browsers throttle the timers of background pages to one per second. */
export function setImmediate(run: () => void): void {
  waiting.push(run);
  channel ??= open();
  channel.port2.postMessage(undefined);
}

export const process = {
  env: {},
  platform: 'browser',
  nextTick: (run: () => void) => queueMicrotask(run),
  getBuiltinModule: () => ({ createPublicKey }),
  stderr: {
    listeners: () => [],
    on: () => undefined,
    write: (text: string) => console.warn(text.trimEnd()),
  },
};
