/** The commands that show and change homes, asked at the office. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { serveControl } from '../../src/admin.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { defineAgent } from '../../src/index.ts';
import { beside, directory, node } from '../mesh/mesh-nodes.ts';
import { run } from './ran.ts';
import { runtimeFolder } from './runtime-folder.ts';

it('show a home, change its validators, and say what to do when it is gone', async () => {
  const [runtime, folder] = [runtimeFolder('quorate-homes-'), await directory()];
  onTestFinished(() => runtime.remove());
  const ledger = defineAgent({ name: 'ledger', actions: { count: () => 1 } });
  const till = defineAgent({
    name: 'till',
    home: 'byKey',
    actions: { sell: ({ send }) => send(ledger, 'all').count() },
  });
  const at = (name: string) => ({ name, dataDir: join(folder, name) });
  const office = await node({ ...at('office'), coordination: { validators: ['self'] } });
  office.agents.host(ledger);
  const paris = await beside([office], { ...at('paris'), home: 'eu' });
  await paris.agents.host(till).get('eu/1').sell();
  const rome = await beside([office], { ...at('rome'), home: 'eu' });
  await using _ofOffice = await serveControl(office);
  await using _ofParis = await serveControl(paris);
  const quorate = (line: string, name = 'office') => run(...line.split(' '), '--node', name);
  const out = async (line: string, name?: string) => (await quorate(line, name)).out;

  expect(await out('homes')).toMatch(/^eu +up +paris +1 .* of .*till \(1\)$/m);
  await expect.poll(() => out('channels --home eu')).toMatch(/^eu → \(root\) +0 /m);
  expect(await out('channels acknowledge eu')).toBe('The channel to eu has no losses.\n');
  expect(await out('channels discard till/ue/1')).toBe('Discarded 0 messages.\n');
  expect(await out('homes close eu')).toBe('New keys no longer go to eu.\n');
  expect(await out('homes')).toMatch(/^eu +up, closed /m);
  expect((await quorate('homes close ue')).err).toContain("no shard 'ue'");
  await out('homes open eu');
  expect(await out('homes')).not.toContain('closed');
  expect((await run('homes', 'close', '', '--node', 'office')).out).toContain('root');
  expect(await out('storage --home eu')).toMatch(/agents +till/);
  expect((await quorate('storage --home ue')).err).toContain("knows no home 'ue'");
  expect((await quorate('validators add rome --home eu')).err).toContain('Run this on each of: paris');
  expect(await out('validators add rome --home eu', 'paris')).toContain('decided');
  await expect.poll(() => out('validators --home eu')).toContain('2 of 2 validators answer');
  expect(await out('status', 'paris')).toContain('For the home eu');
  // Other nodes see the home's periodic report, which may date from before rome answered.
  await expect.poll(() => out('doctor')).toContain('1 other home, without a problem');
  expect(await out(`backup ${join(folder, 'backup')}`)).toContain('It has the state of the root, and lacks that of eu');

  await Promise.all([paris.stop(), rome.stop()]);
  await expect.poll(() => out('homes')).toMatch(/^eu +absent/m);
  const doctor = await quorate('doctor');
  expect([doctor.code, doctor.out]).toEqual([exitCodes.failure, expect.stringContaining('quorate homes forget eu')]);
  expect(await out('homes forget eu')).toContain('forgotten');
  expect(await out('homes')).not.toContain('eu');
  expect(await out('homes unset till')).toContain('no longer has a home');
});
