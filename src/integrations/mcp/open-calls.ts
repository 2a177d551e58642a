/**
 * Supports cancellation for clients of the 2025 protocol versions, which cancel a call in a separate request. All
 * clients number their calls from 0, so each client is given a session id when it connects. The id has no other
 * meaning, so a restarted server accepts ids that it did not issue.
 */
import { randomUUID } from 'node:crypto';
import * as v from 'valibot';

const nameHeader = 'mcp-session-id';

const id = v.union([v.pipe(v.string(), v.maxLength(256)), v.number()]);
const begun = v.object({ id, method: v.string() });
const cancelled = v.object({ method: v.literal('notifications/cancelled'), params: v.object({ requestId: id }) });

/** The number of calls remembered across all clients. A call lasts at most 50 s, so the oldest has normally ended. */
const maxCalls = 1_000;

export class OpenCalls {
  readonly #latest = new Map<string, AbortController>();

  /** Returns a signal that aborts when the request aborts, or when a client of the same scope cancels the call. */
  signalOf({ headers, signal }: Request, body: unknown, scope = ''): AbortSignal {
    const client = headers.get(nameHeader);
    if (client === null) return signal;
    const keyOf = (call: string | number): string => JSON.stringify([scope, client, call]);
    if (v.is(cancelled, body)) this.#latest.get(keyOf(body.params.requestId))?.abort();
    if (!v.is(begun, body)) return signal;
    const call = new AbortController();
    this.#latest.set(keyOf(body.id), call);
    const [oldest] = this.#latest.keys();
    if (this.#latest.size > maxCalls && oldest !== undefined) this.#latest.delete(oldest);
    return AbortSignal.any([signal, call.signal]);
  }
}

/** Adds a new session id to the response if the request is `initialize`. */
export function named(response: Response, body: unknown): Response {
  if (v.is(begun, body) && body.method === 'initialize') response.headers.set(nameHeader, randomUUID());
  return response;
}
