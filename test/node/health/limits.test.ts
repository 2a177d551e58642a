/** Fills each cap of which health warns, sees the finding, follows its advice, and sees it go. */
import { expect, it, onTestFinished } from 'vitest';
import { homesCap, schemesCap } from '../../../src/agents/shared/policy/home-commands.ts';
import { hostListsCap, ownHostListsCap } from '../../../src/agents/shared/policy/host-commands.ts';
import { statesCap } from '../../../src/agents/supervised/saves/peers.ts';
import { stateCap } from '../../../src/base/encoding/value-reference.ts';
import { type Cap, ofCaps } from '../../../src/base/reporting/caps.ts';
import { ask } from '../../../src/control/operations.ts';
import { documentCap } from '../../../src/crdt/documents/limits.ts';
import { allFeedsCap, feedMemoryCap } from '../../../src/crdt/feeds/limits.ts';
import { mirroredItemsCap } from '../../../src/features/links/mirrors/protocol.ts';
import { editionsCap } from '../../../src/features/links/mirrors/site/variable-copy.ts';
import { missedKeysCap } from '../../../src/features/links/validator/rows.ts';
import { defineAgent, defineStateMachine, type Mesh } from '../../../src/index.ts';
import { auctionBytesCap, nodeCap, openCap } from '../../../src/protocols/coordination/primitives/auctions/limits.ts';
import { nameBytesCap, ownNamesCap } from '../../../src/protocols/coordination/primitives/names/limits.ts';
import { machineBytesCap } from '../../../src/protocols/coordination/primitives/state-machines/define.ts';
import { StateMachinesReducer } from '../../../src/protocols/coordination/primitives/state-machines/reducer.ts';
import { strongIdsCap } from '../../../src/protocols/store/machine/limits.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { readersCap } from '../../../src/work/streams/commands.ts';
import { callsCap } from '../../../src/work/workflows/journal/commands.ts';

interface Case {
  /** The caps that take too long to fill, each with the size that it has for health here. */
  readonly lowered?: readonly (readonly [Cap, number])[];
  /** What the finding says besides their names. */
  readonly says?: string;
  /** The first node is the one that warns, unless `warns` names another. */
  readonly nodes?: readonly object[];
  readonly warns?: number;
  /** Returns a function that follows the advice. */
  fill(mesh: Mesh, sim: SimulatedMesh): (() => unknown) | Promise<() => unknown>;
}

const times = <T>(count: number, make: (name: string, at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(`n${at}`, at));
const text = (length: number): string => 'x'.repeat(length);
const second = (sim: SimulatedMesh): Mesh => sim.nodes[1] as Mesh;

async function register(mesh: Mesh, count: number, fields = {}, options = {}) {
  const all = await Promise.all(times(count, (id) => mesh.registry.register(id, () => 1, fields, options)));
  return () => Promise.all(all.map((one) => one.unregister()));
}

const settings = (plural: string, make: (mesh: Mesh, id: string) => Disposable): Case => ({
  says: `(${plural}): 800 of 1,000`,
  fill(mesh) {
    const all = times(800, (id) => make(mesh, id));
    return () => all.map((one) => one[Symbol.dispose]());
  },
});

const notes = (name: string) =>
  defineStateMachine({
    name,
    version: 1,
    initial: () => '',
    apply: (_, state: string) => ({ state, result: 1 }),
  });
const site = (grant: object) => ({ zone: 'shop', link: { grant } });
const reading = (name: string) => [{ name, can: ['read'] }];

const diaryOf = (options: { consistency?: 'eventual' }, mostBytes: number): Case => ({
  lowered: [[stateCap, mostBytes]],
  async fill(mesh) {
    mesh.agents.define('diary', (agent) => (length: number) => agent.save(text(length)), options);
    await mesh.agents.start('diary', { id: 'ada' });
    await mesh.call('ada', 0.8 * mostBytes);
    return () => mesh.call('ada', 0);
  },
});

const cases: Record<string, Case> = {
  'versions of a workflow': {
    says: '(pay): 80 of 100',
    fill: (mesh) =>
      times(80, (_, at) => mesh.workflows.define('pay', () => 1, { version: at + 1 }))[0]?.dispose as () => unknown,
  },
  'steps of a run': {
    lowered: [[callsCap, 5]],
    async fill(mesh) {
      const loop = mesh.workflows.define('loop', async (flow, steps: number) => {
        for (let step = 0; step < steps; step++) await flow.step('work', () => step);
        await flow.event('go');
        return flow.continueAsNew(0);
      });
      const run = await loop.start(3);
      return () => run.signal('go');
    },
  },
  'the state of a durable agent': {
    lowered: [[stateCap, 50_000]],
    async fill(mesh) {
      const keep = ({ state }: { state: { text: string } }, length: number): void => {
        state.text = text(length);
      };
      const agent = mesh.agents.host(defineAgent({ name: 'diary', state: { text: '' }, actions: { keep } })).get('ada');
      await agent.keep(40_000);
      return () => agent.keep(0);
    },
  },
  'the state of a supervised agent': diaryOf({}, 100_000),
  'the state of an eventual agent': diaryOf({ consistency: 'eventual' }, 1_000),
  'the large states on a node': {
    lowered: [[statesCap, 100_000]],
    async fill(mesh, sim) {
      mesh.agents.define('diary', (agent) => () => agent.save(times(15_000, String).join()), {
        consistency: 'eventual',
      });
      await mesh.agents.start('diary', { id: 'ada' });
      await mesh.call('ada', 0);
      return () => mesh.agents.delete('ada').then(() => sim.advance(60_000));
    },
  },
  'a document': {
    lowered: [[documentCap, 50_000]],
    async fill(mesh) {
      const doc = await mesh.documents.open('plan');
      const content = doc.getText();
      content.insert(0, text(40_000));
      return () => content.delete(0, 40_000);
    },
  },
  'named readers': {
    lowered: [[readersCap, 5]],
    async fill(mesh) {
      const news = mesh.streams.get('news');
      await news.append(1);
      for (const as of times(5, String)) await Array.fromAsync(news.read({ as, live: false }));
      return () => Promise.all(times(2, (name) => news.deleteReader(name))).then(() => news.info());
    },
  },
  'kinds with hosts': {
    lowered: [
      [hostListsCap, 1],
      [ownHostListsCap, 1],
    ],
    fill(mesh) {
      const kind = defineAgent({ name: 'vault', actions: { open: () => 1 } });
      const hosted = mesh.agents.host(kind, { hosts: [mesh.id] });
      return () => hosted[Symbol.asyncDispose]().then(() => void mesh.agents.host(kind, { hosts: 'any' }));
    },
  },
  'homes, and kinds with one': {
    lowered: [
      [homesCap, 1],
      [schemesCap, 1],
    ],
    nodes: [{}, { home: 'eu' }],
    async fill(mesh, sim) {
      const tills = second(sim).agents.host(defineAgent({ name: 'till', home: 'byKey', actions: { open: () => 1 } }));
      await tills.get('eu/1').open();
      return async () => {
        await mesh.agents.delete('till/eu/1');
        await tills[Symbol.asyncDispose]();
        await sim.advance(5_000);
        await mesh.homes.unset('till', { retire: true });
        await second(sim).stop();
        await sim.advance(5_000);
        await mesh.homes.forget('eu');
      };
    },
  },
  'strong ids': {
    lowered: [
      [strongIdsCap, 5],
      [ownNamesCap, 5],
      [nameBytesCap, 120],
    ],
    fill: (mesh) => register(mesh, 4, {}, { consistency: 'strong' }),
  },
  auctions: {
    lowered: [
      [openCap, 5],
      [nodeCap, 5],
      [auctionBytesCap, 5_000],
    ],
    async fill(mesh, sim) {
      const terms = { mechanism: 'english', resource: text(1_000), bidMs: 10_000 } as const;
      await Promise.all(times(4, () => mesh.coordination.auction(terms)));
      return () => sim.advance(5_000);
    },
  },
  'the state of many state machines': {
    lowered: [[machineBytesCap, 20_000]],
    nodes: [{ coordination: { machines: times(100, notes) } }],
    async fill(mesh) {
      const machine = mesh.coordination.stateMachine(notes('n99'));
      await machine.ready();
      await machine.submit(text(16_000));
      return () => machine.submit('');
    },
  },
  variables: settings('variables', (mesh, id) => mesh.variables.float(id, { min: 0, max: 1, default: 0 })),
  breakers: settings('breakers', (mesh, agent) => mesh.infrastructure.circuitBreaker({ agent })),
  limiters: settings('rate limiters', (mesh, id) => mesh.infrastructure.rateLimiter({ id, requestsPerSecond: 1 })),
  monitors: settings('monitors', (mesh, id) =>
    mesh.infrastructure.monitor({ id, metric: 'callLatency', thresholds: { warning: 1 } }),
  ),
  'what clients define': {
    says: '(breakers): 400 of 500',
    async fill(mesh) {
      const { signal } = new AbortController();
      const requests = times(400, (agent) => ask(mesh, 'breakers define', { agent }, { signal } as never));
      for (const request of requests) await request.next();
      return () => requests[0]?.return();
    },
  },
  'agents of a node, apart from those that can sleep': {
    says: 'cannot sleep: 8 of 10',
    nodes: [{ registry: { maxAgentsPerNode: 10 } }],
    async fill(mesh) {
      const unregister = await register(mesh, 8);
      const agents = mesh.agents.host(defineAgent({ name: 'sleeper', actions: { wake: () => 1 } }));
      return () => unregister().then(() => Promise.all(times(8, (key) => agents.get(key).wake())));
    },
  },
  nodes: {
    says: 'at a time: 2 of 2',
    nodes: [{ registry: { maxNodes: 2 } }, {}],
    fill: (_, sim) => () => second(sim).stop(),
  },
  "a node's feed": {
    says: 'feed (registered agents)',
    fill: (mesh) => register(mesh, 220, { custom: { text: text(15_500) } }),
  },
  "other nodes' feeds": {
    lowered: [
      [allFeedsCap, 60_000],
      [feedMemoryCap, 60_000],
    ],
    nodes: [{}, {}],
    fill: (_, sim) => register(second(sim), 120, { custom: { text: text(450) } }),
  },
  "a site's mirror": {
    lowered: [
      [mirroredItemsCap, 2],
      [editionsCap, 50],
    ],
    says: 'the size of the mirror',
    nodes: [
      {},
      { ...site({ maps: reading('prices'), variables: reading('heat') }), coordination: { quotaBytes: 2 ** 20 } },
    ],
    warns: 1,
    async fill(mesh) {
      mesh.variables.float('heat', { min: 0, max: 1, default: 0 });
      await Promise.all(times(15, (key) => mesh.coordination.map('prices').set(key, text(30_000))));
      return () => mesh.links.setGrant('shop', {});
    },
  },
  'keys that a site has missed': {
    lowered: [[missedKeysCap, 2]],
    nodes: [{}, site({})],
    async fill(mesh, sim) {
      await second(sim).stop();
      await sim.advance(5_000);
      for (const _ of [1, 2]) await mesh.links.rotateKey();
      return () => sim.restart(second(sim));
    },
  },
};

it.each(Object.entries(cases))(
  'warns in time of %s',
  async (_, { lowered = [], says = [], nodes = [{}], warns = 0, fill }) => {
    for (const [cap, most] of lowered) {
      const original = { ...cap };
      Object.assign(cap, { most });
      onTestFinished(() => void Object.assign(cap, original));
    }
    await using sim = await simulateMesh({
      nodes: nodes.map((one) => ({ logLevel: 'silent', ...one })),
      validators: 1,
    });
    const finding = () => sim.nodes[warns]?.health().findings.find(({ check }) => check === 'limits');

    const followAdvice = await fill(sim.nodes[0] as Mesh, sim);
    await sim.advance(6_000);
    for (const part of [says, ...lowered.map(([{ what }]) => what)].flat()) expect(finding()?.found).toContain(part);
    expect(finding()).toMatchObject({ level: 'warn' });

    await followAdvice();
    await sim.advance(12_000);
    expect(finding()?.found).toBeUndefined();
  },
);

it('warns of a long list of state machines before it refuses one', () => {
  const all = times(810, (name) => notes(name.padEnd(64, '-')));
  const findings = (count: number) => ofCaps(new StateMachinesReducer(all.slice(0, count)).fills());
  expect([findings(640).length, findings(650).length]).toEqual([0, 1]);
  expect(() => findings(810)).toThrow('no more than fit');
});

it('names the fullest thing of each cap from 80 % on', () => {
  const [ids, size] = [
    { what: 'ids', most: 100, advice: 'Free some.' },
    { what: 'size', most: 10_240, unit: 'bytes', advice: 'Shrink it.' },
  ] as const;
  expect(ofCaps([{ ...ids, used: 79 }])).toEqual([]);
  expect(ofCaps([{ ...size, used: 8_192 }, ...times(4, (of, at) => ({ ...ids, of, used: 90 + at }))])).toMatchObject([
    {
      found: 'little room is left for ids (n3): 93 of 100; size: 8 KiB of 10 KiB; and 3 more',
      advice: 'Free some. Shrink it.',
    },
  ]);
});
