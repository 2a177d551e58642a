/** A message as the history keeps it. Its notes go with it, so an edit or a regeneration takes them back too. */
import type { UIMessage } from 'ai';
import { shifted, type Window } from './window.ts';

export interface ChatMessage extends UIMessage {
  /** The subject who has written a user's message. No page can set it. */
  readonly author?: string;
}

/** The window with which the next turn begins. It has the `summary` only on the answer at `summaryAt`. */
export interface Note extends Window {
  /** What this turn has added to the prompt would make later turns fail too. */
  readonly isRefused?: true;
  /** The next turn goes on with the same task. */
  readonly isSteered?: true;
}

export type StoredMessage = ChatMessage & {
  readonly prompt?: Note;
  /** The window with which this answer goes on, if its own steps have changed that. */
  readonly resume?: Window;
  /** Gives the calls that wait for approval their keys. One may have begun before a deploy made it need approval. */
  readonly keySeed?: string;
  /** No turn has begun with this user's message. */
  readonly isAdded?: true;
};

export function withoutNote(stored: StoredMessage): ChatMessage {
  const { prompt: _prompt, resume: _resume, keySeed: _keySeed, isAdded: _isAdded, ...message } = stored;
  return message;
}

/** Returns the answer at `at` as it is after `count` messages have been put before it. */
export function movedDown(answer: StoredMessage, at: number, count: number): StoredMessage {
  const { prompt, resume } = answer;
  return {
    ...answer,
    ...(prompt && { prompt: shifted(prompt, at, count) }),
    ...(resume && { resume: shifted(resume, at, count) }),
  };
}

/**
 * An answer of a chat, as JSON. Beyond that, the history lacks the outputs of its oldest tool calls.
 * @limit Clients and HTTP
 */
const maxStoredAnswerBytes = 59 << 20; // One save stores it together with its question, which may have 4 MiB.
const notKept = 'The call has succeeded, but its output is not kept, because the answer is too large.';

const bytesOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value) ?? '');

/** Returns an answer that can be stored. A save that is too large would lose the whole turn. */
export function fitted(answer: UIMessage, mostBytes = maxStoredAnswerBytes): UIMessage {
  let excess = answer.parts.reduce((sum, part) => sum + bytesOf(part), 0) - mostBytes;
  if (excess <= 0) return answer;
  const parts = answer.parts.map((part) => {
    const saved = excess > 0 && 'output' in part ? bytesOf(part.output) - bytesOf(notKept) : 0;
    if (saved <= 0) return part;
    excess -= saved;
    // Pages and `toModelOutput` rely on the type of an output, so the note cannot take its place.
    const { output: _output, ...call } = part as typeof part & { output: unknown };
    return { ...call, state: 'output-error', errorText: notKept } as typeof part;
  });
  return { ...answer, parts };
}
