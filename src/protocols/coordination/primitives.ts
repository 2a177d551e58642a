import type { CoordinationTools } from './client/tools.ts';
import type { Coordination, OrderingStatus } from './coordination.ts';
import type { AnyReducer } from './machine/reducer.ts';
import { atomsOver } from './primitives/atoms/machine-atoms.ts';
import { MapReducer } from './primitives/atoms/map-reducer.ts';
import { CounterReducer, SequenceReducer } from './primitives/atoms/number-reducers.ts';
import { OrderedAuctions } from './primitives/auctions/ordered-auctions.ts';
import { AuctionReducer } from './primitives/auctions/reducer.ts';
import { OrderedBarriers } from './primitives/barrier/ordered-barriers.ts';
import { BarrierReducer, type VerifySignature } from './primitives/barrier/reducer.ts';
import type { ZoneParts } from './primitives/barrier/zone-relay.ts';
import { claimsOver } from './primitives/claims/ordered-claims.ts';
import { OrderedGrants } from './primitives/grants/ordered-grants.ts';
import { GrantReducer } from './primitives/grants/reducer.ts';
import { NameClaims } from './primitives/names/name-claims.ts';
import { NamesReducer } from './primitives/names/reducer.ts';
import { OrderedProposals } from './primitives/proposals/ordered-proposals.ts';
import { ProposalsReducer } from './primitives/proposals/reducer.ts';
import { OrderedQuotas, type Quotas } from './primitives/quotas/quotas.ts';
import { QuotasReducer } from './primitives/quotas/reducer.ts';
import { TotalsReducer } from './primitives/quotas/totals-reducer.ts';
import { stateMachinesOver } from './primitives/state-machines/machine-handle.ts';
import { StateMachinesReducer } from './primitives/state-machines/reducer.ts';
import type { AnyStateMachine } from './primitives/state-machines/state-machines.ts';
import { OrderedTasks } from './primitives/tasks/ordered-tasks.ts';
import { TasksReducer } from './primitives/tasks/reducer.ts';
import type { Validators } from './validators.ts';

export function primitiveReducers(verify: VerifySignature, stateMachines: readonly AnyStateMachine[]): AnyReducer[] {
  return [
    new GrantReducer(),
    new BarrierReducer(verify),
    new ProposalsReducer(),
    new AuctionReducer(),
    new SequenceReducer(),
    new CounterReducer(),
    new MapReducer(),
    new StateMachinesReducer(stateMachines),
    new NamesReducer(),
    new QuotasReducer(),
    new TotalsReducer(),
    new TasksReducer(),
  ];
}

/** The parts of coordination that a mesh owns. */
export interface CoordinationParts {
  readonly coordination: Coordination;
  /** For the registry's strong names. */
  readonly names: NameClaims;
  /** For strict rate limits, and for totals. */
  readonly quotas: Quotas;
  /** Stops taking tasks, and gives running tasks some time to finish. */
  drain(): Promise<void>;
  /** Releases what it can, and stops voting and bidding for agents. The owner of the ordering must stop that itself. */
  stop(): Promise<void>;
}

export function coordinationOver(
  tools: CoordinationTools,
  {
    zone,
    validators,
    status,
  }: { readonly zone?: ZoneParts; readonly validators: Validators; readonly status: () => OrderingStatus },
): CoordinationParts {
  const grants = new OrderedGrants(tools);
  const barriers = new OrderedBarriers(tools, zone);
  const proposals = new OrderedProposals(tools);
  const auctions = new OrderedAuctions(tools);
  const tasks = new OrderedTasks(tools);
  const names = new NameClaims(tools);
  const quotas = new OrderedQuotas(tools);
  const coordination: Coordination = {
    ...methods(grants, 'lock', 'semaphore', 'election', 'inspect', 'held'),
    ...claimsOver(tools, grants),
    ...methods(barriers, 'barrier'),
    ...methods(proposals, 'propose', 'voter', 'vote', 'openProposals', 'decision'),
    ...methods(auctions, 'auction', 'joinAuction', 'inspectAuction', 'openAuctions', 'bidder'),
    ...methods(tasks, 'tasks', 'openQuestions', 'queues'),
    ...atomsOver(tools),
    ...stateMachinesOver(tools),
    validators,
    status: () => ({ ...status(), barriers: { ...barriers.counters } }),
  };
  return {
    coordination,
    names,
    quotas,
    drain: () => tasks.drain(),
    async stop() {
      await Promise.all([grants, barriers, proposals, auctions, tasks, names, quotas].map((one) => one.stop()));
      tools.client.stop();
    },
  };
}

/** Returns these methods as functions, bound to their object. */
function methods<T extends object, Name extends keyof T>(of: T, ...names: readonly Name[]): Pick<T, Name> {
  const bound = names.map((name) => [name, (of[name] as () => unknown).bind(of)]);
  return Object.fromEntries(bound) as Pick<T, Name>;
}
