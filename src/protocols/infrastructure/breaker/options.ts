import { hash } from 'node:crypto';
import * as v from 'valibot';
import { checkOptions, functionOf, numberFrom, text, wholeFrom } from '../../../base/checks/arguments.ts';
import { compileCriteria } from '../../../crdt/registry/criteria.ts';
import { scope } from '../../sharing/scope.ts';
import { agents } from '../protected-agents.ts';
import type { BreakerOptions } from './breaker.ts';

const longestMs = 86_400_000;
const maxIdBytes = 300;

const schema = v.strictObject({
  agent: agents,
  method: v.optional(text(256)),
  id: v.optional(text(maxIdBytes)),
  failureThreshold: v.optional(wholeFrom(1, 1_000_000), 5),
  failureRatio: v.optional(numberFrom(0, 1), 0.5),
  windowMs: v.optional(numberFrom(10, longestMs), 10_000),
  recoveryTimeMs: v.optional(numberFrom(1, longestMs), 30_000),
  maxRecoveryTimeMs: v.optional(numberFrom(1, 8 * longestMs)),
  slowCallMs: v.optional(numberFrom(0.001, longestMs)),
  scope,
  fallbackAgents: v.optional(
    v.pipe(v.array(text(256), 'must be a list of agents'), v.maxLength(16, 'must name at most 16 agents')),
    [],
  ),
  classify: v.optional(functionOf<NonNullable<BreakerOptions['classify']>>()),
});

export type BreakerConfig = ReturnType<typeof breakerConfig>;

/** Validates the options. Throws `INVALID_CRITERIA`, or `INVALID_ARGUMENT` naming every invalid field. */
export function breakerConfig(options: BreakerOptions) {
  // Invalid criteria have their own error code.
  if (typeof options?.agent === 'object') compileCriteria(options.agent);
  const config = checkOptions(
    'breaker',
    schema,
    options,
    ({ recoveryTimeMs = 0, maxRecoveryTimeMs = recoveryTimeMs }) =>
      maxRecoveryTimeMs < recoveryTimeMs ? { maxRecoveryTimeMs: 'must not be below recoveryTimeMs' } : {},
  );
  return {
    ...config,
    id: config.id ?? defaultId(config),
    maxRecoveryTimeMs: config.maxRecoveryTimeMs ?? 8 * config.recoveryTimeMs,
    slowCallMs: config.slowCallMs ?? Number.POSITIVE_INFINITY,
  };
}

function defaultId({ agent, method }: Pick<BreakerOptions, 'agent' | 'method'>): string {
  const target = typeof agent === 'string' ? agent : JSON.stringify(agent, describeOdd);
  const id = method === undefined ? target : `${target}.${method}`;
  return Buffer.byteLength(id) <= maxIdBytes ? id : hash('sha256', id, 'base64url');
}

/** Serializes values that JSON does not support, so that different criteria get different ids. */
function describeOdd(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return { bigint: String(value) };
  if (value instanceof Map) return { map: [...value] };
  return value;
}
