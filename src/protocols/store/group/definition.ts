/**
 * The definition of a group of validators: its name, its founders, and the constants that all must share.
 * Its hash is the group's id, which every signature covers.
 */
import * as v from 'valibot';
import { encodePayload } from '../../../base/encoding/codec.ts';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import {
  foundingGroup,
  type Group,
  type GroupParameters,
  groupId,
  maxValidators,
  resilienceProblem,
  validatorsProblem,
} from '../../pbft/group.ts';
import type { GroupTrust } from '../certificates/verify.ts';
import { coordinationParameters } from '../machine/limits.ts';
import { decodedAs, integer, whole } from '../machine/shapes.ts';

export interface GroupDefinition {
  readonly name: string;
  readonly founders: Group;
  readonly parameters: GroupParameters;
  readonly id: Uint8Array;
  /** The groups whose state this one continues, latest first (`recovery.ts`). The id does not cover them. */
  readonly recovers: readonly RecoveredGroup[];
}

export interface RecoveredGroup {
  /** Hexadecimal. */
  readonly group: string;
  /** The last sequence of that group that was carried over. */
  readonly seq: number;
}

/**
 * Earlier groups of validators that a recovered or restored mesh remembers. It keeps the first and the latest ones, and
 * can recover any number of times.
 * @limit Storage
 */
export const maxRecoveries = 32;

/** Defines a group. Throws `INVALID_ARGUMENT` for invalid or duplicate ids, and for n < 3f + 1. */
export function defineGroup(name: string, validators: readonly NodeId[], f: number): GroupDefinition {
  // The same founders are one group, in any order.
  const founders = foundingGroup(validators.toSorted(), f);
  const parameters = coordinationParameters;
  return { name, founders, parameters, id: groupId(name, founders, parameters), recovers: [] };
}

const schema = v.strictObject({
  /** The name of the mesh, or `<mesh>/<zone>`. */
  name: v.pipe(v.string(), v.regex(/^[\w.-]{1,64}(\/[\w.-]{1,64})?$/)),
  validators: v.pipe(v.array(v.custom<NodeId>(isNodeId)), v.maxLength(maxValidators)),
  f: integer,
  recovers: v.optional(
    v.pipe(
      v.array(v.strictObject({ group: v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/)), seq: whole() })),
      v.maxLength(maxRecoveries),
    ),
    [],
  ),
});

export const maxDefinitionBytes = 8 * 1024;

export function encodeDefinition({ name, founders: { validators, f }, recovers }: GroupDefinition): Uint8Array {
  return encodePayload({ name, validators, f, ...(recovers.length > 0 && { recovers }) }, maxDefinitionBytes);
}

export const idOf = ({ id }: GroupDefinition): string => id.toHex();

/** A recovered group has the origin of the first that it continues. */
export const originOf = (definition: GroupDefinition): string => definition.recovers.at(-1)?.group ?? idOf(definition);

/** Returns true if this is the group with the hexadecimal id, or a recovery of it. */
export const continues = (definition: GroupDefinition, group: string): boolean =>
  idOf(definition) === group || definition.recovers.some((one) => one.group === group);

/** Decodes a definition from a peer or a file. Returns undefined if it is not valid. */
export function decodeDefinition(bytes: Uint8Array): GroupDefinition | undefined {
  const decoded = decodedAs(schema, bytes, maxDefinitionBytes);
  if (decoded === undefined) return undefined;
  const { name, validators, f, recovers } = decoded;
  if (validatorsProblem(validators) !== undefined || resilienceProblem(validators.length, f) !== undefined)
    return undefined;
  return { ...defineGroup(name, validators, f), recovers };
}

/** Returns the name of a home's group. */
export const nameOfGroup = (mesh: string, home: string): string => `${mesh}/${home}`;

/** Returns what a verifier of this group's certificates must know. */
export function trustIn({ name, founders: { validators, f }, parameters }: GroupDefinition): GroupTrust {
  return { mesh: name, validators, f, parameters };
}
