/** `channels.delayed` answers with messages as format 9 has them. That stays, as validators of two releases must agree. */

import type { Value } from '../../../base/value.ts';

export function withoutChain(message: Value): Value {
  if (typeof message !== 'object' || message === null || !('chain' in message)) return message;
  const { chain: _, reading: _reading, keys: _keys, ...rest } = message as Record<string, Value>;
  return rest as Value;
}
