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
