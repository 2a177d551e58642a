/** Sends the answer to a question, and explains it if the question is not open. */
import { type ErrorData, isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type RunReader, waitsIn } from './run-reader.ts';

export interface Answering {
  readonly id: string;
  /** The id of a question, or a name. */
  readonly name: string;
  readonly send: () => Promise<void>;
}

export async function answerQuestion(
  reader: RunReader,
  { id, name, send }: Answering,
  options: OrderingOptions | undefined,
): Promise<void> {
  try {
    await send();
  } catch (error) {
    if (!isQuorateError(error, 'NOT_FOUND') || error.data['name'] === undefined) throw error;
    // The refusal may be that of a rerun, which has taken this run's place.
    const { head } = await reader.find(String(error.data['id'] ?? id), options);
    const open = waitsIn(reader.kinds, head).filter(({ kind }) => kind === 'approval');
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
