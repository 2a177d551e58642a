/** What the overview says about the application, and what that costs. */
import { expect, it, vi } from 'vitest';
import { warn } from '../../../src/base/reporting/finding.ts';
import { nothingHeld } from '../../../src/control/overview/agreed-state.ts';
import { ApplicationReader } from '../../../src/control/overview/application.ts';
import { concernsOf } from '../../../src/control/overview/concerns.ts';
import { measuresOf } from '../../../src/control/overview/measures.ts';
import { nameOfRun } from '../../../src/control/overview/names.ts';
import { readRuns } from '../../../src/control/overview/runs.ts';
import { createMesh } from '../../../src/index.ts';
import { openShop, orderKeys } from '../../process/shop.ts';

const nothing = { ...nothingHeld, members: [], agents: [], agreement: { validators: [], quorum: 0 } };
const { signal } = new AbortController();

it('counts failures again only when a run has failed or was repaired', async () => {
  await using mesh = await createMesh({ logLevel: 'silent' });
  const { provider, pay } = openShop(mesh);
  provider.errorFor = (key) => (key.startsWith('bad') ? 'timed out' : undefined);
  const reader = new ApplicationReader(mesh);
  const read = async () =>
    (await reader.read({ runs: await readRuns(mesh, {}), queues: [] }, signal)).failures?.groups[0];
  using select = vi.spyOn(mesh.workflows, 'select');
  // A count that takes no time needs no pause after it.
  using _ = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  await pay(['bad-1']);
  for (const key of orderKeys(0, 5)) {
    await pay([key]);
    expect(await read()).toMatchObject({ count: 1 });
  }
  expect(select).toHaveBeenCalledTimes(1);
  await pay(['bad-2']);
  const group = await read();
  expect(group).toMatchObject({ count: 2 });
  provider.errorFor = () => undefined;
  await (await mesh.workflows.get(`${group?.run}`).rerun()).result();
  expect(await read()).toMatchObject({ count: 1 });
  expect(select).toHaveBeenCalledTimes(3);
});

it('keeps an outage as a concern after an hour, but not a routine refusal', async () => {
  await using mesh = await createMesh({ logLevel: 'silent' });
  const { provider, pay } = openShop(mesh);
  provider.errorFor = (key) => (key === 'poor' ? 'card declined' : 'HTTP 503');
  await pay(['poor', ...orderKeys(0, 12)]);
  const parts = { ...nothing, ...(await new ApplicationReader(mesh).read({ runs: [], queues: [] }, signal)) };
  expect(concernsOf([], parts, Date.now())).toMatchObject([{ sort: 'broken', count: 13 }]);
  expect(concernsOf([], parts, Date.now() + 7_200_000)).toMatchObject([{ errors: [{ error: 'HTTP 503' }] }]);
});

it('offers once to stop a chain that several nodes report', () => {
  const finding = { ...warn('chains', 'it has 900 runs', ''), about: { sort: 'chain', name: 'bot/a/say:1' } } as const;
  expect(concernsOf([finding, finding], nothing, 0)).toMatchObject([
    {
      what: 'The chain of bot/a · say keeps growing',
      acts: [{ command: 'quorate workflows cancel --dry-run --where origin=bot/a/say:1' }],
    },
  ]);
});

it('sums the last minute, and weighs waiting times by their calls', () => {
  const measures = measuresOf({
    sort: 'kind',
    name: 'payment',
    calls: [50, 0, 0, 0, 0, 9, 1],
    failures: [50, 0, 0, 0, 0, 0, 1],
    waitMs: [0, 0, 0, 0, 0, 10, 910],
    backlog: [7, 0, 0, 0, 0, 5, 3],
  });
  expect(measures.map(({ current }) => current)).toEqual(['10/min', '1/min', '100 ms', '3']);
  expect(measures.map(({ peak }) => peak)).toEqual(['59/min', '50/min', '100 ms', '7']);
});

it('names a call by its agent and action, also when it is run again', () => {
  const id = `payment/ada/charge:~${'a'.repeat(32)}`;
  expect(nameOfRun({ id })).toBe('payment/ada · charge');
  expect(nameOfRun({ id: 'again', workflow: 'payment.charge', rerunOf: id })).toBe('payment/ada · charge');
  expect(nameOfRun({ id: 'release-2', workflow: 'release' })).toBe('release-2');
});
