/** The conformance suites whose subjects had other field names. They take a subject in either form. */

import { current } from '../base/deprecated.ts';
import * as auctions from '../conformance/coordination-auctions.ts';
import * as barrier from '../conformance/coordination-barrier.ts';
import * as grants from '../conformance/coordination-locks.ts';
import * as names from '../conformance/coordination-names.ts';
import * as proposals from '../conformance/coordination-proposals.ts';
import * as breaker from '../conformance/infrastructure-breaker.ts';
import * as monitor from '../conformance/infrastructure-monitor.ts';
import * as messaging from '../conformance/messaging.ts';
import type { MessagingSubject } from '../conformance/messaging-subject.ts';
import type { ConformanceOptions, ConformanceSubject } from '../conformance/suite.ts';
import * as variables from '../conformance/variables.ts';
import * as agreed from '../conformance/variables-agreed.ts';
import type * as earlier from './subjects.ts';

export type * from './subjects.ts';

/** Today's form is first for inference, and last for `Parameters`. */
interface Suite<Options, Earlier> {
  (options: Options): void;
  /** @deprecated Give the subject `nodes`, each with an `id`. The options of this suite list the other fields. */
  (options: Earlier): void;
  (options: Options): void;
}

/** Returns a view of `target` with more fields. Its own methods still run on `target`, which may have private state. */
function adding<Target extends object>(target: Target, fields: object): Target {
  return new Proxy({} as Target, {
    get(_, name) {
      const value = Reflect.get(name in fields ? fields : target, name);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

type Fields = Readonly<Record<string, unknown>>;
type Handler = (() => unknown) | Readonly<Record<string, () => unknown>>;

/** Returns the node itself if it has today's form. */
function currentNode(node: Fields, needs: string): Fields {
  if (needs in node) return node;
  const id = node['self'] ?? node['node'];
  const coordination = node['coordination'] ?? node['barriers'] ?? node['proposals'];
  if (!('messaging' in node)) return adding(node, { id, coordination });
  const old = node as unknown as earlier.BreakerSubject['nodes'][0];
  // Such a node passes the name of the method to one function.
  const register = (agent: string, handler: Handler): Promise<unknown> =>
    old.register(agent, (method) => (typeof handler === 'function' ? handler : handler[method])?.());
  const { call, cast, stream } = adding(old.messaging, {});
  return adding(node, { call, cast, stream, register });
}

/** `needs` is a field that only nodes of today's form have. */
function either<Earlier>(needs: string) {
  return <Subject extends ConformanceSubject>(
    suite: (options: ConformanceOptions<Subject>) => void,
  ): Suite<ConformanceOptions<Subject>, Earlier> =>
    (given: unknown) => {
      const { test, create } = given as ConformanceOptions<Subject>;
      suite({ test, create: async () => currentSubject(await create(), needs) });
    };
}

function currentSubject<Subject extends object>(subject: Subject, needs: string): Subject {
  const { nodes, parties, trust } = subject as { nodes?: Fields[]; parties?: Fields[]; trust?: () => object };
  if (nodes?.every((node) => needs in node)) return subject;
  return adding(subject, {
    nodes: (nodes ?? parties)?.map((node) => currentNode(node, needs)),
    trust: () => current('trust', trust?.call(subject)),
  });
}

export const auctionConformance = either<earlier.AuctionConformanceOptions>('id')(auctions.auctionConformance);
export const barrierConformance = either<earlier.BarrierConformanceOptions>('coordination')(barrier.barrierConformance);
export const grantConformance = either<earlier.GrantConformanceOptions>('id')(grants.grantConformance);
export const namesConformance = either<earlier.NamesConformanceOptions>('id')(names.namesConformance);
export const proposalConformance = either<earlier.ProposalConformanceOptions>('id')(proposals.proposalConformance);
export const breakerConformance = either<earlier.BreakerConformanceOptions>('call')(breaker.breakerConformance);
export const monitorConformance = either<earlier.MonitorConformanceOptions>('call')(monitor.monitorConformance);
export const variablesConformance = either<earlier.VariablesConformanceOptions>('id')(variables.variablesConformance);
export const agreedVariablesConformance = either<earlier.VariablesConformanceOptions>('id')(
  agreed.agreedVariablesConformance,
);

/** Gives `register` the limits under their deprecated names too, which spreading the options does not copy. */
export function messagingConformance({ test, create }: ConformanceOptions<MessagingSubject>): void {
  const withLimits = (subject: MessagingSubject): MessagingSubject => {
    const register: MessagingSubject['register'] = (id, handler, options) => {
      const old = { maxConcurrent: { value: options?.concurrency }, mailbox: { value: options?.mailboxSize } };
      return subject.register(id, handler, options && Object.defineProperties({ ...options }, old));
    };
    return adding(subject, { register });
  };
  messaging.messagingConformance({ test, create: async () => withLimits(await create()) });
}
