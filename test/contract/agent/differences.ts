/** Where a clause does not hold. `docs/guide/guarantees.md` shows this table, and a test holds the two equal. */
import type { HostOptions } from '../../../src/index.ts';

export type KindOptions = Pick<HostOptions, 'home' | 'hosts'> & { readonly eager?: boolean };

export interface Setting extends KindOptions {
  /** The mesh is one process, which is in every home. */
  readonly isAlone?: boolean;
}

const kinds = {
  "with `home: 'byKey'`, in a mesh": ({ home, isAlone }) => home === 'zone' && !isAlone,
  'with `hosts`': ({ hosts }) => hosts !== undefined,
  "with `home: 'byKey'`, or spread in a mesh": ({ home, isAlone }) =>
    home === 'zone' || (home === 'spread' && !isAlone),
  "without `home: 'byKey'`": ({ home }) => home !== 'zone',
} satisfies Record<string, (setting: Setting) => boolean>;

export interface Difference {
  readonly clause: string;
  readonly kind: keyof typeof kinds;
  readonly instead: string;
  /** The clause must fail with this, so a row cannot outlive its difference. */
  readonly failure: RegExp;
  /** Shortens a wait that is expected to have no end. */
  readonly patienceMs?: number;
}

export const differences: readonly Difference[] = [
  {
    clause: 'Any member can delete an agent',
    kind: 'with `hosts`',
    instead: 'Only those nodes can',
    failure: /Only the nodes in the hosts/,
  },
  {
    clause: 'A child runs on any node that defines its workflow',
    kind: 'with `hosts`',
    instead: 'It waits until one of those nodes defines it',
    failure: /is waiting: .*errand/,
    patienceMs: 20_000,
  },
  {
    clause: 'A child runs on any node that defines its workflow',
    kind: "with `home: 'byKey'`, in a mesh",
    instead: 'It waits until a node of its home defines it',
    failure: /is waiting: .*errand/,
    patienceMs: 20_000,
  },
  {
    clause: 'A child can have any id',
    kind: "with `home: 'byKey'`, or spread in a mesh",
    instead: "Its id must begin like the agent's",
    failure: /must begin with/,
  },
  {
    clause: "A call can use `scope: 'home'`",
    kind: "without `home: 'byKey'`",
    instead: 'The key names no home, so the call fails',
    failure: /only in the calls of a kind with home: 'byKey'/,
  },
];

export const differenceOf = (clause: string, setting: Setting): Difference | undefined =>
  differences.find((row) => row.clause === clause && kinds[row.kind](setting));
