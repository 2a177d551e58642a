/** One bad item does not end an export, and a long one shows its progress. */
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { exportData, serveControl } from '../../../src/admin.ts';
import { exitCodes } from '../../../src/cli/exit-codes.ts';
import { AgentReader } from '../../../src/features/transfer/export/agents.ts';
import { createMesh, QuorateError, type Value } from '../../../src/index.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { run, runUntil } from '../../cli/ran.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { idsIn, missingIn, order } from './export-scene.ts';

afterEach(() => vi.restoreAllMocks());

const nested = (levels: number): Value => (levels === 0 ? 1 : [nested(levels - 1)]);

async function shop() {
  const runtime = runtimeFolder('quorate-bad-items-');
  const mesh = await createMesh({ logLevel: 'silent' });
  onTestFinished(() => mesh.stop().then(runtime.remove));
  await serveControl(mesh);
  const orders = mesh.agents.host(order);
  for (const key of 'abc') await orders.get(key).set({ note: `note ${key}` });
  for (const key of 'abc') await mesh.coordination.map('notes').set(key, `note ${key}`);
  return { mesh, orders };
}

/** Makes the reading of each value that has the text `note b` fail. */
function spoil(error: Error): void {
  const { load } = CommandClient.prototype;
  vi.spyOn(CommandClient.prototype, 'load').mockImplementation(function (this: CommandClient, stored, options) {
    return Buffer.from(stored).includes('note b') ? Promise.reject(error) : load.call(this, stored, options);
  });
}

it('names the lines that are too deep for the control socket, prints the rest, and exits with 1', async () => {
  const { mesh, orders } = await shop();
  await orders.get('b').set({ note: nested(62) });
  await mesh.coordination.map('notes').set('b', nested(64));
  const { code, out, err } = await run('export');
  const lines = out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(lines.flatMap(({ id, key }) => id ?? key ?? [])).toEqual(['order/a', 'order/c', 'a', 'c']);
  expect(lines.at(-1).type).toBe('export-end');
  expect(err).toMatch(/MISSING: the agent 'order\/b'\. .*deeper.*\nMISSING: the key 'b' of the map 'notes'/);
  expect(code).toBe(exitCodes.failure);
});

it.each([new SyntaxError('It cannot be decoded.'), new QuorateError('NO_QUORUM', 'No validator has it.')])(
  'goes on after an item that fails with: $message',
  async (error) => {
    const { mesh } = await shop();
    spoil(error);
    const lines = await Array.fromAsync(exportData(mesh));
    expect(idsIn(lines)).toEqual(['order/a', 'order/c']);
    expect(missingIn(lines)).toEqual(
      ["the agent 'order/b'", "the key 'b' of the map 'notes'"].map((item) => `${item}. ${error.message.slice(0, -1)}`),
    );
  },
);

it('names an agent whose state the terms cannot be compared with', async () => {
  const { mesh } = await shop();
  spoil(new SyntaxError('It cannot be decoded.'));
  const lines = await Array.fromAsync(exportData(mesh, { where: 'kind=order state.note~note' }));
  expect(idsIn(lines)).toEqual(['order/a', 'order/c']);
  expect(missingIn(lines)).toEqual(["the agent 'order/b'. It cannot be decoded"]);
});

it('ends if the home is at fault, and not the item', async () => {
  const { mesh } = await shop();
  const away = new QuorateError('NO_QUORUM', 'The validators are away.');
  vi.spyOn(CommandClient.prototype, 'load').mockImplementation(() => {
    vi.spyOn(CommandClient.prototype, 'query').mockRejectedValue(away);
    return Promise.reject(away);
  });
  await expect(Array.fromAsync(exportData(mesh))).rejects.toBe(away);
});

it('shows its progress on standard error while it waits', async () => {
  await shop();
  const shown = Promise.withResolvers<void>();
  const { lines } = AgentReader.prototype;
  vi.spyOn(AgentReader.prototype, 'lines').mockImplementation(async function* (this: AgentReader, agents) {
    yield* lines.call(this, agents);
    await shown.promise;
  });
  const onPrint = (_: string, err: string) => err.includes('Exported 3 agents so far.') && shown.resolve();
  const { code, out } = await runUntil(new AbortController().signal, onPrint, 'export');
  expect([code, out.includes('so far')]).toEqual([exitCodes.ok, false]);
});
