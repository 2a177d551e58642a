/**
 * Scopes: an object is agreed on either in the whole mesh or in one zone.
 *
 * Intuition: a zone's objects are named `zone/<zone>/<name>`. In a single process and in a cluster, the same validators
 * serve all zones, so only the names differ. A hybrid node's zone has its own validators, which keep working while the
 * link to the rest of the mesh is down.
 */

import { merged } from '../../base/deprecated.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Rng } from '../../base/runtime/clock.ts';
import type { ExclusiveNames } from '../registry/exclusive-names.ts';
import type { InScope } from './client/ordering.ts';
import { newId } from './client/tools.ts';
import type { Coordination } from './coordination.ts';

export interface Scopes {
  readonly zone: string;
  readonly ofCluster: Coordination;
  /** Undefined if one group of validators serves all zones. */
  readonly ofZone?: Coordination | undefined;
  readonly rng: Rng;
  /** Throws if the validators of the mesh do not serve that zone. */
  readonly checkZone?: (zone: string) => void;
}

type Name = keyof Coordination;
type Call = (...given: readonly unknown[]) => unknown;
type Options = Readonly<Record<string, unknown>> | undefined;

/** Methods that take a name first, and return a handle synchronously. */
const handles: readonly Name[] = ['election', 'sequence', 'counter', 'map', 'tasks'];
const byName: readonly Name[] = ['lock', 'semaphore', 'inspect', 'joinAuction', 'inspectAuction', 'vote', 'decision'];
/** Methods that take the name as the option `id`. */
const byId: readonly Name[] = ['barrier', 'propose', 'auction'];
const lists: readonly Name[] = ['openProposals', 'openAuctions', 'openQuestions', 'queues', 'held'];
/** Methods that register an agent of this node to answer in every scope. */
const answering: readonly Name[] = ['voter', 'bidder'];

/** Returns a `Coordination` that routes each call to the validators of its scope. */
export function scoped({ zone, ofCluster, ofZone = ofCluster, rng, checkZone }: Scopes): Coordination {
  const prefix = `zone/${zone}/`;
  const inScope = (name: unknown, scope: InScope['scope']): unknown =>
    scope === 'zone' && typeof name === 'string' && !name.startsWith(prefix) ? prefix + name : name;
  const ask = (method: Name, name: unknown, ...given: readonly unknown[]): unknown => {
    const isOfZone = typeof name === 'string' && name.startsWith('zone/');
    if (isOfZone && ofZone !== ofCluster && !name.startsWith(prefix)) throw otherZone(name, zone);
    if (isOfZone) checkZone?.(zoneIn(name));
    return ((isOfZone ? ofZone : ofCluster)[method] as Call)(...given);
  };
  const routed = {
    ...each(handles, (method) => (given, options) => {
      const name = inScope(given, split(method, options as Options).scope);
      return ask(method, name, name);
    }),
    ...each(byName, (method) => async (given, options) => {
      const { scope, rest } = split(method, options as Options);
      const name = inScope(given, scope);
      return ask(method, name, name, rest);
    }),
    ...each(byId, (method) => async (given, how) => {
      const options = method === 'barrier' && how ? merged(method, given as object, how, 'second argument') : given;
      const { scope, rest } = split(method, options as Options);
      const id = inScope(rest?.['id'] ?? (scope === 'zone' ? newId({ rng }) : undefined), scope);
      return ask(method, id, id === undefined ? rest : { ...rest, id });
    }),
    ...each(lists, (method) => async (options) => {
      const { scope, rest } = split(method, options as Options);
      if (scope !== 'zone') return (ofCluster[method] as Call)(rest);
      const all = (await (ofZone[method] as Call)(rest)) as readonly {
        readonly id?: string;
        readonly queue?: string;
        readonly name?: string;
      }[];
      return all.filter(({ id, queue, name }) => (id ?? queue ?? name ?? '').startsWith(prefix));
    }),
    ...each(answering, (method) => (...given) => {
      const ends = [...new Set([ofCluster, ofZone])].map((by) => (by[method] as Call)(...given) as () => void);
      return () => {
        for (const end of ends) end();
      };
    }),
  };
  return { ...ofCluster, ...(routed as unknown as Partial<Coordination>) };
}

/**
 * Returns an `ExclusiveNames` that routes ids starting with `zone/<zone>/` to that zone's validators. If another zone
 * has its own validators, only its nodes can verify its grants. On all other nodes the earliest claim wins, as it does
 * without a grant.
 */
export function scopedNames(
  zone: string,
  ofCluster: ExclusiveNames,
  { ofZone, checkZone }: { readonly ofZone?: ExclusiveNames } & Pick<Scopes, 'checkZone'>,
): ExclusiveNames {
  const prefix = `zone/${zone}/`;
  const grants = (id: string): ExclusiveNames => {
    if (ofZone === undefined || !id.startsWith('zone/')) return ofCluster;
    if (id.startsWith(prefix)) return ofZone;
    throw otherZone(id, zone);
  };
  return {
    async claim(id, options) {
      if (id.startsWith('zone/')) checkZone?.(zoneIn(id));
      return grants(id).claim(id, options);
    },
    release: async (id) => grants(id).release(id),
    verify(id, ...grant) {
      if (ofZone !== undefined && id.startsWith(prefix)) return ofZone.verify(id, ...grant);
      const isProved = ofCluster.verify(id, ...grant);
      return isProved === false && id.startsWith('zone/') ? undefined : isProved;
    },
  };
}

const zoneIn = (name: string): string => name.split('/', 2)[1] ?? '';

const each = (methods: readonly Name[], route: (method: Name) => Call): Readonly<Record<string, Call>> =>
  Object.fromEntries(methods.map((method) => [method, route(method)]));

/** Separates `scope` from the other options. Throws `INVALID_ARGUMENT` for an unknown scope. */
function split(method: Name, options: Options): { readonly scope: InScope['scope']; readonly rest: Options } {
  if (options?.['scope'] === undefined) return { scope: undefined, rest: options };
  const { scope, ...rest } = options;
  if (scope === 'zone' || scope === 'cluster') return { scope, rest };
  throw new QuorateError('INVALID_ARGUMENT', `The option scope of ${method} must be 'zone' or 'cluster'.`, {
    fields: { scope: "must be 'zone' or 'cluster'" },
  });
}

function otherZone(name: string, zone: string): QuorateError {
  const text = `'${name}' belongs to another zone, and this node is in '${zone}'. Ask a node of that zone, or use a name of the whole mesh.`;
  return new QuorateError('NOT_PERMITTED', text, { name, zone });
}
