/** Homes in format 9, and the deploy check of 0.4.0, refuse a message that names its chain, or is a reading. */

import type { Value } from '../../../base/value.ts';

export function withoutChain(message: Value): Value {
  if (typeof message !== 'object' || message === null || !('chain' in message)) return message;
  const { chain: _, reading: _reading, keys: _keys, ...rest } = message as Record<string, Value>;
  return rest as Value;
}
