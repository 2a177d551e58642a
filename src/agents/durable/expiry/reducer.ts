/**
 * Deletes the agents that nobody has used for the `deleteAfterIdleMs` of their kind.
 *
 * Intuition: an agent is idle only while it could have been used. So idleness is measured in the kind's *uptime*, which
 * advances only by the *ticks* of a host, and only a little with each. No outage or leap of a clock adds more than that.
 *
 * Invariants:
 * - One command finds an agent idle and deletes it. A call that is ordered before it keeps the agent, and a later one
 *   reaches a new agent.
 * - An expired agent leaves nothing by which a call or a wait could tell it from one that was never created.
 * - Each agent of a kind with a period has a stamp, or lies beyond `unstampedAfter`. No other id has a stamp.
 */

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
import { type ExpiryRule, expiryRules, maxCreditOf } from '../../../work/expiring-kinds.ts';
import { descriptions } from '../../../work/gone.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { workRules } from '../../../work/rules.ts';
import type { AgentRows } from '../../shared/states/agent-rows.ts';
import { staleTopic } from '../../shared/states/commands.ts';
import { countOf, pageOfSaves, savesOf } from '../../shared/states/saves.ts';
import { commands, type ExpiryCommand, type ExpiryQuery, keepsPerPage, type NextTick, queries } from './commands.ts';
import { isKindPaused, judge, maxCheckedRuns } from './idleness.ts';
import { hasKeeps, isKeyedAgent, keeps, keepsOfKind, unkeptAmong } from './keeps.ts';
import { removeAgent, removeRest } from './removal.ts';
import { hasStamps, longestIdle, payerOfKind, putStamp, stamps, timeLeft } from './stamps.ts';

type CommandOf<Verb extends string> = ExpiryCommand & { kind: `expiry.${Verb}` };

/** The most agents that one tick judges, and the most whose stamps it only adds or removes. */
const judgedPerTick = 20;
const stampedPerTick = 200;

export class ExpiryReducer implements RowReducer<ExpiryCommand, ExpiryQuery> {
  readonly name = 'expiry';
  readonly commands = since(10, commands);
  readonly queries = since(10, queries);
  readonly #agentRows: readonly AgentRows[];

  constructor(agentRows: readonly AgentRows[]) {
    this.#agentRows = agentRows;
  }

  /** Expiry is a way out of a full storage. Only the keep of a long id is stored without finding its agent. */
  quotaClassOf(command: ExpiryCommand): QuotaClass {
    return command.kind === 'expiry.keep' && command.ids.some(isLongId) ? 'open' : 'end';
  }

  apply(command: ExpiryCommand, context: RowContext): Answer {
    if (command.kind === 'expiry.tick') return done(this.#tick(command, context));
    if (command.kind === 'expiry.keep') keep(command, context);
    else if (command.kind === 'expiry.release') release(command, context);
    else reset(command.id, context);
    return done();
  }

  query(query: ExpiryQuery, rows: ChargedRows): Answer {
    if (query.kind === 'expiry.count') return done(rows.get(expiryRules, [query.of])?.expired ?? 0);
    if (query.kind === 'expiry.unkept') return done(unkeptAmong(rows, query));
    if (query.kind === 'expiry.keeps')
      return done(keepsOfKind(rows, query.of, query.after).take(keepsPerPage).toArray());
    const { id } = query;
    const rule = rows.get(expiryRules, [kindAbove(id)]);
    if (rule?.afterMs === undefined || !isKeyedAgent(id, savesOf(rows, id))) return done();
    const { keptBy } = judge(rows, id, { agentRows: this.#agentRows, awaitedKeys: query.awaitedKeys === true });
    if (keptBy !== undefined) return done({ keptBy });
    const { afterMs } = rule;
    const [stamped, wasKept] = rows.get(stamps, [id]) ?? [0];
    const leftMs = timeLeft(rule, afterMs, stamped) + (wasKept ? timeLeft(rule, afterMs, rule.uptime) : 0);
    return done({ afterMs, tickedOn: dateAt(rows, rule.tickedAt), leftMs });
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    removeRest(String(key), context);
  }

  /** A restored state may lack the last use of any agent. */
  recovered({ rows }: RowContext): void {
    for (const [[kind], rule] of rows.range(expiryRules, []))
      rows.put(expiryRules, [kind], { ...rule, countsFrom: rule.uptime }, payerOfKind(kind));
  }

  #tick({ of: kind, afterMs, hasSurveyed }: CommandOf<'tick'>, context: RowContext): NextTick {
    const { rows } = context;
    // Ticks pass the quota, so they must not be able to store rules for arbitrary names.
    if (!rows.has(descriptions, [kind])) return 'never';
    const rule = advanced(rows, kind, afterMs, Math.floor(context.time));
    if (afterMs === undefined) return retire(rows, kind, rule);
    const hasWorked =
      (hasSurveyed || !context.follows(workRules.awaitedAgents)) &&
      !isKindPaused(rows, kind) &&
      timeLeft(rule, afterMs, 0) <= 0 &&
      (this.#judgeDue(kind, rule, afterMs, context) || stampOlderAgents(rows, kind, rule));
    rows.put(expiryRules, [kind], rule, payerOfKind(kind));
    if (countOf(rows, kind) === 0 && !hasKeeps(rows, kind)) return 'never';
    return hasWorked ? 'now' : 'later';
  }

  /** Deletes or spares a portion of the agents that are due. Returns false if there were none. */
  #judgeDue(kind: string, rule: ExpiryRule, afterMs: number, context: RowContext): boolean {
    const { rows } = context;
    const oldest = longestIdle(rows, kind).take(judgedPerTick).toArray();
    const due = oldest.filter(({ uptime }) => timeLeft(rule, afterMs, uptime) <= 0);
    const keepers = { agentRows: this.#agentRows, awaitedKeys: context.follows(workRules.awaitedAgents) };
    let runsLeft = maxCheckedRuns;
    for (const { id, uptime } of due) {
      const [, wasKept = false, checkedBefore] = rows.get(stamps, [id]) ?? [];
      const { keptBy, checked, runsRead } = judge(rows, id, keepers, checkedBefore);
      if (keptBy !== undefined) putStamp(rows, id, [rule.uptime, true]);
      else if (checked !== undefined) putStamp(rows, id, [uptime, wasKept, checked]);
      // A ban or a pause may have ended a moment ago, so the agent gets a whole period.
      else if (wasKept) putStamp(rows, id, [rule.uptime]);
      else {
        removeAgent(id, this.#agentRows, context);
        rule.expired += 1;
      }
      runsLeft -= runsRead;
      if (runsLeft <= 0) break;
    }
    return due.length > 0;
  }
}

function keep(command: CommandOf<'keep'>, { rows }: RowContext): void {
  for (const id of unkeptAmong(rows, command)) rows.put(keeps, [id, command.home], true, payerOfKind(command.of));
}

/** The agent gets a whole period, so a release that has crossed a new wait is mended by the next survey. */
function release({ of: kind, home, ids }: CommandOf<'release'>, context: RowContext): void {
  for (const id of ids) if (kindAbove(id) === kind && context.rows.delete(keeps, [id, home])) reset(id, context);
}

function reset(id: string, { rows, emit }: RowContext): void {
  const kind = kindAbove(id);
  const rule = rows.get(expiryRules, [kind]);
  if (rule?.afterMs === undefined || !isKeyedAgent(id, savesOf(rows, id))) {
    putStamp(rows, id, undefined);
    return;
  }
  const [stamped, wasKept] = rows.get(stamps, [id]) ?? [];
  // No host ticks for a kind without agents.
  if (stamped === undefined && !hasStamps(rows, kind)) emit(staleTopic(kind), undefined);
  if (stamped !== rule.uptime || wasKept) putStamp(rows, id, [rule.uptime]);
}

/** Returns the rule of a kind after a tick with this period. */
function advanced(rows: RowReader, kind: string, afterMs: number | undefined, time: number): ExpiryRule {
  const before = rows.get(expiryRules, [kind]);
  if (before?.afterMs === undefined) {
    const { uptime = 0, expired = 0 } = before ?? {};
    const unstampedAfter = countOf(rows, kind) > 0 ? '' : undefined;
    return { afterMs, uptime, tickedAt: time, countsFrom: uptime, unstampedAfter, expired };
  }
  const credit = isKindPaused(rows, kind) ? 0 : Math.min(time - before.tickedAt, maxCreditOf(before.afterMs));
  const uptime = before.uptime + credit;
  // A shorter period may be a mistake or a rollback, so it deletes nothing at once.
  const countsFrom = (afterMs ?? 0) < before.afterMs ? uptime : before.countsFrom;
  return { ...before, afterMs, uptime, tickedAt: time, countsFrom };
}

/** Stamps a page of the agents that have slept since before the rule, as due. Returns false if none were left. */
function stampOlderAgents(rows: Rows, kind: string, rule: ExpiryRule): boolean {
  if (rule.unstampedAfter === undefined) return false;
  const { found, next } = pageOfSaves(rows, `${kind}/`, rule.unstampedAfter || undefined, stampedPerTick);
  for (const [id, saves] of found) if (isKeyedAgent(id, saves) && !rows.has(stamps, [id])) putStamp(rows, id, [0]);
  rule.unstampedAfter = next;
  return true;
}

/** Removes a portion of the stamps and keeps of a kind that has lost its period, and the rule with the last of them. */
function retire(rows: Rows, kind: string, rule: ExpiryRule): NextTick {
  for (const { id } of longestIdle(rows, kind).take(stampedPerTick)) putStamp(rows, id, undefined);
  for (const key of keepsOfKind(rows, kind).take(stampedPerTick)) rows.delete(keeps, key);
  if (!hasStamps(rows, kind) && !hasKeeps(rows, kind)) {
    rows.delete(expiryRules, [kind]);
    return 'never';
  }
  rows.put(expiryRules, [kind], rule, payerOfKind(kind));
  return 'now';
}
