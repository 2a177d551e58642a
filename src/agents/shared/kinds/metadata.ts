/** What the validators are told of a kind and of each of its agents, so that they can be found while they sleep. */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { invalid } from '../../../base/checks/arguments.ts';
import { decodeValue, encodeLarge, encodeValue } from '../../../base/encoding/codec.ts';
import { messageOf, QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import { isPlainObject, type Problems, type RecordFields } from '../../../crdt/registry/record.ts';
import { readFields } from '../../../crdt/registry/record-fields.ts';
import type { StateShape } from '../states/stored-form.ts';
import { defaultZone, encodeMetadata, type Metadata, maxMetadataBytes, maxTerms, termsOf } from '../states/terms.ts';

/** The option `metadata` of a kind. */
export class MetadataSource {
  /** Changes with the source text of the function, and with what it makes of a new agent. 0 if there is no function. */
  readonly edition: number;
  /** The encoded metadata of an agent that has never saved. */
  readonly initial: string;
  readonly #kind: string;
  readonly #make: ((state: never) => unknown) | undefined;

  /** Throws `INVALID_METADATA` if the function fails on the initial state. */
  constructor(
    kind: string,
    make: ((state: never) => unknown) | undefined,
    initialState: unknown,
    /** The versions mark changes that the function's text does not show, such as those of a function that it calls. */
    versions: readonly [stateVersion: number, version: unknown],
  ) {
    this.#kind = kind;
    this.#make = make;
    this.initial = this.of(initialState, 'its initial state');
    const digest = make && hash('sha256', `${versions} ${this.initial} ${make}`, 'hex');
    this.edition = digest === undefined ? 0 : 1 + Number.parseInt(digest.slice(0, 12), 16);
  }

  /** Returns the encoded metadata of a state, which `whose` names. Throws `INVALID_METADATA`. */
  of(state: unknown, whose: string): string {
    if (this.#make === undefined || state === undefined) return '';
    const what = `metadata of the kind '${this.#kind}'`;
    let custom: unknown;
    try {
      custom = this.#make(state as never);
    } catch (cause) {
      const text = `${what} has thrown for ${whose}: ${messageOf(cause)}. Let it return an object for every state.`;
      throw new QuorateError('INVALID_METADATA', text, { kind: this.#kind }, { cause });
    }
    const problems: Problems = new Map();
    const metadata = readFields({ custom: custom ?? null }, problems).custom ?? {};
    const encoded = problems.size === 0 ? encodeMetadata(metadata) : '';
    const excess = problems.size === 0 ? excessOf(metadata, encoded) : undefined;
    if (excess !== undefined) problems.set('custom', `${excess}. Return only what searches need`);
    if (problems.size === 0) return encoded;
    throw invalid(`What ${what} returns for ${whose} cannot be used`, Object.fromEntries(problems), 'INVALID_METADATA');
  }
}

function excessOf(metadata: Metadata, encoded: string): string | undefined {
  const bytes = Buffer.byteLength(encoded, 'base64');
  if (bytes > maxMetadataBytes) return `takes ${bytes} bytes, and ${maxMetadataBytes} is the limit`;
  const { size } = termsOf(defaultZone, metadata);
  return size > maxTerms ? `has ${size} values, and ${maxTerms} is the limit` : undefined;
}

/** The fields of the registry that all agents of a kind share. The schemas of messages are too large to be among them. */
const shared = ['capabilities', 'version', 'custom', 'description', 'capacity', 'preferences', 'timeoutMs'] as const;

/** Each search reads the descriptions of all kinds, so they have no larger defaults of a state. */
const maxDefaultsBytes = 4_096;
const shapeSchema = v.object({
  stateVersion: v.number(),
  isDefined: v.boolean(),
  initialState: v.optional(v.unknown()),
  lacksDefaults: v.optional(v.boolean()),
});
/** What a node without the code of a kind knows of its states. */
export type DescribedShape = v.InferOutput<typeof shapeSchema>;

function describeShape({ stateVersion, isDefined, initialState }: StateShape): DescribedShape {
  if (initialState === undefined) return { stateVersion, isDefined };
  const isSmall = encodeLarge('The initial state', initialState).length <= maxDefaultsBytes;
  return { stateVersion, isDefined, ...(isSmall ? { initialState } : { lacksDefaults: true }) };
}

export function shapeIn(description: Uint8Array): DescribedShape | undefined {
  const decoded = decodeValue(description);
  return decoded.ok && v.is(v.object({ shape: shapeSchema }), decoded.value) ? decoded.value.shape : undefined;
}

/** Even an empty description tells a node that has heard of no host that the kind sleeps. */
export function encodeDescription(metadata: Readonly<Record<string, unknown>>, shape?: StateShape): Uint8Array {
  const fields = readFields(Object.fromEntries(shared.map((name) => [name, metadata[name]])), new Map());
  const given = Object.entries(fields).filter(([, value]) => !(Array.isArray(value) && value.length === 0));
  return encodeValue({ ...Object.fromEntries(given), ...(shape && { shape: describeShape(shape) }) });
}

/** Any member may have written a description, so one that no host could have made counts as empty. */
export function decodeDescription(description: Uint8Array): Partial<RecordFields> {
  const decoded = decodeValue(description);
  const given: Record<string, Value> = decoded.ok && isPlainObject(decoded.value) ? (decoded.value as never) : {};
  const problems: Problems = new Map();
  const fields = readFields(Object.fromEntries(shared.map((name) => [name, given[name]])), problems);
  return problems.size === 0 ? fields : {};
}
