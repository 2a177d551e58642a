/** Callers send numbered calls without awaiting them, while faults hit the agent's host. Node 0 validates and calls. */
import * as v from 'valibot';
import { describe, expect, it, onTestFinished } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { type CallOptions, defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';
import { half, seeds } from '../seeds.ts';

interface Edit {
  readonly by: string;
  readonly number: number;
  readonly text?: string | undefined;
}

type Edits = Record<string, number[]>;

const quiet = (): void => undefined;
const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };

const note = (edits: Edits, { by, number }: Edit): void => {
  edits[by] = [...(edits[by] ?? []), number];
};

const draftWith = (options: object, check: (edit: Edit) => Promise<unknown>) =>
  defineAgent({
    name: 'draft',
    state: { edits: {} as Edits },
    methods: {
      checked: { input: v.customAsync<Edit>((edit) => check(edit as Edit).then(() => true)) },
    },
    actions: {
      edit: ({ state }, edit: Edit) => note(state.edits, edit),
      checked: ({ state }, edit: Edit) => note(state.edits, edit),
    },
    queries: { edits: ({ state }) => state.edits },
    ...options,
  });

type Draft = ReturnType<typeof draftWith>;

interface Placement {
  readonly hosts: readonly SimulatedNodeOptions[];
  readonly options?: object;
  /** The caller has no definition, and so does not know which methods are actions. */
  readonly isByName?: boolean;
}

const grant = { agents: [{ prefix: 'draft/', methods: ['edit', 'checked', 'edits'] }] };
const placements: Record<string, Placement> = {
  cluster: { hosts: [{}, {}] },
  'by name': { hosts: [{}, {}], isByName: true },
  home: { hosts: [{ home: 'east' }, { home: 'east' }, { home: 'east' }], options: { home: 'byKey', eager: true } },
  link: { hosts: [{ zone: 'east', link: { grant } }], options: { home: 'byKey' } },
};

async function scene({ hosts, options = {}, isByName }: Placement, seed = 1) {
  const nodes = [{}, ...hosts].map((node) => ({ ...node, logger }));
  const sim: SimulatedMesh = await simulateMesh({ nodes, validators: 1, seed });
  onTestFinished(() => sim.stop());
  const [caller] = sim.nodes as [Mesh];
  const draft = draftWith(options, ({ text }) => (text === 'hangs' ? new Promise(quiet) : sim.advance(5)));
  const deploy = (mesh: Mesh): void => void mesh.agents.host(draft);
  sim.nodes.slice(1).forEach(deploy);
  await sim.advance(8_000);
  const agentOf = (key: string) => caller.agents.get((isByName ? 'draft' : draft) as Draft, `east/${key}`);
  const hostOf = async (id: string): Promise<Mesh> => {
    const node = hosts.length > 1 ? (await caller.agents.inspect(id))?.node : sim.nodes[1]?.id;
    return sim.nodes.find((mesh) => mesh.id === node) ?? expect.unreachable(`'${id}' is not awake.`);
  };
  return { sim, caller, deploy, agentOf, hostOf };
}

type Scene = Awaited<ReturnType<typeof scene>>;

const cutFor =
  (ms: number) =>
  async ({ sim }: Scene, host: Mesh): Promise<void> => {
    sim.partition([host]);
    await sim.advance(ms);
    sim.heal();
  };

const faults: Record<string, (scene: Scene, host: Mesh, id: string) => Promise<unknown>> = {
  nothing: async () => undefined,
  async crash({ sim, deploy }, host) {
    sim.crash(host);
    await sim.advance(300);
    deploy(await sim.restart(host));
  },
  'clean stop': async ({ sim, deploy }, host) => deploy(await sim.restart(host)),
  sleep: (_, host, id) => host.agents.stop(id),
  'short cut': cutFor(1_500),
  'long cut': cutFor(25_000),
  async pause({ sim }, host) {
    sim.pause(host);
    await sim.advance(25_000);
    sim.resume(host);
  },
};

const callers = ['nobody', 'ada', 'bo'];
const callsEach = 24;

describe.each(half(Object.entries(placements)))('%s', (_, placement) => {
  it.each(seeds(10))('runs the calls of each caller once and in order, through all faults (seed %i)', async (seed) => {
    const stage = await scene(placement, seed);
    const rng = seededRng(seed);
    const pick = <T>(...choices: T[]): T => choices[rng.below(choices.length)] as T;
    for (const [name, fault] of Object.entries(faults)) {
      const agent = stage.agentOf(name.replace(' ', '-'));
      const send = (by: string, number: number): Promise<unknown> => {
        const edit = { by, number, text: 'x'.repeat(pick(0, 0, 0, 0, 0, 40_000)) };
        const options = {
          subject: by === 'nobody' ? undefined : by,
          ...pick({}, { idempotencyKey: `${by}${number}` }),
        };
        const action = pick(agent.edit, agent.edit, agent.checked);
        return pick<(edit: Edit, options: CallOptions) => Promise<unknown>>(action, action.start)(edit, options);
      };
      await agent.edit({ by: 'first', number: 0 });
      const host = await stage.hostOf(agent.id);
      const faultAt = pick(4, 8, 12);
      const open: Promise<unknown>[] = [];
      for (let number = 0; number < callsEach; number++) {
        open.push(...callers.map((by) => send(by, number).catch((error: unknown) => expect.soft(error).toBeNull())));
        if (number === faultAt) open.push(fault(stage, host, agent.id));
        // The calls come close together at the fault, and then spread over the recovery.
        await stage.sim.advance(number < faultAt + 3 ? pick(0, 1, 3) : pick(1, 20, 60, 400, 3_000));
      }
      await Promise.all(open);
      // A call waits for all that were stored for its subject.
      for (const by of callers)
        await agent.edit({ by, number: callsEach }, { subject: by === 'nobody' ? undefined : by });
      const all = Array.from({ length: callsEach + 1 }, (_, number) => number);
      expect(await agent.edits(), name).toEqual({ first: [0], nobody: all, ada: all, bo: all });
      await stage.sim.advance(10_000);
    }
  });
});

it('lets later calls go on when one is refused, cancelled or out of time', async () => {
  const { sim, agentOf, hostOf } = await scene(placements['cluster'] as Placement);
  const agent = agentOf('a');
  const edit = (number: number, text?: string): Edit => ({ by: 'ada', number, text });
  await agent.edit(edit(0));
  sim.crash(await hostOf(agent.id));
  const cancelling = new AbortController();
  const outcomes = Promise.allSettled([
    agent.edit(edit(1), { timeoutMs: 1 }),
    agent.edit(edit(2), { signal: cancelling.signal }),
    agent.edit(edit(3, quiet as never)),
    agent.edit(edit(4)),
    agent.checked(edit(5, 'hangs'), { timeoutMs: 20_000 }),
    agent.edit(edit(6)),
  ]);
  cancelling.abort();
  const done = (await outcomes).flatMap(({ status }, index) => (status === 'fulfilled' ? [index + 1] : []));
  expect([done, await agent.edits()]).toEqual([[4, 6], { ada: [0, 4, 6] }]);
});

it.each(['cluster', 'link'])('lets no large call pass a backlog of small ones, nor the reverse: %s', async (name) => {
  const { sim, agentOf } = await scene(placements[name] as Placement);
  const agent = agentOf('a');
  const sizes = [20_000, ...Array.from({ length: 60 }, () => 10_000), 20_000, 0];
  const edit = (size: number, number: number) => agent.edit({ by: 'ada', number, text: 'x'.repeat(size) });
  await edit(20_000, 0);
  sim.throttle(sim.nodes[1] as Mesh, { bytesPerSecond: 1_000_000 });
  await Promise.all(sizes.slice(1).map((size, index) => edit(size, index + 1)));
  expect(await agent.edits()).toEqual({ ada: sizes.map((_, number) => number) });
});
