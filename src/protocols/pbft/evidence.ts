/**
 * Proof that a replica equivocated: two contradictory statements that it signed. An honest replica never signs both,
 * because it persists each vote before sending it, and resends it unchanged. Anyone who knows the group can verify
 * the pair offline. With f = 0 pre-prepares may be unsigned: the pair then only tells this node's operator of a fault.
 */
import { encodeMessage } from './encoding.ts';
import type { Checkpoint, PrePrepare, Prepare, ViewChange } from './messages.ts';
import { type ReplicaState, report, type Turn } from './state.ts';

/** The most offences recorded, so that a malicious replica cannot exhaust memory. */
const maxAccused = 256;

type Statement = PrePrepare | Prepare | Checkpoint | ViewChange;

/** Returns a key for the subject of a statement. A replica may sign only one statement for each key. */
function subject(statement: Statement): string {
  const { type, epoch, replica } = statement;
  if (type === 'checkpoint') return `${type}/${epoch}/${statement.seq}/${replica}`;
  if (type === 'viewChange') return `${type}/${epoch}/${statement.view}/${replica}`;
  return `${type}/${epoch}/${statement.view}/${statement.seq}/${replica}`;
}

/** Returns true if a contradiction about this statement's subject would still be reported. */
export function isUnreported({ accused }: ReplicaState, statement: Statement): boolean {
  return accused.size < maxAccused && !accused.has(subject(statement));
}

/** Reports two statements of one replica that contradict each other; once for each subject. */
export function accuse(turn: Turn, first: Statement, second: Statement): void {
  if (!isUnreported(turn.state, first)) return;
  turn.state.accused.add(subject(first));
  report(turn, {
    kind: 'evidence',
    evidence: {
      offender: first.replica,
      kind: first.type,
      first: encodeMessage(withoutBatch(first)),
      second: encodeMessage(withoutBatch(second)),
    },
  });
}

const withoutBatch = (statement: Statement): Statement =>
  statement.type === 'prePrepare' ? { ...statement, batch: undefined } : statement;
