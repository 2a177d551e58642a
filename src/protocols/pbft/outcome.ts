/** The outcome of a request, as encoded in a reply's `result`. */
import { Reader, Writer } from '../../base/encoding/byte-fields.ts';

export type CommandResult =
  | { readonly ok: true; readonly value: Uint8Array }
  /**
   * `failed`: the application threw. `too-large`: the result exceeded the group's limit. `postponed`: the client had
   * used up its share of the batch, so the command did not run and must be sent again.
   */
  | { readonly ok: false; readonly reason: 'failed' | 'too-large' | 'postponed' };

export type Outcome =
  | { readonly kind: 'done'; readonly results: readonly CommandResult[] }
  | { readonly kind: 'opened'; readonly session: number }
  /** The session was evicted or replaced. It is unknown whether the request ran before that. */
  | { readonly kind: 'no-session' }
  /** Executed before and acknowledged by the client, so the reply is gone. */
  | { readonly kind: 'acknowledged' }
  /** Executed before; the reply was dropped because the client's cached replies grew too large. */
  | { readonly kind: 'forgotten' }
  /** Too many unacknowledged requests; not executed. */
  | { readonly kind: 'beyond-window' }
  /** A reconfiguration vote was counted. The change takes effect after sequence `effective`; 0 if undecided. */
  | { readonly kind: 'voted'; readonly effective: number }
  /** The vote was not counted: the voter is not a validator, the list is invalid, or another change is in progress. */
  | { readonly kind: 'refused' };

const kinds = [
  'done',
  'opened',
  'no-session',
  'acknowledged',
  'forgotten',
  'beyond-window',
  'voted',
  'refused',
] as const;
const reasons = ['failed', 'too-large', 'postponed'] as const;

export function encodeOutcome(outcome: Outcome): Uint8Array {
  const w = new Writer().uint(kinds.indexOf(outcome.kind));
  if (outcome.kind === 'opened') w.uint(outcome.session);
  else if (outcome.kind === 'voted') w.uint(outcome.effective);
  else if (outcome.kind === 'done') {
    w.list(outcome.results, (inner, result) => {
      if (result.ok) inner.uint(0).bytes(result.value);
      else inner.uint(1 + reasons.indexOf(result.reason));
    });
  }
  return w.finish();
}

/** Decodes an outcome. Returns undefined if the bytes are malformed. */
export function decodeOutcome(bytes: Uint8Array): Outcome | undefined {
  const r = new Reader(bytes);
  const kind = kinds[r.uint()];
  let outcome: Outcome | undefined;
  if (kind === 'opened') outcome = { kind, session: r.uint() };
  else if (kind === 'voted') outcome = { kind, effective: r.uint() };
  else if (kind === 'done')
    outcome = { kind, results: r.list(bytes.length, (inner) => readResult(inner, bytes.length)) };
  else if (kind !== undefined) outcome = { kind };
  return r.complete ? outcome : undefined;
}

function readResult(r: Reader, maxLength: number): CommandResult {
  const status = r.uint();
  if (status === 0) return { ok: true, value: r.bytes(maxLength) };
  const reason = reasons[status - 1];
  if (reason === undefined) r.failed = true;
  return { ok: false, reason: reason ?? 'failed' };
}
