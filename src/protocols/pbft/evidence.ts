/**
 * Proof that a replica equivocated: two contradictory statements that it signed. An honest replica never signs both,
 * because it persists each vote before sending it, and resends it unchanged. Anyone who knows the group can verify
 * the pair offline. With f = 0 pre-prepares may be unsigned: the pair then only tells this node's operator of a fault.
 *
 * Each statement that arrives, alone or inside a certificate, is compared with those that the replica holds.
 */
import type { NodeId, SignatureClaim } from '../../base/identity/node-id.ts';
import type { Evidence } from './effects.ts';
import { decodeMessage, encodeMessage, headDigest } from './encoding.ts';
import { type Group, primaryOf } from './group.ts';
import {
  bodyBytes,
  type Checkpoint,
  type CheckpointProof,
  checkpointBytes,
  isUnsigned,
  type Message,
  type PrePrepare,
  type Prepare,
  type PreparedCertificate,
  type Proposal,
  proposalBytes,
  type ViewChange,
} from './messages.ts';
import { type ReplicaState, report, type Turn } from './state.ts';
import type { ValidationContext } from './validate.ts';

type Statement = PrePrepare | Prepare | Checkpoint | ViewChange;
type Pair = readonly [first: Statement, second: Statement];

/** Returns a key for the subject of a statement. A replica may sign only one statement for each key. */
function subject(statement: Statement): string {
  const { type, epoch, replica } = statement;
  if (type === 'checkpoint') return `${type}/${epoch}/${statement.seq}/${replica}`;
  if (type === 'viewChange') return `${type}/${epoch}/${statement.view}/${replica}`;
  return `${type}/${epoch}/${statement.view}/${statement.seq}/${replica}`;
}

function contradicts(first: Statement, second: Statement): boolean {
  const isSame =
    first.type === 'viewChange'
      ? second.type === 'viewChange' && Buffer.compare(first.body, second.body) === 0
      : second.type !== 'viewChange' && first.digest === second.digest;
  return !isSame && subject(first) === subject(second);
}

const asStatement = (proposal: Proposal): PrePrepare => ({ ...proposal, type: 'prePrepare', batch: undefined });

function inCertificate(group: Group, { view, seq, digest, signature, prepares }: PreparedCertificate): Statement[] {
  const vote = { epoch: group.epoch, view, seq, digest };
  const proposal = asStatement({ ...vote, replica: primaryOf(group, view), signature });
  return [proposal, ...prepares.map((signed): Prepare => ({ type: 'prepare', ...vote, ...signed }))];
}

function inProof({ epoch, head, votes }: CheckpointProof): Statement[] {
  // The votes of the founding checkpoint are never verified.
  if (head.seq === 0) return [];
  const digest = headDigest(head);
  return votes.map((signed) => ({ type: 'checkpoint', epoch, seq: head.seq, digest, ...signed }));
}

/** Returns the statements whose signatures `validate.ts` checks in a message. */
function statementsIn(group: Group, message: Message): readonly Statement[] {
  switch (message.type) {
    case 'prePrepare':
      return [asStatement(message)];
    case 'prepare':
    case 'checkpoint':
      return [message];
    case 'catchUp':
      return inProof(message.checkpoint);
    case 'viewChange':
      if (message.epoch !== group.epoch) return [];
      return [message, ...inProof(message.checkpoint), ...message.prepared.flatMap((one) => inCertificate(group, one))];
    case 'newView': {
      const { epoch, view, replica, viewChanges, proposals } = message;
      const proposed = proposals.map((one) => asStatement({ epoch, view, replica, ...one }));
      return [...viewChanges.flatMap((change) => statementsIn(group, change)), ...proposed];
    }
    default:
      return [];
  }
}

/** Returns statements that the replica holds, among them any on the same subject as this one. */
function heldLike(state: ReplicaState, statement: Statement): readonly (Statement | undefined)[] {
  const { replica } = statement;
  if (statement.type === 'viewChange') return [state.viewChanges.get(replica), ...(state.newView?.viewChanges ?? [])];
  const { seq } = statement;
  if (statement.type === 'checkpoint')
    return seq === state.log.low ? inProof(state.stable.proof) : [state.checkpoints.get(seq)?.get(replica)];
  const slot = state.log.slots.get(seq);
  if (statement.type === 'prepare') return [slot?.prepares.get(replica)];
  return [slot?.proposal, slot?.awaiting, slot?.untimely].map((held) => held && asStatement(held));
}

/** A replica is reported once for each type of statement. So it can neither flood the log nor hide another's offence. */
function offenceOf({ context }: ReplicaState, pair: Pair): string {
  const [{ type, replica }] = pair;
  return `${type}/${replica}/${pair.some((one) => isUnsigned(one, context))}`;
}

/** Returns the contradictions that a message shows, unless they were reported. It verifies no signature. */
export function contradictionsIn(state: ReplicaState, message: Message): Pair[] {
  // An only validator may be restored from a backup with its key, and then signs the lost sequences anew.
  if (state.group.validators.length === 1) return [];
  const pairs: Pair[] = [];
  for (const second of statementsIn(state.group, message)) {
    const first = heldLike(state, second).find((held) => held !== undefined && contradicts(held, second));
    if (first !== undefined && !state.accused.has(offenceOf(state, [first, second]))) pairs.push([first, second]);
  }
  return pairs;
}

/** Reports the contradictions in a verified message. Call it before the message changes the state. */
export function witness(turn: Turn, message: Message): void {
  const { state } = turn;
  for (const pair of contradictionsIn(state, message)) {
    const offence = offenceOf(state, pair);
    if (state.accused.has(offence)) continue;
    state.accused.add(offence);
    const [{ replica: offender, type: kind }] = pair;
    const [first, second] = [encodeMessage(pair[0]), encodeMessage(pair[1])];
    report(turn, { kind: 'evidence', evidence: { offender, kind, first, second } });
  }
}

export interface Conviction extends Pick<Evidence, 'kind'> {
  readonly offender: NodeId;
  readonly epoch: number;
}

/** Returns whom two encoded statements convict, or undefined if they prove nothing. Never throws. */
export function convictionBy(
  evidence: Pick<Evidence, 'first' | 'second'>,
  { groupId, parameters }: Pick<ValidationContext, 'groupId' | 'parameters'>,
  verify: (claim: SignatureClaim) => boolean,
): Conviction | undefined {
  const [first, second] = [evidence.first, evidence.second].map((bytes) => {
    const decoded = decodeMessage(bytes, parameters);
    return typeof decoded !== 'string' && isStatement(decoded.message) ? decoded.message : undefined;
  });
  if (first === undefined || second === undefined || !contradicts(first, second)) return undefined;
  const isSigned = (one: Statement): boolean =>
    verify({ signer: one.replica, bytes: signedBytes(groupId, one), signature: one.signature });
  if (!isSigned(first) || !isSigned(second)) return undefined;
  return { offender: first.replica, kind: first.type, epoch: first.epoch };
}

const isStatement = (message: Message): message is Statement =>
  ['prePrepare', 'prepare', 'checkpoint', 'viewChange'].includes(message.type);

function signedBytes(groupId: Uint8Array, statement: Statement): Uint8Array {
  const { epoch } = statement;
  if (statement.type === 'viewChange') return bodyBytes(groupId, 'viewChange', statement.body);
  if (statement.type === 'checkpoint') return checkpointBytes(groupId, epoch, statement.seq, statement.digest);
  return proposalBytes(groupId, statement.type, epoch, statement.view, statement.seq, statement.digest);
}
