import { hostname } from 'node:os';
import { basename } from 'node:path';
import { type NodeId, publicKeyFromNodeId } from './node-id.ts';

/** Maximum length of the host part. It leaves room for the number within the 64 characters of a name. */
const maxHostLength = 48;

/** Finds the zone in the path of a data directory. Its folder is `<zone>` or `+<zone>+<hash>`. */
const inZone = /[\\/]zones[\\/]\+?([^\\/+]+)(?:\+\w+)?[\\/](?:joined[\\/])?node-\d+$/;

/**
 * Returns the default name of a node: its host name and a number.
 *
 * If the data directory ends in a number, as those chosen by discovery do, that number is used (`laptop-2`). Otherwise
 * the number is derived from the key (`laptop-4821`). So a node that keeps its identity keeps its name.
 */
export function defaultNodeName(id: NodeId, dataDir?: string, host = hostname()): string {
  const numbered = /-(\d{1,4})$/.exec(basename(dataDir ?? ''))?.[1];
  const machine = hostName(host);
  // Each zone numbers its data directories separately, so the name includes the zone.
  const zone = inZone.exec(dataDir ?? '')?.[1] ?? machine;
  const place = zone === machine ? machine : `${machine}-${zone}`.slice(0, 64 - '-1234'.length);
  return `${place}-${numbered ?? numberOf(id)}`;
}

/** Returns the short host name, reduced to the characters that are valid in node and zone names. */
export const hostName = (host = hostname()): string =>
  (host.split('.')[0] as string).replace(/[^\w-]+/g, '-').slice(0, maxHostLength) || 'node';

const ofValidator = '-validator';

/** Returns the name of a machine's validator while it runs in the process of the node named `runner`. */
export const validatorNameAt = (runner: string): string => `${runner.slice(0, 64 - ofValidator.length)}${ofValidator}`;

/** Returns the name of the node whose process runs that validator, or undefined if the name is not a validator's. */
export const runnerOf = (name: string): string | undefined =>
  name.endsWith(ofValidator) ? name.slice(0, -ofValidator.length) : undefined;

/** Derives a four-digit number from the id. */
function numberOf(id: NodeId): number {
  const [high = 0, low = 0] = publicKeyFromNodeId(id) ?? [];
  return 1_000 + ((high * 256 + low) % 9_000);
}
