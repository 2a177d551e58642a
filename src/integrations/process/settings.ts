/** Validates the options of `runMesh`. It is apart from their types, whose declarations must not reach the schemas. */
import * as v from 'valibot';
import { functionOf, invalid, wholeFrom } from '../../base/checks/arguments.ts';
import { leastStopMs } from '../../base/runtime/stop-budget.ts';
import type { MeshOptions } from '../../index.ts';
import { type GatewayOptions, settingsOf } from '../clients/options.ts';
import { checkOptions } from '../http/options.ts';
import { listenAddress } from '../web/mounts.ts';
import type { RunMeshOptions } from './options.ts';

const usualGraceMs = 15_000;
const anAddress = 'must be a port, or an address such as 0.0.0.0:9464, here and in QUORATE_MONITORING';
const known = {
  monitoring: v.optional(
    v.message(
      v.pipe(
        v.union([v.string(), v.number()]),
        v.transform((typed) => listenAddress.parse(String(typed))),
        v.check((parsed) => v.is(listenAddress.schema, parsed)),
        v.transform((parsed) => v.parse(listenAddress.schema, parsed)),
      ),
      anAddress,
    ),
    () => process.env['QUORATE_MONITORING'] || 0,
  ),
  dashboard: v.optional(
    v.union(
      [v.literal(false), v.strictObject({ changes: v.optional(v.boolean(), false) })],
      'must be false, or { changes: true }',
    ),
    {},
  ),
  clients: v.optional(
    v.custom<false | Omit<GatewayOptions, 'server'>>(
      (given) => given === false || (typeof given === 'object' && given !== null && !('server' in given)),
      "must be false, or the options of serveClients without 'server'",
    ),
  ),
  graceMs: v.optional(wholeFrom(0, 86_400_000)),
  stopWithinMs: v.optional(wholeFrom(leastStopMs, 86_400_000)),
  signal: v.optional(v.instance(AbortSignal, 'must be an AbortSignal')),
  onStarted: v.optional(functionOf<NonNullable<RunMeshOptions['onStarted']>>()),
} satisfies Record<Exclude<keyof RunMeshOptions, keyof MeshOptions> | 'signal' | 'stopWithinMs', unknown>;

export type ProcessSettings = v.InferOutput<v.ObjectSchema<typeof known, undefined>> & { readonly graceMs: number };

/** Validates the options of the process, and leaves the others to `createMesh`. */
export function splitOptions(options: RunMeshOptions): { own: ProcessSettings; ofMesh: MeshOptions } {
  const { monitoring, dashboard, clients, graceMs, stopWithinMs, signal, onStarted, ...rest } = options;
  // A link implies a mode of its own.
  const isSite = Boolean(rest.link ?? process.env['QUORATE_LINK']);
  const ofMesh: MeshOptions = isSite ? rest : { ...rest, mode: rest.mode ?? 'cluster' };
  const given = { monitoring, dashboard, clients, graceMs, stopWithinMs, signal, onStarted };
  const own = checkOptions('runMesh', known, given);
  // A mistake must show before the node joins. The server that `keepAliveMs` needs comes later.
  if (own.clients) settingsOf({ ...own.clients, keepAliveMs: undefined });
  if (stopWithinMs === undefined) return { own: { ...own, graceMs: graceMs ?? usualGraceMs }, ofMesh };
  const most = stopWithinMs - leastStopMs;
  const ofRequests = graceMs ?? Math.min(usualGraceMs, Math.floor(stopWithinMs / 4), most);
  if (ofRequests > most) {
    const problem = `must be at most ${most}, so that the node has time to stop within stopWithinMs (${stopWithinMs})`;
    throw invalid('runMesh', { graceMs: problem });
  }
  return { own: { ...own, graceMs: ofRequests }, ofMesh: { ...ofMesh, stopWithinMs: stopWithinMs - ofRequests } };
}
