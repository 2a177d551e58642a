/** A process whose starter has gone, and with it whoever read its log: an editor, a supervisor, a dead pipe. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it } from 'vitest';

const source = new URL('../../src/node/resolve-options.ts', import.meta.url).href;
const program = `
const { resolveOptions } = await import(${JSON.stringify(source)});
const { logger } = resolveOptions({});
await new Promise((resolve) => process.once('message', resolve));
for (let line = 0; line < 3; line++) {
  logger.warn('Nobody reads this.');
  await new Promise((resolve) => setTimeout(resolve)); // A broken pipe is told a moment after each line.
}
process.disconnect();
`;

it('goes on, however much it has to log', async () => {
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  });
  const ended = once(child, 'exit');
  child.stderr?.destroy();
  child.send('closed');
  expect(await ended).toEqual([0, null]);
});
