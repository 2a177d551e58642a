/** What keeps an agent from expiring, however long ago it was used. */

import type { AgentRows } from '../../../agents/shared/states/agent-rows.ts';
import { subjectOfBase } from '../../../agents/shared/states/saves.ts';
import type { ChargedRows, RowReader } from '../../../protocols/store/declare.ts';
import { isBannedInLedger } from '../../../work/endings/bans.ts';
import { isHeldOrOrphan } from '../../../work/holds.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { historyOf } from '../../../work/workflows/journal/rows/history.ts';
import { isOwed } from '../../../work/workflows/journal/rows/run.ts';
import { pauses } from '../../pauses/validator/rows.ts';
import { isKept } from './keeps.ts';
import type { CheckedRuns } from './stamps.ts';

/** The most runs that one request reads. */
export const maxCheckedRuns = 500;

/** With neither `keptBy` nor `checked`, the agent is idle. */
interface Verdict {
  /** Why the agent must stay, in the word that `agents.inspect` shows. */
  readonly keptBy?: string;
  /** Nothing keeps it so far, but it has older runs than these, which a later check must read. */
  readonly checked?: CheckedRuns;
  readonly runsRead: number;
}

export const isKindPaused = (rows: RowReader, kind: string): boolean =>
  rows.get(pauses, ['kind', kind])?.isPaused === true;

export interface Criteria {
  readonly agentRows: readonly AgentRows[];
  /** Whether an ended call keeps its agent while a step in another home may send its key again. */
  readonly awaitedKeys: boolean;
}

/** `checked` are the runs that an earlier check has read already. */
export function checkIdleness(
  rows: ChargedRows,
  id: string,
  { agentRows, awaitedKeys }: Criteria,
  checked?: CheckedRuns,
): Verdict {
  const keptBy = reasonToKeep(rows, id, agentRows);
  return keptBy === undefined ? checkRuns(rows, id, awaitedKeys, checked) : { keptBy, runsRead: 0 };
}

function reasonToKeep(rows: ChargedRows, id: string, agentRows: readonly AgentRows[]): string | undefined {
  if (isKindPaused(rows, kindAbove(id))) return 'pause';
  if (isOfBannedUser(rows, id)) return 'ban';
  for (const { keepsAs, exist, keep = exist } of agentRows) if (keepsAs !== undefined && keep(rows, id)) return keepsAs;
  if (isHeldOrOrphan(rows, kindAbove(id), id)) return 'activity';
  return isKept(rows, id) ? 'waits' : undefined;
}

/** An agent is a user's if its state is charged to her, or if a segment of its key is her name. */
function isOfBannedUser(rows: ChargedRows, id: string): boolean {
  const segments = id.split('/').slice(1);
  const users = new Set([subjectOfBase(rows, id), ...segments, ...segments.map(percentDecoded)]);
  return users.values().some((user) => user !== undefined && isBannedInLedger(rows, user));
}

/** Like `decodeURIComponent`, but it accepts any text. */
const percentDecoded = (text: string): string =>
  text.replace(/(%[\dA-F]{2})+/g, (escapes) => Buffer.from(escapes.replaceAll('%', ''), 'hex').toString());

/** No index has an agent's open runs or the messages that a ban has left undelivered, so this reads its history, a portion at a time. */
function checkRuns(rows: RowReader, id: string, awaitedKeys: boolean, checked: CheckedRuns | undefined): Verdict {
  const [newest] = historyOf(rows, 'agent', id).next().value ?? [0];
  let runsRead = 0;
  for (const [number, run] of historyOf(rows, 'agent', id, checked?.[0] === newest ? checked[1] : undefined)) {
    runsRead += 1;
    if (run !== undefined && run.ended === undefined) return { keptBy: 'runs', runsRead };
    if (run !== undefined && isOwed(run)) return { keptBy: 'messages', runsRead };
    if (awaitedKeys && run?.dependent !== undefined) return { keptBy: 'waits', runsRead };
    if (runsRead === maxCheckedRuns) return { checked: [newest, number], runsRead };
  }
  return { runsRead };
}
