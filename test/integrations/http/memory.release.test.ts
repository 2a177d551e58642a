/** A node with a small heap outlives bodies below the limits, also many at once. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { QuorateProcess } from '../../process/quorate-process.ts';
import { type Json, token } from './api.ts';

const times = (count: number, item: (at: number) => string) =>
  Array.from({ length: count }, (_, at) => item(at)).join();

/** The shapes that take the most memory for their size. */
const shapes: Record<string, (count: number) => string> = {
  objects: (count) => `[${times(count, () => '{}')}]`,
  'objects with names of their own': (count) => `[${times(count, (at) => `{"n${at}":0}`)}]`,
  'objects with numbers as names': (count) => `[${times(count, () => '{"30":0}')}]`,
  maps: (count) => `[${times(count, () => '{"$map":[]}')}]`,
  'wide text': (count) => `"€${'x'.repeat(30 * count)}"`,
};

it('answers each of them, and has room again afterwards', { timeout: 600_000 }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-http-'));
  const env = { QUORATE_HTTP_TOKEN: token, NODE_OPTIONS: '--max-old-space-size=192 --max-semi-space-size=4' };
  const flags = ['--json', '--ephemeral', '--no-control', '--validators', 'self', '--echo', '--http', '0'];
  const node = new QuorateProcess(['up', ...flags], folder, env);
  onTestFinished(async () => {
    node.child.kill('SIGKILL');
    await node.ended;
    rmSync(folder, { recursive: true, force: true });
  });
  const ready: Json = await node.line((line) => (line.includes('"ready"') ? JSON.parse(line) : undefined));
  const post = async (path: string, body: string) => {
    const headers = { authorization: `Bearer ${token}` };
    const response = await fetch(`${ready.http}/${path}`, { method: 'POST', headers, body }).catch(async (cause) => {
      node.child.kill();
      throw new Error(`${path} got no answer to ${body.slice(0, 60)} (${body.length}): ${(await node.ended).err}`, {
        cause,
      });
    });
    await response.arrayBuffer();
    return response.status;
  };
  const echo = (message: string) => post('agents/call', `{"agent":"echo","message":${message}}`);

  for (const [name, shape] of Object.entries(shapes)) {
    let count = 600_000;
    while ((await echo(shape(count))) === 413) count = Math.floor(count * 0.6);
    expect([name, count > 30_000 && count < 600_000]).toEqual([name, true]);
    const largest = shape(count);
    const statuses = await Promise.all([1, 2, 3, 4, 5, 6].map(() => echo(largest)));
    expect([name, statuses.filter((status) => status !== 200 && status !== 429)]).toEqual([name, []]);
    expect([name, await post('map/set', `{"map":"m","key":"k","value":${largest}}`)]).toEqual([name, 200]);
  }
  const reads = await Promise.all(Array.from({ length: 30 }, () => post('map/get', '{"map":"m","key":"k"}')));
  expect(new Set(reads)).toEqual(new Set([200]));
  expect(await post('tasks/cancel', `{"queue":"q","keys":[${times(500_000, () => '1')}]}`)).toBe(413);
});
