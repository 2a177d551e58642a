/** The commands that list never pass a part for the whole. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { runCli } from '../../../src/cli/program.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { beside, directory, node } from '../../mesh/mesh-nodes.ts';
import { pollUntil } from '../../mesh/poll.ts';

/** Returns the exit code, a space, and the output. */
async function quorate(...args: string[]): Promise<string> {
  let told = '';
  const write = (text: string): void => {
    told += text;
  };
  const terminal = { out: write, err: write, isTty: false, columns: 200 };
  return `${await runCli(args, terminal, new AbortController().signal)} ${told}`;
}

const code = `
import { defineAgent } from '${new URL('../../../src/index.ts', import.meta.url)}';
export const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { sold: 0 },
  actions: {
    async sell({ state, flow, streams, alarms }) {
      await flow.step('show', () => streams.get('display').append('tea'));
      await alarms.set('sell', { delayMs: 86_400_000 });
      state.sold += 1;
    },
  },
});`;

it('names the absent home, and goes on only without those that are given', async () => {
  const runtime = runtimeFolder('quorate-absent-');
  onTestFinished(() => runtime.remove());
  const module = join(await directory(), 'till.mjs');
  await writeFile(module, code);
  const { till } = await import(module);
  const office = await node({ coordination: { validators: ['self'], durable: false } });
  const shops = await Promise.all(
    ['east', 'west'].map(async (zone) => beside([office], { mode: 'hybrid', zone, dataDir: await directory() })),
  );
  for (const shop of shops)
    await shop.agents.host<{ sell(): void }, unknown>(till).get(`${shop.status().zone}/1`).sell();
  await pollUntil(() => office.homes.list().length === 3);
  const server = await serveControl(office);
  onTestFinished(() => server.stop());
  expect(await quorate('check', module)).toMatch(/^0 Checked 0 open runs and 2 stored states/);

  await shops[1]?.stop();
  await pollUntil(() => office.homes.list().some(({ state }) => state === 'absent'));
  const alarms = ['schedules', '--prefix', 'quorate/alarms/'];
  for (const command of [['workflows'], ['streams'], ['agents', '--all', 'till'], ['agents', 'saved'], alarms]) {
    expect(await quorate(...command)).toMatch(/^[1-9] .*the home 'west' did not answer.*--without west/s);
    expect(await quorate(...command, '--without', 'west')).toMatch(/^0 .*east\/1/s);
  }
  expect(await quorate('check', module)).toMatch(/^[1-9] .*--without west/s);
  expect(await quorate('check', module, '--without', 'west')).toMatch(
    /^0 ! Not checked: .*'west'\.\nChecked 0 open runs and 1 stored state: .*incomplete/,
  );
  expect(await quorate('agents', 'search', 'kind=till')).toMatch(/^1 .*till\/east\/1.*the home 'west' did not answer/s);
  expect(await quorate('agents', 'search', '--home', 'east')).toMatch(/^0 .*till\/east\/1/s);
});
