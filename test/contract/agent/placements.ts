/** The meshes on which the contract runs. */
import { setTimeout as pause } from 'node:timers/promises';
import { linksOf } from '../../../src/features/links/node/node-links.ts';
import { createMesh, isQuorateError, type Logger, type Mesh } from '../../../src/index.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';
import type { KindOptions, Setting } from './differences.ts';
import { defineVariable, defineWorkflow, type Member, member, visitorOf } from './member.ts';
import { eventually, type Stage } from './scene.ts';

/** A running mesh in which the kind has its hosts. */
export interface Venue extends Omit<Stage, 'interlude'>, AsyncDisposable {
  readonly setting: Setting;
  /** What can happen here, by name, besides nothing and a sleep. */
  readonly faults: Readonly<Record<string, () => Promise<void>>>;
  /** Resolves when the nodes know that a fault is over. Until then, a read may fail at once. */
  readonly recovered?: () => Promise<void>;
}

export type Placement = (logger: Logger, seed: number) => Promise<Venue>;

export const idleMs = 200;

function host(mesh: Mesh, kind: Member): readonly AsyncDisposable[] {
  defineVariable(mesh);
  return [mesh.agents.host(kind), mesh.agents.host(visitorOf(kind)), defineWorkflow(mesh, 'chore')];
}

/** The agents of one scene live in both zones. */
const keysOf =
  ({ home }: KindOptions): Stage['keyOf'] =>
  (name) =>
    home === 'byKey' ? `${name.endsWith('bo') ? 'west' : 'east'}/${name}` : name;

const oneProcess =
  (options: KindOptions): Placement =>
  async (logger) => {
    const mesh = await createMesh({ logger });
    const kind = member('member', { ...options, idleMs, stopTimeoutMs: 1_000 });
    let hosted = host(mesh, kind);
    defineWorkflow(mesh, 'errand');
    return {
      kind,
      setting: { ...options, isAlone: true },
      keyOf: keysOf(options),
      ask: (operation) => operation(mesh),
      pause,
      patienceMs: 60_000,
      faults: {
        async restart() {
          await Promise.all(hosted.map((code) => code[Symbol.asyncDispose]()));
          hosted = host(mesh, kind);
        },
      },
      [Symbol.asyncDispose]: () => mesh.stop(),
    };
  };

/** The first node calls, and is the root's validator. The second defines `errand`, and the others host the kind. */
const simulated =
  (hosts: readonly SimulatedNodeOptions[], optionsFor: (trusted: string[]) => KindOptions): Placement =>
  async (logger, seed) => {
    const nodes = [{}, {}, ...hosts].map((node) => ({ ...node, logger }));
    const sim = await simulateMesh({ nodes, validators: 1, seed });
    const options = optionsFor(sim.nodes.toSpliced(1, 1).map(({ id }) => id));
    const kind = member('member', { ...options, idleMs });
    const deploy = (mesh: Mesh): void => {
      const index = sim.nodes.indexOf(mesh);
      if (index === 1) defineWorkflow(mesh, 'errand');
      if (index > 1) host(mesh, kind);
    };
    const restart = async (meshes: readonly Mesh[]): Promise<void> => {
      for (const mesh of meshes) deploy(await sim.restart(mesh));
    };
    const waiting = { pause: (ms: number) => sim.advance(ms), patienceMs: 60_000 };
    const absentHomes = async (): Promise<string[]> =>
      sim.nodes.flatMap(({ homes }) => homes.list().flatMap(({ name, state }) => (state === 'up' ? [] : [name])));
    const site = nodes.findIndex(({ link }) => link !== undefined);
    /** The operator of a site does what its hub cannot. */
    const askAt =
      (index: number): Stage['ask'] =>
      async (operation) => {
        try {
          return await operation(sim.nodes[index] as Mesh);
        } catch (error) {
          if (!isQuorateError(error) || error.data['reason'] !== 'across-link') throw error;
          return operation(sim.nodes[site] as Mesh);
        }
      };
    sim.nodes.forEach(deploy);
    await sim.advance(8_000);
    return {
      kind,
      setting: { ...options, isLinked: site >= 0 },
      keyOf: keysOf(options),
      ask: askAt(0),
      askStranger: askAt(1),
      askKeeper: (id, operation) => askAt(site >= 0 && id.split('/')[1] === 'east' ? site : 0)(operation),
      ...waiting,
      recovered: () => eventually(waiting, absentHomes, []),
      faults: {
        restart: () => restart(sim.nodes.slice(1)),
        async crash() {
          for (const mesh of sim.nodes.slice(1)) sim.crash(mesh);
          await restart(sim.nodes.slice(1));
        },
        async cut() {
          sim.partition(sim.nodes.slice(2));
          await sim.advance(40_000);
          sim.heal();
        },
        /** The hosts lose power first, and come back last. */
        async blackout() {
          for (const mesh of sim.nodes.slice(2)) sim.crash(mesh);
          await sim.advance(2_000);
          for (const mesh of sim.nodes.slice(0, 2)) sim.crash(mesh);
          await sim.advance(30_000);
          await restart(sim.nodes.slice(0, 2));
          await sim.advance(20_000);
          await restart(sim.nodes.slice(2));
        },
      },
      [Symbol.asyncDispose]: () => sim.stop(),
    };
  };

const grant = {
  agents: [
    { prefix: 'member/', methods: ['act', 'read', 'answers.play'] },
    { prefix: 'member-visitor/', methods: ['act', 'read'] },
  ],
  variables: [{ name: 'model', can: ['read', 'report'] as const }],
};

/** The first site calls, and two others host the kind. The hub, which defines `errand`, is cut off from all three. */
const neighbours: Placement = async (logger, seed) => {
  const link = { grant: { variables: grant.variables }, crew: 'all', neighbours: true };
  const names = ['hub', 'desk', 'east', 'west'];
  const nodes = names.map((zone) => ({ logger, ...(zone !== 'hub' && { zone, link }) }));
  const sim = await simulateMesh({ nodes, crews: { all: { agents: grant.agents } }, validators: 1, seed });
  const options = { home: 'byKey' } as const;
  const kind = member('member', { ...options, idleMs });
  const at = (name: unknown): Mesh => sim.nodes[Math.max(0, names.indexOf(String(name)))] as Mesh;
  const restart = async (...sites: string[]): Promise<void> => {
    for (const site of sites) {
      const mesh = await sim.restart(at(site));
      if (site !== 'desk') host(mesh, kind);
    }
  };
  const crash = (...sites: string[]): void => {
    for (const site of sites) sim.crash(at(site));
  };
  const cutOffHub = (): void => sim.partition([at('hub')]);
  /** What does not cross a link is done by an operator on its other side. */
  const ask: Stage['ask'] = (operation) =>
    operation(at('desk')).catch((error: unknown) => {
      if (!isQuorateError(error) || error.data['reason'] !== 'across-link') throw error;
      return operation(at(error.data['link']));
    });
  const waiting = { pause: (ms: number) => sim.advance(ms), patienceMs: 60_000 };
  const sites = names.slice(1);
  const apart = async (): Promise<string[]> =>
    sites.filter((site) => sites.some((other) => other !== site && !linksOf(at(site).links).isUp(other)));
  defineWorkflow(at('hub'), 'errand');
  defineVariable(at('hub'));
  for (const site of ['east', 'west']) host(at(site), kind);
  await sim.advance(8_000);
  cutOffHub();
  return {
    kind,
    setting: { ...options, isLinked: true },
    keyOf: keysOf(options),
    ask,
    askKeeper: (id, operation) => operation(at(id.split('/')[1])),
    ...waiting,
    recovered: () => eventually(waiting, apart, []),
    faults: {
      restart: () => restart(...sites),
      async crash() {
        crash(...sites);
        await restart(...sites);
      },
      async cut() {
        for (const site of sites) sim.partition([at(site)]);
        await sim.advance(60_000);
        sim.heal();
        cutOffHub();
      },
      async blackout() {
        crash('east');
        await sim.advance(2_000);
        crash('desk', 'west');
        await sim.advance(30_000);
        await restart('desk', 'west');
        await sim.advance(20_000);
        await restart('east');
      },
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
};

export const placements = {
  process: oneProcess({}),
  'process-zone': oneProcess({ home: 'byKey' }),
  'process-spread': oneProcess({ home: 'spread', eager: true }),
  cluster: simulated([{}, {}], () => ({})),
  zone: simulated([{ mode: 'hybrid', zone: 'east' }, { home: 'west' }], () => ({ home: 'byKey' })),
  link: simulated([{ zone: 'east', link: { grant } }, { home: 'west' }], () => ({ home: 'byKey', eager: true })),
  spread: simulated([{ home: 'east' }, { home: 'west' }], () => ({ home: 'spread', eager: true })),
  'shard-of-three': simulated([{ home: 'east' }, { home: 'east' }, { home: 'east' }], () => ({ home: 'spread' })),
  hosts: simulated([{}, {}], (hosts) => ({ hosts })),
  neighbour: neighbours,
} satisfies Record<string, Placement>;
