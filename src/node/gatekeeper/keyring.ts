/**
 * The network keys of a node. Pure. A rotation has four steps, and all nodes take one before any takes the next:
 * `accept` the new key too, `check` that no other rotation has come between, `use` it, and `retire` the others.
 * So any two nodes can connect at any moment.
 */
import { hash } from 'node:crypto';
import * as v from 'valibot';

export const keySchema = v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/));
export const keyringSchema = v.object({
  /** The newest is last. */
  accepted: v.array(keySchema),
  used: keySchema,
  /** Digests. They tell a configuration that is out of date from one with an unrelated key. */
  retired: v.array(v.string()),
});
export type Keyring = v.InferOutput<typeof keyringSchema>;

export const steps = ['accept', 'check', 'use', 'retire'] as const;
export type Step = (typeof steps)[number];

const digestOf = (text: string): string => hash('sha256', `quorate network key\0${text}`);

export const isRetired = (ring: Keyring, key: string): boolean => ring.retired.includes(digestOf(key));

/** Each motion names the key that is replaced, so that its votes cannot be used again later. */
export const motionsFor = (ring: Keyring, key: string): string[] =>
  ring.accepted.map((former) => `key/${digestOf(former + key)}`);

/** Returns the keys to start with. The stored ones count if they follow from the configured key. */
export function keyringAtStart(configured: string, stored: Keyring | undefined): Keyring {
  if (stored !== undefined && (stored.accepted.includes(configured) || isRetired(stored, configured))) return stored;
  return { accepted: [configured], used: configured, retired: [] };
}

/** Returns undefined for a step out of turn. Of two rotations at once, the overtaken one thus stops. */
export function afterStep(ring: Keyring, step: Step, key: string): Keyring | undefined {
  const others = ring.accepted.filter((one) => one !== key);
  if (step === 'accept') return isRetired(ring, key) ? undefined : { ...ring, accepted: [...others, key] };
  if (ring.accepted.at(-1) !== key) return undefined;
  if (step === 'check') return ring;
  if (step === 'use') return { ...ring, used: key };
  if (ring.used !== key) return undefined;
  return { accepted: [key], used: key, retired: [...ring.retired, ...others.map(digestOf)] };
}
