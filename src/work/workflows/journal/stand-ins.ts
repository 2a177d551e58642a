/**
 * The holdings that stand for something in another home (`stand-in.ts`). `reclaims.ts` has the root's side.
 *
 * Invariants:
 * - A holding has one row in `held`, unless its run has given it up for a while (`doubts.ts`).
 * - No run gets a lock from a root whose term is before the fence.
 */

import { noNode } from '../../../base/identity/node-id.ts';
import { displaced, grace } from '../../../protocols/coordination/primitives/locks/grace.ts';
import {
  type Answer,
  done,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  type RunCall,
  since,
  storeRules,
  table,
} from '../../../protocols/store/declare.ts';
import {
  advanceGrace,
  beginGrace,
  type HomesIn,
  hasReported,
  ofMesh,
  reclaim,
  reports,
  standingOf,
  termOf,
} from './reclaims.ts';
import { refused } from './refusals.ts';
import { isStale, isWaiting } from './rows/entries.ts';
import { type Run, readRun } from './rows/run.ts';
import { type Delegation, delegationOf, delegations, held } from './rows/stand-in-rows.ts';
import { doubts, holdings } from './rows/tables.ts';
import {
  type Belief,
  freedTopic,
  pageSize,
  replacedTopic,
  type StandInCommand,
  type StandInQuery,
  standInCommands,
  standInQueries,
} from './stand-in-commands.ts';

type Command<Verb extends string> = StandInCommand & { kind: `standIns.${Verb}` };

/** The latest term of the root that this home has heard of. */
const fence = table<[], number>('standIns.fence');
const fenceOf = (rows: RowReader): number => rows.get(fence, []) ?? 0;

export class StandInsReducer implements RowReducer<StandInCommand, StandInQuery> {
  readonly name = 'standIns';
  readonly commands = since(8, standInCommands);
  readonly queries = since(8, standInQueries);
  readonly #homesIn: HomesIn;

  constructor(homesIn: HomesIn) {
    this.#homesIn = homesIn;
  }

  quotaClassOf({ kind }: StandInCommand): QuotaClass {
    return kind === 'standIns.hold' ? 'open' : 'end';
  }

  apply(command: StandInCommand, context: RowCommandContext): Answer {
    const { rows, claimant } = context;
    switch (command.kind) {
      case 'standIns.hold':
      case 'standIns.free':
        if (claimant === undefined) return refused('NOT_PERMITTED', { id: command.id });
        return command.kind === 'standIns.hold' ? hold(command, claimant.call, context) : free(command.id, context);
      case 'standIns.fence':
        // A root that was founded anew has a lower term. A sender that has read an earlier root is refused by `before`.
        if (fenceOf(rows) === command.before) rows.put(fence, [], command.term, ofMesh);
        return done();
      case 'standIns.reclaim':
        reclaim(command.id, context);
        return done();
      case 'standIns.report':
        if (command.term === termOf(rows) && this.#homesIn(rows).some((home) => home === command.home))
          rows.put(reports, [command.home], command.term, ofMesh);
        return done();
      default:
        onStandIn(command, context);
        return done();
    }
  }

  query(query: StandInQuery, rows: RowReader): Answer {
    const stage = rows.get(grace, []);
    const isInGrace = stage !== undefined;
    switch (query.kind) {
      case 'standIns.isHeld':
        // A host of the former group may still execute a holder that the backup lacks.
        return done(isInGrace || rows.has(held, [query.id]));
      case 'standIns.get':
        return done({ ...delegationOf(rows, query.holding) });
      case 'standIns.list': {
        const page = rows.range(held, [], { after: query.after === undefined ? undefined : [query.after] });
        const beliefs = Array.from(page.take(pageSize), ([[id], call]) => beliefOf(rows, id, call));
        return done({ fence: fenceOf(rows), isInGrace, beliefs });
      }
      case 'standIns.states':
        return done({ term: termOf(rows), isInGrace, standings: query.ids.map((id) => standingOf(rows, id)) });
      case 'standIns.awaited': {
        const homes = this.#homesIn(rows, query.after).filter((home) => !hasReported(rows, home));
        return done(stage && { isOverdue: stage === 'homes', homes: [...homes.take(pageSize)] });
      }
    }
  }

  recovered(context: RowContext): void {
    if (context.follows(storeRules.reclaims)) beginGrace(context);
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    advanceGrace(String(key), this.#homesIn, context);
  }
}

function store(id: string, call: RunCall, delegation: Delegation, { rows, client }: RowCommandContext): void {
  const payer = { node: client, name: 'stand-ins' };
  rows.put(held, [delegation.standIn], call, payer);
  if (delegation.request !== undefined) rows.put(delegations, [id], delegation, payer);
}

/**
 * A restored run may repeat a call whose stand-in exists. It takes over the outcome of a vote or barrier. But the
 * stand-in of a lock may be about to release it, so a lock gets another.
 */
function hold({ id, request, lock }: Command<'hold'>, call: RunCall, context: RowCommandContext): Answer {
  const isRetaken = context.client === noNode;
  const needsNewId = request !== undefined && lock !== undefined && (isRetaken || termOf(context.rows) > 0);
  store(id, call, { standIn: needsNewId ? newId(id, context) : id, request, lock }, context);
  if (isRetaken) context.emit(replacedTopic, true);
  return done();
}

const newId = (id: string, { nextToken }: RowContext): string => `${id.slice(0, 64)}-${nextToken()}`;

function free(id: string, { rows, emit }: RowContext): Answer {
  const { standIn, request, lock } = delegationOf(rows, id);
  rows.delete(held, [standIn]);
  if (request !== undefined) rows.delete(delegations, [id]);
  emit(freedTopic, { key: standIn });
  return done(request && { kind: 'standIns.hold', id, request, lock });
}

function onStandIn(command: Command<'answer' | 'replace' | 'displace'>, context: RowCommandContext): void {
  const { rows, answer, emit } = context;
  const call = rows.get(held, [command.id]);
  if (call === undefined) return;
  const { holding, state } = beliefOf(rows, command.id, call);
  const delegation = delegationOf(rows, holding);
  if (command.kind === 'standIns.displace') {
    if (state === 'holds' || state === 'unconfirmed') answer(call, displaced);
  } else if (command.kind === 'standIns.replace') {
    if (delegation.request === undefined) return;
    free(holding, context);
    store(holding, call, { ...delegation, standIn: newId(holding, context), replacedIn: fenceOf(rows) }, context);
    emit(replacedTopic, true);
  } else if (command.token !== undefined) {
    if ((command.term ?? command.token) >= fenceOf(rows)) answer(call, command.token);
  } else if (state === 'waits' || state === 'asked') {
    if (delegation.request !== undefined) store(holding, call, { ...delegation, lock: undefined }, context);
    answer(call);
  }
}

function beliefOf(rows: RowReader, id: string, [run, call]: RunCall): Belief {
  const [, holding = id] = rows.get(holdings, [run, call]) ?? [];
  const { request, lock, replacedIn } = delegationOf(rows, holding);
  const settled = lock === undefined ? 'answered' : 'holds';
  const doubt = rows.get(doubts, [run, call])?.phase as Belief['state'] | undefined;
  return {
    id,
    holding,
    run,
    state: isWaiting(rows, [run, call]) ? 'waits' : (doubt ?? settled),
    hasRequest: request !== undefined,
    isAsking: !isStale(rows, readRun(rows, run) as Run, { kind: 'done', call: call + 1, name: '' }),
    isReplaced: replacedIn === fenceOf(rows),
  };
}
