/** Homes in format 9, and the deploy check of 0.4.0, refuse a message that names its chain. */

import type { Value } from '../../../base/value.ts';

export function withoutChain(message: Value): Value {
  if (typeof message !== 'object' || message === null || !('chain' in message)) return message;
  const { chain: _, ...rest } = message;
  return rest as Value;
}
