/** Where a client's tokens come from, and the errors that say that its user has left. */
import { messageOf, QuorateError, readable } from '../base/errors.ts';
import type { ClientOptions } from './client.ts';

export const noToken = (why: string, cause?: unknown): QuorateError =>
  new QuorateError(
    'NOT_DELIVERED',
    `The token function has failed: ${why}. Check the route that grants tokens.`,
    { reason: 'token' },
    { cause },
  );

const signedOut = (): QuorateError =>
  new QuorateError('NOT_PERMITTED', 'Nobody is signed in. Sign in first.', { reason: 'signed-out' });

export const otherSubject = (): QuorateError =>
  new QuorateError('NOT_PERMITTED', 'The new token has another subject. Open a new connection.', { reason: 'subject' });

/** Reports whether a client's error means that nothing of its user may go on, or stay in sight. */
export const hasUserLeft = (error: QuorateError | undefined): boolean =>
  error?.data['reason'] === 'signed-out' || error?.data['reason'] === 'subject';

export const isToken = (given: unknown): given is string => typeof given === 'string' && /^\s*[!-~]+\s*$/.test(given);

export const isJwt = (given: unknown): boolean => typeof given === 'string' && /^ey[\w-]+\.[\w-]+\./.test(given);

/** Returns the unverified `sub` of a JWT, which is good only for comparing it with another. */
export const claimedBy = (token: string): unknown =>
  readable(() => JSON.parse(atob(`${token.split('.')[1]}`.replaceAll('-', '+').replaceAll('_', '/'))).sub);

/** Returns the token in what a token function has returned, or why the user gets none. Throws if that has failed. */
async function tokenIn(given: string | null | Response): Promise<string | QuorateError> {
  if (given === null) return signedOut();
  if (isToken(given)) return given.trim();
  if (typeof given?.text !== 'function') throw new Error('it must return only the token, as a string or a response');
  const text = await given.text();
  if (given.ok) return tokenIn(text);
  if (given.status === 401) return signedOut();
  if (given.status !== 403) throw new Error(`its route has answered with status ${given.status}`);
  // Pages show this message, so it must not be JSON, or the error page of a proxy.
  const message = /^[^<{]{1,500}$/.test(text.trim()) ? text.trim() : 'The server refuses this user a token.';
  return new QuorateError('NOT_PERMITTED', message, { reason: 'token' });
}

export class Tokens {
  readonly #source: ClientOptions['token'];
  #latest: string | QuorateError = '';
  #asked = 0;
  #answered = 0;

  constructor(source: ClientOptions['token']) {
    this.#source = source;
    if (typeof source === 'string') this.#latest = source.trim();
  }

  get isFixed(): boolean {
    return typeof this.#source === 'string';
  }

  /** Resolves with the newest token, with `NOT_PERMITTED` if the user gets none, or with the failure of the function. */
  async next(given?: string): Promise<string | QuorateError> {
    const source = this.#source;
    const turn = ++this.#asked;
    try {
      const token = await tokenIn(given ?? (typeof source === 'string' ? (this.#latest as string) : await source()));
      // A slow answer must not bring back a user who has left since.
      if (turn > this.#answered) {
        this.#answered = turn;
        this.#latest = token;
      }
      return this.#latest;
    } catch (cause) {
      return noToken(messageOf(cause), cause);
    }
  }
}
