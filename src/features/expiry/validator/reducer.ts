/**
 * Deletes the agents that nobody has used for the `deleteAfterIdleMs` of their kind.
 *
 * Intuition: an agent is idle only while it could have been used. So idleness is measured in the kind's uptime, which
 * the ticks of a host advance (`uptime.ts`). Each tick also checks a few agents that are *due*: unused for the whole
 * period since their stamp (`stamps.ts`). It deletes those that nothing keeps (`idleness.ts`).
 *
 * Invariants:
 * - One command finds an agent idle and deletes it. A call that is ordered before it keeps the agent, and a later one
 *   reaches a new agent.
 * - An expired agent leaves nothing by which a call or a wait could tell it from one that was never created.
 * - Each agent of a kind with a period has a stamp, or lies beyond `unstampedAfter`. No other id has a stamp.
 */

import type { AgentRows } from '../../../agents/shared/states/agent-rows.ts';
import { staleTopic } from '../../../agents/shared/states/commands.ts';
import { countOf, pageOfSaves, savesOf } from '../../../agents/shared/states/saves.ts';
import { isLongId } from '../../../base/access/owned-ids.ts';
import {
  type Answer,
  type ChargedRows,
  dateAt,
  done,
  type QuotaClass,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  type Rows,
  since,
} from '../../../protocols/store/declare.ts';
import { descriptions } from '../../../work/gone.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { commands, type ExpiryCommand, type ExpiryQuery, keepsPerPage, type NextTick, queries } from './commands.ts';
import { checkIdleness, isKindPaused, maxCheckedRuns } from './idleness.ts';
import { hasKeeps, isKeyedAgent, keeps, keepsOfKind, unkeptAmong } from './keeps.ts';
import { continueRemoval, removeAgent } from './removal.ts';
import { expiryRules } from './rules.ts';
import { hasStamps, longestIdle, payerOfKind, putStamp, stamps, timeLeft } from './stamps.ts';
import { type KindExpiry, kindExpiries, maxUptimePerTick } from './uptime.ts';

type CommandOf<Verb extends string> = ExpiryCommand & { kind: `expiry.${Verb}` };

/** The most due agents that one tick checks, and the most whose stamps it only adds or removes. */
const checkedPerTick = 20;
const stampedPerTick = 200;

export class ExpiryReducer implements RowReducer<ExpiryCommand, ExpiryQuery> {
  readonly name = 'expiry';
  readonly commands = since(10, commands);
  readonly queries = since(10, queries);
  readonly #agentRows: readonly AgentRows[];

  constructor(agentRows: readonly AgentRows[]) {
    this.#agentRows = agentRows;
  }

  /** Expiry frees space, so it is exempt from the quota. The keep of a shortened id is not: its agent need not exist. */
  quotaClassOf(command: ExpiryCommand): QuotaClass {
    return command.kind === 'expiry.keep' && command.ids.some(isLongId) ? 'open' : 'end';
  }

  apply(command: ExpiryCommand, context: RowContext): Answer {
    if (command.kind === 'expiry.tick') return done(this.#tick(command, context));
    if (command.kind === 'expiry.keep') storeKeeps(command, context);
    else if (command.kind === 'expiry.release') releaseKeeps(command, context);
    else restamp(command.id, context);
    return done();
  }

  query(query: ExpiryQuery, rows: ChargedRows): Answer {
    if (query.kind === 'expiry.count') return done(rows.get(kindExpiries, [query.of])?.expired ?? 0);
    if (query.kind === 'expiry.unkept') return done(unkeptAmong(rows, query));
    if (query.kind === 'expiry.keeps')
      return done(keepsOfKind(rows, query.of, query.after).take(keepsPerPage).toArray());
    const { id } = query;
    const expiry = rows.get(kindExpiries, [kindAbove(id)]);
    if (expiry?.afterMs === undefined || !isKeyedAgent(id, savesOf(rows, id))) return done();
    const { keptBy } = checkIdleness(rows, id, { agentRows: this.#agentRows, awaitedKeys: query.awaitedKeys === true });
    if (keptBy !== undefined) return done({ keptBy });
    const { afterMs } = expiry;
    const [stamped, wasKept] = rows.get(stamps, [id]) ?? [0];
    const leftMs = timeLeft(expiry, afterMs, stamped) + (wasKept ? timeLeft(expiry, afterMs, expiry.uptime) : 0);
    return done({ afterMs, tickedOn: dateAt(rows, expiry.tickedAt), leftMs });
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    continueRemoval(String(key), context);
  }

  /** A restored state may lack the last use of any agent, so all start a new period. */
  recovered({ rows }: RowContext): void {
    for (const [[kind], expiry] of rows.range(kindExpiries, []))
      rows.put(kindExpiries, [kind], { ...expiry, countsFrom: expiry.uptime }, payerOfKind(kind));
  }

  #tick({ of: kind, afterMs, hasSurveyed }: CommandOf<'tick'>, context: RowContext): NextTick {
    const { rows } = context;
    // Ticks are exempt from the quota, so they may store a row only for a kind that has been hosted.
    if (!rows.has(descriptions, [kind])) return 'never';
    const expiry = afterTick(rows, kind, afterMs, Math.floor(context.time));
    if (afterMs === undefined) return clearKind(rows, kind, expiry);
    const hasWorked =
      (hasSurveyed || !context.follows(expiryRules.awaitedAgents)) &&
      !isKindPaused(rows, kind) &&
      timeLeft(expiry, afterMs, 0) <= 0 &&
      (this.#deleteDue(kind, expiry, afterMs, context) || stampOlderAgents(rows, kind, expiry));
    rows.put(kindExpiries, [kind], expiry, payerOfKind(kind));
    if (countOf(rows, kind) === 0 && !hasKeeps(rows, kind)) return 'never';
    return hasWorked ? 'now' : 'later';
  }

  /** Checks a few agents that are due, and deletes those that nothing keeps. Returns false if there were none. */
  #deleteDue(kind: string, expiry: KindExpiry, afterMs: number, context: RowContext): boolean {
    const { rows } = context;
    const oldest = longestIdle(rows, kind).take(checkedPerTick).toArray();
    const due = oldest.filter(({ uptime }) => timeLeft(expiry, afterMs, uptime) <= 0);
    const criteria = { agentRows: this.#agentRows, awaitedKeys: context.follows(expiryRules.awaitedAgents) };
    let runsLeft = maxCheckedRuns;
    for (const { id, uptime } of due) {
      const [, wasKept = false, checkedBefore] = rows.get(stamps, [id]) ?? [];
      const { keptBy, checked, runsRead } = checkIdleness(rows, id, criteria, checkedBefore);
      if (keptBy !== undefined) putStamp(rows, id, [expiry.uptime, true]);
      else if (checked !== undefined) putStamp(rows, id, [uptime, wasKept, checked]);
      // What kept the agent, such as a ban or a pause, may have ended a moment ago. So it gets a whole new period.
      else if (wasKept) putStamp(rows, id, [expiry.uptime]);
      else {
        removeAgent(id, this.#agentRows, context);
        expiry.expired += 1;
      }
      runsLeft -= runsRead;
      if (runsLeft <= 0) break;
    }
    return due.length > 0;
  }
}

function storeKeeps(command: CommandOf<'keep'>, { rows }: RowContext): void {
  for (const id of unkeptAmong(rows, command)) rows.put(keeps, [id, command.home], true, payerOfKind(command.of));
}

/** Deletes keeps. Each agent starts a new period: if a wait has named it again meanwhile, the next survey comes in time. */
function releaseKeeps({ of: kind, home, ids }: CommandOf<'release'>, context: RowContext): void {
  for (const id of ids) if (kindAbove(id) === kind && context.rows.delete(keeps, [id, home])) restamp(id, context);
}

/** Stamps an agent with the present uptime, or deletes its stamp if it cannot expire. */
function restamp(id: string, { rows, emit }: RowContext): void {
  const kind = kindAbove(id);
  const expiry = rows.get(kindExpiries, [kind]);
  if (expiry?.afterMs === undefined || !isKeyedAgent(id, savesOf(rows, id))) {
    putStamp(rows, id, undefined);
    return;
  }
  const [stamped, wasKept] = rows.get(stamps, [id]) ?? [];
  // No host ticks for a kind without agents, so its first agent is announced.
  if (stamped === undefined && !hasStamps(rows, kind)) emit(staleTopic(kind), undefined);
  if (stamped !== expiry.uptime || wasKept) putStamp(rows, id, [expiry.uptime]);
}

/** Returns the row of a kind after a tick, which brings the period `afterMs`. */
function afterTick(rows: RowReader, kind: string, afterMs: number | undefined, time: number): KindExpiry {
  const before = rows.get(kindExpiries, [kind]);
  if (before?.afterMs === undefined) {
    const { uptime = 0, expired = 0 } = before ?? {};
    const unstampedAfter = countOf(rows, kind) > 0 ? '' : undefined;
    return { afterMs, uptime, tickedAt: time, countsFrom: uptime, unstampedAfter, expired };
  }
  const added = isKindPaused(rows, kind) ? 0 : Math.min(time - before.tickedAt, maxUptimePerTick(before.afterMs));
  const uptime = before.uptime + added;
  // A shorter period may be a mistake or a rollback, so it deletes nothing at once.
  const countsFrom = (afterMs ?? 0) < before.afterMs ? uptime : before.countsFrom;
  return { ...before, afterMs, uptime, tickedAt: time, countsFrom };
}

/** Stamps a page of the agents that were last used before the kind had a period, as due. Returns false if none were left. */
function stampOlderAgents(rows: Rows, kind: string, expiry: KindExpiry): boolean {
  if (expiry.unstampedAfter === undefined) return false;
  const { found, next } = pageOfSaves(rows, `${kind}/`, expiry.unstampedAfter || undefined, stampedPerTick);
  for (const [id, saves] of found) if (isKeyedAgent(id, saves) && !rows.has(stamps, [id])) putStamp(rows, id, [0]);
  expiry.unstampedAfter = next;
  return true;
}

/** Removes a portion of the stamps and keeps of a kind that has lost its period, and its row with the last of them. */
function clearKind(rows: Rows, kind: string, expiry: KindExpiry): NextTick {
  for (const { id } of longestIdle(rows, kind).take(stampedPerTick)) putStamp(rows, id, undefined);
  for (const key of keepsOfKind(rows, kind).take(stampedPerTick)) rows.delete(keeps, key);
  if (!hasStamps(rows, kind) && !hasKeeps(rows, kind)) {
    rows.delete(kindExpiries, [kind]);
    return 'never';
  }
  rows.put(kindExpiries, [kind], expiry, payerOfKind(kind));
  return 'now';
}
