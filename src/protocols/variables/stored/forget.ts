/** Deletes all that the validators keep of a variable. */

import * as v from 'valibot';
import { checkCall } from '../../../base/checks/arguments.ts';
import { attributionOptions } from '../../../base/checks/attribution.ts';
import { QuorateError } from '../../../base/errors.ts';
import { keyPart } from '../../sharing/entry-keys.ts';
import { orderingOptions } from '../../store/store.ts';
import { agreementsMap } from '../agreed/map-agreements.ts';
import type { Announcements } from '../announced.ts';
import type { BrakeOptions } from '../brake-types.ts';
import { variableName } from '../definition.ts';
import { brakesKeyOf } from '../learning/brakes/stored.ts';
import { contentsMap } from '../learning/choices/contents.ts';
import { measuresLogOf } from '../learning/measures/stored.ts';
import { sumsMap } from '../learning/trial-logs.ts';
import type { VariablesTools } from '../tools.ts';
import { keptKeyOf } from './kept.ts';

const forgetArguments = v.object({ ...orderingOptions, ...attributionOptions, name: variableName });

/** Resolves with whether there was anything to delete. */
export async function forgetVariable(
  name: string,
  given: BrakeOptions | undefined,
  announcements: Announcements,
  { entries, learning, definitions }: VariablesTools,
): Promise<boolean> {
  const { by, reason, signal, timeoutMs } = checkCall('forget', forgetArguments, given, { name });
  const definers = announcements.of(name).flatMap(({ scope, definedBy }) => (scope === 'cluster' ? definedBy : []));
  if (definers[0] !== undefined) {
    const text = `Variable "${name}" cannot be forgotten while node ${entries.nameOf(definers[0])} defines it. Deploy a program without it, and stop or restart the nodes that have it.`;
    throw new QuorateError('CONFLICT', text, { variable: name, node: definers[0] });
  }
  if (learning === undefined || definitions === undefined) return false;
  const { coordination, braking } = learning;
  const options = { signal, timeoutMs };
  // The definition goes first, or its observers would go on with trials that have no brakes.
  const deleted = [await definitions.delete(name, options)];
  for (const key of [name, brakesKeyOf(name)]) deleted.push(await coordination.map(agreementsMap).delete(key, options));
  for (const [mapName, prefix] of [
    [agreementsMap, keptKeyOf(name)],
    [sumsMap, `${keyPart(name)}/`],
    [sumsMap, `${keyPart(measuresLogOf(name))}/`],
    [contentsMap, `${keyPart(name)}/`],
  ] as const) {
    const map = coordination.map(mapName);
    for await (const { key } of map.entries({ ...options, prefix, largeValues: false }))
      deleted.push(await map.delete(key, options));
  }
  if (deleted.includes(true)) await braking.record({ verb: 'variables forget', target: name, by, reason });
  return deleted.includes(true);
}
