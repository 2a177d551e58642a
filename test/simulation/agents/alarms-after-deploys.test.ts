/** Calls that have failed for long go on soon after a deploy, whatever their pauses have grown to. */
import { expect, it } from 'vitest';
import { type AgentContext, type AlarmOptions, defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

/** After this time, the next attempt is more than four minutes away. */
const brokenMs = 270_000;

async function inboxes() {
  const sim = await simulateMesh({ nodes: [{ logger: quiet }] });
  const [node] = sim.nodes;
  const rings: number[] = [];
  let failures = 0;
  const ring = (): void => void rings.push(sim.now);
  const deploy = (fault?: 'local') => {
    const inbox = defineAgent({
      name: 'inbox',
      local() {
        if (fault === 'local') throw new Error('MAIL_HOST is not set');
      },
      actions: { set: ({ alarms }, alarm: AlarmOptions) => alarms.set('poll', alarm), poll: ring },
    });
    return node.agents.host(inbox, { idleMs: 1_000, replace: true });
  };
  const deploySupervised = (fault?: 'handler') =>
    node.agents.define(
      'inbox',
      ({ alarms }: AgentContext) => ({
        set: (alarm: AlarmOptions) => alarms.set('poll', alarm),
        poll() {
          if (fault !== 'handler') return ring();
          throw new Error(`failure ${++failures}`);
        },
      }),
      { replace: true },
    );
  return {
    sim,
    node,
    rings,
    deploy,
    deploySupervised,
    failures: () => failures,
    [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose](),
  };
}

it('a recurring alarm and a schedule go on when `local` is mended', async () => {
  await using scene = await inboxes();
  const { sim, node, rings, deploy } = scene;
  await deploy().get('ada').set({ everyMs: 10_000 });
  deploy('local');
  await node.schedules.set('once', { at: new Date('2001-09-10'), agent: 'inbox/bob', method: 'poll' });
  await sim.advance(brokenMs);
  deploy();
  await sim.advance(5_000);
  expect((await node.schedules.get('once'))?.recent).toMatchObject([{ state: 'done' }]);
  await sim.advance(20_000);
  expect(rings.length).toBeGreaterThanOrEqual(4);
});

it('the alarm of a supervised agent goes on with new code, and not with that of another kind', async () => {
  await using scene = await inboxes();
  const { sim, node, rings, deploySupervised, failures } = scene;
  await (await deploySupervised('handler').start({ id: 'inbox/ada' })).set({ delayMs: 0 });
  await sim.advance(brokenMs);
  const before = failures();
  node.agents.define('other', () => ({}));
  await sim.advance(10_000);
  expect(failures()).toBe(before);
  deploySupervised();
  await sim.advance(10_000);
  expect(rings).toHaveLength(1);
});

it('the alarms of many agents go on in portions, when their kind has a host again', async () => {
  await using scene = await inboxes();
  const { sim, rings, deploy } = scene;
  const kind = deploy();
  // Each attempt without a host ends with its timeout.
  await Promise.all(Array.from({ length: 40 }, (_, key) => kind.get(`${key}`).set({ delayMs: 5_000, timeoutMs: 10 })));
  await kind[Symbol.asyncDispose]();
  await sim.advance(75_000);
  deploy();
  await sim.advance(10_000);
  expect(rings).toHaveLength(40);
  expect(Math.max(...rings) - Math.min(...rings)).toBeGreaterThanOrEqual(100);
});
