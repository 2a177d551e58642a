/** The config of a barrier in canonical form, so that equal configs have equal bytes. */
import * as v from 'valibot';
import { checked } from '../../../../base/checks/arguments.ts';
import { byKey } from '../../../../base/collections/sorted.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { maxNameLength, whole } from '../../../store/declare.ts';
import { idOf } from '../voices.ts';
import type { BarrierOptions } from './barrier.ts';

/**
 * Participants in a barrier. More are refused with `INVALID_ARGUMENT`.
 * @limit Coordination
 */
export const maxParticipants = 1_024;
/** Maximum total size of the participants' names, in UTF-8 bytes. The list must fit into one reply. */
const maxNamesBytes = 24 * 1024;
const maxZones = 128;
/**
 * A lease ranges from the shortest time that survives a few lost messages to a week. A deadline has the same maximum.
 */
const minLeaseMs = 500;
const maxSpanMs = 7 * 24 * 3_600_000;
const defaultLeaseMs = 10_000;

/** A name, also limited in bytes, because the validators store up to two names per participant. */
export const nameSchema = v.pipe(v.string(), v.minLength(1), v.maxLength(maxNameLength), v.maxBytes(maxNameLength));
const countSchema = whole(1, maxParticipants);

const ascending = <T>(items: readonly T[], name: (item: T) => string): boolean =>
  items.every((item, index) => index === 0 || name(items[index - 1] as T) < name(item));
const bytesOf = (names: readonly string[]): number => names.reduce((sum, name) => sum + Buffer.byteLength(name), 0);

const agentsSchema = v.pipe(
  v.array(nameSchema),
  v.minLength(1),
  v.maxLength(maxParticipants),
  v.check((agents) => ascending(agents, (agent) => agent), 'participants must be sorted, each once'),
  v.check(
    (agents) => bytesOf(agents) <= maxNamesBytes,
    `the names of all participants have more than ${maxNamesBytes} bytes`,
  ),
);
const zonesSchema = v.pipe(
  v.array(v.strictTuple([nameSchema, countSchema])),
  v.minLength(1),
  v.maxLength(maxZones),
  v.check((zones) => ascending(zones, ([zone]) => zone), 'zones must be sorted, each once'),
  v.check((zones) => bytesOf(zones.map(([zone]) => zone)) <= maxNamesBytes, 'the names of the zones are too long'),
  v.check((zones) => zones.reduce((sum, [, count]) => sum + count, 0) <= maxParticipants, 'too many participants'),
);

const whoSchema = v.variant('kind', [
  v.strictObject({ kind: v.literal('list'), agents: agentsSchema }),
  v.strictObject({ kind: v.literal('count'), count: countSchema }),
  v.strictObject({ kind: v.literal('zones'), zones: zonesSchema }),
]);
export type ExpectedParticipants = v.InferOutput<typeof whoSchema>;

export const configSchema = v.pipe(
  v.strictObject({
    who: whoSchema,
    strategy: v.picklist(['flat', 'hierarchical']),
    onLost: v.picklist(['wait', 'break', 'proceed']),
    deadlineMs: v.nullable(whole(1, maxSpanMs)),
    minimum: countSchema,
    leaseMs: whole(minLeaseMs, maxSpanMs),
  }),
  v.check((config) => config.minimum <= expectedOf(config.who), 'minimum is more than all participants'),
);

export type BarrierConfig = v.InferOutput<typeof configSchema>;

export function expectedOf(who: ExpectedParticipants): number {
  if (who.kind === 'list') return who.agents.length;
  if (who.kind === 'count') return who.count;
  return who.zones.reduce((sum, [, count]) => sum + count, 0);
}

/** Returns the number of participants expected from a zone, or undefined if the config does not specify it. */
export function shareOf(who: ExpectedParticipants, zone: string): number | undefined {
  return who.kind === 'zones' ? who.zones.find(([name]) => name === zone)?.[1] : undefined;
}

export function configFromOptions(options: BarrierOptions): BarrierConfig {
  const { participants, perZone } = options;
  if ((participants === undefined) === (perZone === undefined)) {
    throw invalid(options.id, 'give either participants (names, or how many) or perZone');
  }
  const config = {
    who:
      perZone !== undefined
        ? { kind: 'zones', zones: Object.entries(perZone).sort(byKey) }
        : typeof participants === 'number'
          ? { kind: 'count', count: participants }
          : { kind: 'list', agents: [...(participants ?? [])].map(idOf).sort() },
    strategy: options.strategy ?? 'flat',
    onLost: options.onLost ?? 'wait',
    deadlineMs: options.deadlineMs ?? null,
    minimum: options.minimum ?? 1,
    leaseMs: options.leaseMs ?? defaultLeaseMs,
  };
  if (options.minimum !== undefined && config.onLost !== 'proceed') {
    throw invalid(options.id, "minimum requires onLost: 'proceed'");
  }
  return checked(configSchema, config, `The barrier '${options.id}' cannot be created`);
}

export function checkId(id: unknown): asserts id is string {
  if (!v.is(nameSchema, id)) throw invalid(String(id).slice(0, 64), `an id has 1 to ${maxNameLength} bytes`);
}

const invalid = (id: string, reason: string): QuorateError =>
  new QuorateError('INVALID_ARGUMENT', `The barrier '${id}' cannot be created: ${reason}.`, { id, reason });
