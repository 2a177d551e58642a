/** Divides the sources and their tests into the five parts that ARCHITECTURE.md describes. */
import { testFiles, tierOf } from './tiers.ts';

interface Part {
  /** Its folders in `src`. Those of the same name in `test` have its unit and property tests. */
  readonly folders: readonly string[];
  /** Its other tests: folders in `test`, or the beginnings of the names of files. */
  readonly otherTests: readonly string[];
}

const within = (folder: string, ...names: string[]): string[] => names.map((name) => `${folder}/${name}`);

export const parts = {
  agreement: {
    folders: [
      'base',
      'storage',
      'p2p',
      'crdt',
      ...within('protocols', 'replication', 'membership', 'sharing', 'pbft', 'store'),
    ],
    otherTests: [
      'adversary',
      ...within('simulation', 'archive', 'clocks', 'equivocation', 'lost-nodes', 'membership', 'old-group', 'pbft'),
      ...within('simulation', 'promotion', 'same-boot-time', 'seats', 'values'),
    ],
  },
  primitives: {
    folders: [
      ...within('protocols', 'messaging', 'registry', 'coordination'),
      ...within('protocols', 'infrastructure', 'variables', 'documents'),
    ],
    otherTests: [
      'linearizability',
      ...within('contract', 'coordination', 'infrastructure', 'messaging', 'registry', 'values', 'variables'),
      ...within('simulation', 'claims', 'document-counters', 'documents', 'infrastructure', 'messaging', 'overload'),
      ...within('simulation', 'task-groups', 'tasks', 'variables'),
    ],
  },
  work: {
    folders: ['work', 'agents', 'features'],
    otherTests: [
      'reports',
      ...within('contract', 'agent', 'agents', 'schedules', 'streams', 'workflows'),
      ...within('simulation', 'agents', 'crews', 'homes', 'links', 'messages', 'round-trips', 'rounds', 'schedules'),
      ...within('simulation', 'sites', 'streams', 'waits', 'workflows'),
    ],
  },
  node: {
    folders: ['migrate', 'node'],
    otherTests: [
      'mesh',
      'network',
      'process',
      'releases',
      ...within('simulation', 'failing-parts', 'hybrid', 'operations', 'revocations', 'whole-mesh', 'years'),
    ],
  },
  interfaces: {
    folders: ['control', 'integrations', 'client', 'react', 'cli', 'page', 'testing', 'conformance', 'browser'],
    otherTests: ['access', 'docs', 'recipes', 'tooling'],
  },
} satisfies Record<string, Part>;

export const isPart = (name: string): name is keyof typeof parts => Object.hasOwn(parts, name);

export const isAt = (file: string, place: string): boolean =>
  ['/', '.', '-'].some((end) => file.startsWith(`test/${place}${end}`));

/** Returns the test files at these places, without those that are left to a release. */
export const testsAt = (places: readonly string[]): string[] =>
  testFiles().filter((file) => tierOf(file) !== 'release' && places.some((place) => isAt(file, place)));
