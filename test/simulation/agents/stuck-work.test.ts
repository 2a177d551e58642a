/** Work that cannot go on is in its status, in health and in the log, and leaves them when its code arrives. */
import { expect, it, vi } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

interface Code {
  readonly isBroken?: boolean;
  readonly stateVersion?: number;
  readonly migrate?: (state: { credits: number }) => { credits: number };
}

/** Node 0 is the validator, and hosts nothing. */
async function bank(hostCount = 1) {
  const logger = { debug() {}, info() {}, warn: vi.fn(), error() {} };
  const nodes = [{ logger }, ...Array.from({ length: hostCount }, () => ({ logger: { ...logger, warn() {} } }))];
  const sim = await simulateMesh({ nodes, validators: 1 });
  const [caller, ...hosts] = sim.nodes as [Mesh, Mesh, ...Mesh[]];
  const account = ({ isBroken = false, ...versions }: Code = {}) =>
    defineAgent({
      name: 'account',
      state: { credits: 0 },
      local() {
        if (isBroken) throw new Error('BANK_URL is not set');
      },
      actions: {
        topUp: ({ state }) => ++state.credits,
        refund: async ({ flow }) => void (await flow.approve('manager', 'Refund?')),
      },
      ...versions,
    });
  const deploy = (code?: Code, host = hosts[0]) => host.agents.host(account(code), { idleMs: 2_000, replace: true });
  caller.health();
  return {
    ...{ sim, caller, hosts, deploy },
    get: (key = 'ada') => caller.agents.get(account(), key),
    findings: (node = caller) =>
      node.health().findings.map(({ check, found, advice }) => `${check}: ${found}. ${advice}`),
    logged: (pattern: RegExp) => logger.warn.mock.calls.filter(([line]) => pattern.test(line)),
    [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose](),
  };
}

const migrate = (state: { credits: number }) => state;
const badMigration = (): never => {
  throw new Error('no such field');
};

it.each<[string, Code, RegExp]>([
  ['a `local` that throws', { stateVersion: 2, migrate, isBroken: true }, /BANK_URL/],
  ['a migration that throws', { stateVersion: 3, migrate: badMigration }, /no such field/],
  ['a rollback', {}, /state has version 2/],
])('after %s, a due call says why it waits, and goes on with the next deploy', async (_, bad, why) => {
  await using scene = await bank();
  const { sim, caller, hosts, deploy, get, findings, logged } = scene;
  deploy({ stateVersion: 2, migrate });
  await sim.advance(2_000);
  await get().topUp();
  const [run, next] = [await get().refund.start(), await get().topUp.start()];
  await sim.advance(5_000);
  expect(await next.status()).toMatchObject({
    reason: `It is queued behind run '${run.id}' of the same agent.`,
    delay: { kind: 'queued', run: run.id, needsRepair: false, message: expect.stringMatching(/approval 'manager'/) },
  });
  deploy(bad);
  await run.approve('manager', true);
  await sim.advance(30_000);
  const delays = [(await next.status()).delay, (await run.status()).delay];
  expect(delays).toMatchObject(['queued', 'agent'].map((kind) => ({ kind, needsRepair: true })));
  for (const delay of delays) expect(delay?.message).toMatch(why);
  expect((await caller.workflows.list({ open: true })).map(({ delay }) => delay)).toEqual(delays);
  for (const node of [caller, hosts[0]]) {
    expect(findings(node)).toEqual([expect.stringMatching(/^wakes: agent 'account\/ada' cannot wake/)]);
    expect([findings(node)[0], node.health().ready]).toEqual([expect.stringMatching(why), true]);
  }
  await sim.advance(30_000);
  expect(logged(/^Agent 'account\/ada' cannot wake/)).toHaveLength(1);
  deploy({ stateVersion: 2, migrate });
  expect(await next.result()).toBe(2);
  await sim.advance(20_000);
  expect(findings()).toEqual([]);
});

it('a called agent whose state is too new stays in health until it is deleted', async () => {
  await using scene = await bank();
  const { sim, hosts, deploy, get, findings } = scene;
  deploy({ stateVersion: 2, migrate });
  await sim.advance(2_000);
  await get().topUp();
  await sim.advance(5_000);
  deploy();
  await sim.advance(1_000);
  await expect(get().topUp(undefined, { timeoutMs: 1_000 })).rejects.toThrow('version 2');
  await sim.advance(660_000);
  expect(findings(hosts[0])).toEqual([expect.stringMatching(/account\/ada.*version 2/)]);
  await hosts[0].agents.delete('account/ada');
  await sim.advance(10_000);
  expect(findings()).toEqual([]);
});

it('a rolling deploy that raises the version raises no alarm, even if no host is left for a while', async () => {
  await using scene = await bank(2);
  const { sim, caller, hosts, deploy, get, logged } = scene;
  const kinds = hosts.map((host) => deploy({}, host));
  const alarms: unknown[] = [];
  caller.on('health', ({ finding }) => alarms.push(finding));
  const use = () => Promise.all(['a', 'b', 'c', 'd'].map((key) => get(key).topUp(undefined, { timeoutMs: 60_000 })));
  await sim.advance(2_000);
  for (const [index, host] of hosts.entries()) {
    await kinds[index]?.[Symbol.asyncDispose]();
    await use();
    kinds[index] = deploy({ stateVersion: 2, migrate }, host);
    await Promise.all([use(), sim.advance(15_000)]);
    await Promise.all([use(), sim.advance(15_000)]);
  }
  for (const kind of kinds) await kind[Symbol.asyncDispose]();
  await Promise.all([use(), sim.advance(40_000).then(() => deploy({ stateVersion: 2, migrate }))]);
  await sim.advance(70_000);
  expect([alarms, logged(/cannot/)]).toEqual([[], []]);
});

it('runs that no node serves are reported after a minute, and logged once for each workflow', async () => {
  await using scene = await bank();
  const { sim, caller, hosts, deploy, get, findings, logged } = scene;
  const kind = deploy();
  await sim.advance(2_000);
  const call = await get().refund.start();
  await sim.advance(5_000);
  await kind[Symbol.asyncDispose]();
  await call.approve('manager', true);
  for (const id of ['a', 'b', 'c']) await caller.workflows.start('invoice', undefined, { id });
  await sim.advance(50_000);
  expect(findings()).toEqual([]);
  await sim.advance(60_000);
  expect(findings()).toEqual([expect.stringMatching(/^runs: run 'account.* and 3 more .* hosts the kind 'account'/)]);
  expect(logged(/cannot go on/).map(([line]) => line)).toEqual([
    expect.stringContaining(`${(await call.status()).delay?.message}`),
    expect.stringMatching(/^Run 'a' and 2 more cannot go on. No live node defines workflow 'invoice'/),
  ]);
  deploy();
  hosts[0].workflows.define('invoice', () => 1);
  await sim.advance(20_000);
  expect(findings()).toEqual([]);
});

it('a stuck run is in health until it is cancelled', async () => {
  await using scene = await bank();
  const { sim, caller, hosts, findings } = scene;
  const define = (step: string) =>
    hosts[0].workflows.define('invoice', (flow) => flow.step(step, () => 1).then(() => flow.event('paid')), {
      replace: true,
    });
  const run = await define('send').start();
  await sim.advance(2_000);
  expect((await run.status()).delay).toMatchObject({ kind: 'event', message: "It waits for the event 'paid'." });
  await run.pause();
  expect(await run.status()).toMatchObject({ reason: undefined, delay: { kind: 'paused' } });
  await run.resume();
  define('post');
  await sim.advance(25_000);
  const { reason, delay } = await run.status();
  expect(delay).toMatchObject({ kind: 'stuck', message: reason, needsRepair: true });
  expect([findings(), caller.health().ready]).toEqual([[`runs: run '${run.id}' cannot go on. ${reason}`], true]);
  await run.cancel();
  await sim.advance(20_000);
  expect(findings()).toEqual([]);
});
