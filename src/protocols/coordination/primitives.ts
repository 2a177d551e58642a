import { atomsOver } from './atoms/machine-atoms.ts';
import { MapReducer } from './atoms/map-reducer.ts';
import { CounterReducer, SequenceReducer } from './atoms/number-reducers.ts';
import { OrderedAuctions } from './auctions/ordered-auctions.ts';
import { AuctionReducer } from './auctions/reducer.ts';
import { OrderedBarriers } from './barrier/ordered-barriers.ts';
import { BarrierReducer, type VerifySignature } from './barrier/reducer.ts';
import type { ZoneParts } from './barrier/zone-relay.ts';
import { claimsOver } from './claims/ordered-claims.ts';
import type { Coordination, OrderingStatus } from './coordination.ts';
import { OrderedGrants } from './grants/ordered-grants.ts';
import { GrantReducer } from './grants/reducer.ts';
import { JournalReducer } from './journal/reducer.ts';
import { CoordinationMachine } from './machine/machine.ts';
import type { AnyReducer } from './machine/reducer.ts';
import { NameClaims } from './names/name-claims.ts';
import { NamesReducer } from './names/reducer.ts';
import { OrderedProposals } from './proposals/ordered-proposals.ts';
import { ProposalsReducer } from './proposals/reducer.ts';
import { OrderedQuotas, type Quotas } from './quotas/quotas.ts';
import { QuotasReducer } from './quotas/reducer.ts';
import { TotalsReducer } from './quotas/totals-reducer.ts';
import { stateMachinesOver } from './state-machines/machine-handle.ts';
import { StateMachinesReducer } from './state-machines/reducer.ts';
import type { AnyStateMachine } from './state-machines/state-machines.ts';
import { OrderedTasks } from './tasks/ordered-tasks.ts';
import { TasksReducer } from './tasks/reducer.ts';
import type { CoordinationTools } from './tools.ts';
import type { Validators } from './validators.ts';

/** Creates the machine in its founding state, the same at every validator, with the application's state machines. */
export function createMachine(verify: VerifySignature, stateMachines: readonly AnyStateMachine[]): CoordinationMachine {
  return new CoordinationMachine(createReducers(verify, stateMachines));
}

export function createReducers(verify: VerifySignature, stateMachines: readonly AnyStateMachine[]): AnyReducer[] {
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
    new JournalReducer(),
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
