/** Builds certificates by collecting matching signatures from enough validators. */

import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { type ClientDriver, whoWasSilent } from '../../pbft/driver/client-driver.ts';
import type { SignatureVerifier } from '../../pbft/driver/verifier.ts';
import { type Group, quorumOf, weakQuorumOf } from '../../pbft/group.ts';
import { type Certificate, statementBytes } from '../certificates/certificate.ts';
import { type CertificateTrust, verifyCertificate } from '../certificates/verify.ts';
import { notSettled } from '../client/answers.ts';
import { type GroupDefinition, trustIn } from './definition.ts';
import type { GroupFrame } from './frames.ts';
import { Questions } from './questions.ts';
import type { GroupTools } from './traffic.ts';

type Certified = Extract<GroupFrame, { type: 'certified' }>;
type Known = Pick<ClientDriver, 'group' | 'groupAt'>;

/** Validators execute at slightly different times, so ask again for this long, at this interval (milliseconds). */
const settleMs = 500;
const againMs = 25;
/** Missing answers are first requested again after this many milliseconds. The interval then doubles. */
const repeatMs = 1_000;

export class Certifier {
  readonly #tools: GroupTools;
  readonly #questions: Questions<Certified>;

  constructor(tools: GroupTools) {
    this.#tools = tools;
    this.#questions = new Questions(tools.clock);
  }

  /** Rejects with `NOT_SETTLED`, `NO_QUORUM`, or the reason of `signal`. */
  async certify(
    definition: GroupDefinition,
    known: Known,
    query: Uint8Array,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<Certificate> {
    const { clock, verifier, nameOf, traffic } = this.#tools;
    const began = clock.now();
    for (;;) {
      const { group } = known;
      const needed = weakQuorumOf(group);
      const spent = clock.now() - began;
      const { result, answers } = await this.#questions.put(
        group.validators,
        (id) => traffic.broadcastFrame(group, { type: 'certify', id, query }),
        (given) => assemble(definition, query, given, known, verifier),
        // A validator that has only just been named may not run a replica yet, and drops the question.
        { timeoutMs: Math.max(1, Math.min(timeoutMs - spent, Math.max(repeatMs, spent))), signal },
      );
      if (result !== undefined) return result;
      // That there is no result counts only from a validator of this epoch. Others lag, or were removed.
      const current = new Map([...answers].filter(([, { epoch }]) => epoch === group.epoch));
      const open = [...current.values()].filter(({ statement }) => statement === undefined).length;
      const isLate = clock.now() - began >= timeoutMs;
      if (isLate && open < needed) throw tooFew(group, needed, current, { nameOf, afterMs: timeoutMs });
      const someHaveIt = [...answers.values()].some(({ statement }) => statement !== undefined);
      const isOpen = open >= needed && current.size >= quorumOf(group) && (!someHaveIt || spent >= settleMs);
      if (isLate || isOpen) throw notSettled();
      await pause(clock, againMs, signal);
    }
  }

  onCertified(from: NodeId, frame: Certified): void {
    this.#questions.answer(from, frame.id, frame);
  }
}

/** Builds a certificate from the answers, or returns undefined. Skips bad signatures and invalid successions. */
function assemble(
  definition: GroupDefinition,
  query: Uint8Array,
  answers: ReadonlyMap<NodeId, Certified>,
  known: Known,
  verifier: SignatureVerifier,
): Certificate | undefined {
  const needed = weakQuorumOf(known.group);
  for (const { epoch, statement } of answers.values()) {
    const group = known.groupAt(epoch);
    if (statement === undefined || group === undefined) continue;
    const bytes = statementBytes(definition.id, epoch, query, statement);
    const signatures: { validator: NodeId; signature: Uint8Array }[] = [];
    for (const [validator, { epoch: theirs, statement: said, signature }] of answers) {
      const same = theirs === epoch && said !== undefined && Buffer.compare(said, statement) === 0;
      if (same && signature !== undefined && verifier.verify({ signer: validator, bytes, signature })) {
        signatures.push({ validator, signature });
      }
    }
    if (signatures.length < needed) continue;
    const enough = signatures.slice(0, needed);
    const certificate = { group: definition.id, epoch, query, statement, signatures: enough, succession: [] };
    if (!isProven(certificate, { id: definition.id, epoch: group })) continue;
    // Validators send the succession along while it is short.
    const offered = [...answers.values()].filter(({ succession }) => epoch > 0 && succession.length === epoch);
    const whole = offered.map(({ succession }) => ({ ...certificate, succession }));
    return whole.find((one) => isProven(one, trustIn(definition))) ?? certificate;
  }
  return undefined;
}

function isProven(certificate: Certificate, trust: CertificateTrust): boolean {
  try {
    verifyCertificate(certificate, trust);
    return true;
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return false; // The answers of honest validators make a valid one.
  }
}

function tooFew(
  group: Group,
  needed: number,
  answers: ReadonlyMap<NodeId, Certified>,
  { nameOf, afterMs }: { readonly nameOf: (node: NodeId) => string; readonly afterMs: number },
): QuorateError {
  const silent = group.validators.filter((id) => !answers.has(id));
  return new QuorateError(
    'NO_QUORUM',
    `A certificate needs ${needed} equal signatures; within ${duration(afterMs)} ${answers.size} came. ${whoWasSilent(silent, nameOf)}`,
    { validators: group.validators, f: group.f, needed, answering: [...answers.keys()], silent, afterMs },
  );
}
