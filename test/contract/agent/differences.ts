/** Where a clause does not hold. `docs/guide/guarantees.md` shows this table, and a test holds the two equal. */
import type { HostOptions } from '../../../src/index.ts';
import { invitations } from './clauses/invitations.ts';

export type KindOptions = Pick<HostOptions, 'home' | 'hosts'> & { readonly eager?: boolean };

export interface Setting extends KindOptions {
  /** The mesh is one process, which is in every home. */
  readonly isAlone?: boolean;
  /** `ada` and `cy` live at a linked site, and `bo` in a home of its hub, or at a neighbour. */
  readonly isLinked?: boolean;
}

const kinds = {
  "with `home: 'byKey'`, in a mesh": ({ home, isAlone }) => home === 'byKey' && !isAlone,
  'with `hosts`': ({ hosts }) => hosts !== undefined,
  "with `home: 'byKey'`, or spread in a mesh": ({ home, isAlone }) =>
    home === 'byKey' || (home === 'spread' && !isAlone),
  "without `home: 'byKey'`": ({ home }) => home !== 'byKey',
  'at a linked site': ({ isLinked }) => isLinked === true,
} satisfies Record<string, (setting: Setting) => boolean>;

export interface Difference {
  readonly clause: string;
  /** The clauses for which `clause` stands, if it sums up several. */
  readonly covers?: readonly string[];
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
  {
    clause: 'A call can use the locks, barriers, votes and auctions of the whole mesh',
    covers: [
      ...Object.keys(invitations),
      'A lock stays with its call, and passes on with a higher token',
      'A wait that times out or is cancelled takes no lock',
      'A semaphore admits several, and a call that fails or is cancelled frees its permit',
      'A barrier opens when all have arrived, and again for other participants',
      'A cancelled call withdraws its arrival',
      'A child is cancelled with its parent, which frees its lock',
      'A child can invite the agent that waits for it',
      'The action of an alarm can lock, start a child and hold a vote',
      'Deleting an agent frees the locks of its call and its child, and withdraws their proposal',
    ],
    kind: 'at a linked site',
    instead: "It is refused. Use `scope: 'home'` within the site, and `flow.ask` across the link",
    failure: /failed: .*(needs the validators of the hub|votes, auctions and barriers do not cross)/,
    patienceMs: 20_000,
  },
  {
    clause: 'A subscriber gets each item once and in order, until it unsubscribes',
    kind: 'at a linked site',
    instead: 'A topic across the link is refused. Use `send`',
    failure: /subscriptions do not cross/,
  },
];

export const clausesOf = ({ clause, covers = [clause] }: Difference): readonly string[] => covers;

export const differenceOf = (clause: string, setting: Setting): Difference | undefined =>
  differences.find((row) => clausesOf(row).includes(clause) && kinds[row.kind](setting));
