/** The run in which an agent answers a round. It is *sealed*: only the round may show what the agent has answered. */

import { decodeLarge, encodeValue } from '../../../../base/encoding/codec.ts';
import { type Entry, isLargeValue } from '../commands.ts';
import type { Sender } from './message.ts';
import type { Run } from './run.ts';

export type AskingRound = NonNullable<Sender['round']>;

/** The workflow of such a run is `KIND.answers.NAME`. No action has a dot in its name. */
export const answersPrefix = 'answers.';

export const isAnswer = ({ sender }: Run): boolean => sender?.round !== undefined;

/** Returns what readers see of a value in a sealed run: its questions and errors, but no result, input or state. */
export function sealed(run: Run, { kind, call, value }: Pick<Entry, 'kind' | 'call' | 'value'>): Entry['value'] {
  if (kind === 'began') return call === undefined || typeof value !== 'object' ? undefined : withoutInput(value);
  if (kind === 'ended') return run.ended === 'done' ? undefined : value;
  return kind === 'done' || (kind === 'started' && run.continued > 0) ? undefined : value;
}

function withoutInput(note: Uint8Array): Uint8Array | undefined {
  const shown = isLargeValue(note) ? undefined : decodeLarge(note);
  if (!shown?.ok) return undefined;
  const fields = Object.entries({ ...(shown.value as object) });
  const kept = fields.filter(([name, field]) => name !== 'input' && ['number', 'string'].includes(typeof field));
  return encodeValue(Object.fromEntries(kept));
}
