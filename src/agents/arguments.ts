/** Validates the arguments of `Agents`. */

import * as v from 'valibot';
import { text as textUpTo } from '../base/checks/arguments.ts';
import { attributionOptions } from '../base/checks/attribution.ts';
import { encodeHeld } from '../base/encoding/codec.ts';
import { QuorateError } from '../base/errors.ts';
import { checkAgentId } from '../crdt/registry/record.ts';
import { orderingOptions, signalArguments } from '../protocols/store/store.ts';
import { acrossHomes } from '../work/homes/listing.ts';

const kindName = textUpTo(128);
/** `checkStart` validates `id` and `input`. */
export const startArguments = v.object({
  kind: kindName,
  id: v.optional(v.unknown()),
  input: v.optional(v.unknown()),
  ...orderingOptions,
});
const shareText = 'must be above 0 and at most 1';
export const rebalanceArguments = v.object({
  share: v.optional(v.pipe(v.number(shareText), v.gtValue(0, shareText), v.maxValue(1, shareText)), 0.1),
  dryRun: v.optional(v.boolean('must be true or false'), false),
  ...signalArguments.entries,
});
const prefixArguments = v.object({
  prefix: v.optional(v.pipe(v.string('must be a string'), v.maxLength(256, 'must have at most 256 characters')), ''),
  ...signalArguments.entries,
});
export const savedArguments = v.object({ ...prefixArguments.entries, ...acrossHomes });
export const kindsArguments = v.object({ ...orderingOptions, ...acrossHomes });
export const moveArguments = v.object({ to: v.optional(v.string('must be the id of a node')), ...orderingOptions });
export const stopArguments = v.object({ id: v.string('must be the id of an agent'), ...orderingOptions });
export const inspectArguments = v.object({
  id: textUpTo(256),
  largeValues: v.optional(v.boolean('must be true or false'), true),
  ...orderingOptions,
});
const rangeArguments = v.object({ kind: kindName, ...prefixArguments.entries });
const keepDocuments = v.optional(v.boolean('must be true or false'));
export const deleteArguments = v.object({ ...stopArguments.entries, ...attributionOptions, keepDocuments });
export const deleteAllArguments = v.object({ ...rangeArguments.entries, ...attributionOptions, keepDocuments });
export const allArguments = v.object({ ...rangeArguments.entries, after: v.optional(textUpTo(256)), ...acrossHomes });
/**
 * The input of an agent. More is refused with `PAYLOAD_TOO_LARGE`.
 * @limit Agents
 */
const maxInputBytes = 8_192; // Input and state together fit into one entry.

export function checkStart(id: unknown, input: unknown): void {
  checkAgentId(id);
  const { length } = input === undefined ? new Uint8Array() : encodeHeld(input);
  if (length <= maxInputBytes) return;
  const text = `The input of agent '${id}' takes ${length} bytes, and ${maxInputBytes} is the limit. Store it elsewhere and pass a key.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', text, { id, bytes: length, limit: maxInputBytes });
}
