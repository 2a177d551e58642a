/** The plain way to check a message, and what others can check of evidence. */
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import type { Evidence } from '../../../src/protocols/pbft/effects.ts';
import type { Message } from '../../../src/protocols/pbft/messages.ts';
import { type Accepted, inspect, type ValidationContext, type Verdict } from '../../../src/protocols/pbft/validate.ts';

/** True when `signature` is `signer`'s on `bytes`. */
export type Verify = (signer: NodeId, bytes: Uint8Array, signature: Uint8Array) => boolean;

export function validate(
  bytes: Uint8Array,
  from: NodeId,
  context: ValidationContext,
  verify: Verify,
): Accepted | Verdict {
  const inspected = inspect(bytes, from, context);
  if (!inspected.ok) return inspected.verdict;
  const sound = inspected.claims.every((claim) => verify(claim.signer, claim.bytes, claim.signature));
  return sound ? inspected.accepted : 'bad-signature';
}

/** What a statement is about, and what it says of it; undefined for a message that is no statement. */
function readStatement(message: Message): { readonly about: string; readonly content: string } | undefined {
  const { type } = message;
  if (type !== 'prePrepare' && type !== 'prepare' && type !== 'checkpoint' && type !== 'viewChange') return undefined;
  const view = type === 'checkpoint' ? '' : message.view;
  const seq = type === 'viewChange' ? '' : message.seq;
  const content = type === 'viewChange' ? Buffer.from(message.body).toString('latin1') : message.digest;
  return { about: `${type}/${message.epoch}/${view}/${seq}/${message.replica}`, content };
}

/** Whether `evidence` convicts its offender: it signed two statements of one thing that contradict each other. */
export function checkEvidence(
  { offender, kind, ...shown }: Evidence,
  context: ValidationContext,
  verify: Verify,
): boolean {
  const [first, second] = [shown.first, shown.second].map((bytes) => {
    const accepted = validate(bytes, offender, context, verify);
    return typeof accepted === 'string' ? undefined : readStatement(accepted.message);
  });
  if (first === undefined || second === undefined) return false;
  const isOffenders = first.about.startsWith(`${kind}/`) && first.about.endsWith(`/${offender}`);
  return isOffenders && first.about === second.about && first.content !== second.content;
}
