/** Sends the answer to a question, and explains it if the question is not open. */
import { type ErrorData, isQuorateError, QuorateError } from '../../base/errors.ts';
import type { OrderingOptions } from '../../protocols/coordination/client/ordering.ts';
import { approvalPrefix, indexIn, isApproval } from './journal/questions.ts';
import { type RunReader, waitsIn } from './run-reader.ts';

export interface Answering {
  readonly id: string;
  /** The id of a question, or a name. */
  readonly name: string;
  readonly isUpgraded: boolean;
  readonly send: (name: string) => Promise<void>;
}

export async function answerQuestion(
  reader: RunReader,
  { id, name, isUpgraded, send }: Answering,
  options: OrderingOptions | undefined,
): Promise<void> {
  try {
    await send(isUpgraded ? name : await formerNameOf(reader, id, name, options));
  } catch (error) {
    if (!isQuorateError(error, 'NOT_FOUND') || error.data['name'] === undefined) throw error;
    const { head } = await reader.find(id, options);
    const open = waitsIn(head).filter(({ kind }) => kind === 'approval');
    const waits = open.map((wait) => ({ id: wait.id, name: wait.name, question: wait.question }));
    const list = waits.map((wait) => `${wait.name} (${wait.id})`).join(', ') || 'nothing';
    const text = `${whyNot({ ...error.data, name })} Pending approvals: ${list}.`;
    throw new QuorateError('NOT_FOUND', text, { ...error.data, name, open: waits.map((wait) => wait.name), waits });
  }
}

function whyNot({ id, name, reason }: ErrorData): string {
  if (reason === 'closed') return `The question ${name} of run '${id}' is not open: it was answered or withdrawn.`;
  if (reason !== 'asked-again') return `Run '${id}' is not waiting for the approval '${name}'.`;
  return `Run '${id}' has asked for the approval '${name}' more than once, and a name answers only the first question. Read the open question, and pass its id instead of the name.`;
}

/** Format 5 gives an answer to the oldest open question of a name. So the client checks that this is the right one. */
async function formerNameOf(
  reader: RunReader,
  id: string,
  given: string,
  options: OrderingOptions | undefined,
): Promise<string> {
  const waits = (await reader.formerWaits(id, options)).filter((wait) => isApproval(wait.name ?? ''));
  const refusal = (reason: string): QuorateError => {
    const data = { id, name: given, reason };
    return new QuorateError('NOT_FOUND', whyNot(data), data);
  };
  const meant = waits.find((wait) => wait.name === approvalPrefix + given || wait.id === given);
  const oldest = waits.find((wait) => wait.isOpen && wait.name === meant?.name);
  if (indexIn(given) === undefined) {
    if (oldest !== undefined && oldest !== meant) throw refusal('asked-again');
    return given;
  }
  if (meant?.isOpen !== true) throw refusal('closed');
  if (oldest === meant) return (meant.name ?? '').slice(approvalPrefix.length);
  const text = `Until every validator runs this release, questions of one name are answered in order. Answer ${oldest?.id} of run '${id}' first.`;
  throw new QuorateError('WRONG_VERSION', text, { id, name: given, reason: 'not-upgraded' });
}
