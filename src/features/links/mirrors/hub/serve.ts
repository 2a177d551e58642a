/** Answers the requests of mirrors at a hub, within each site's grant. */

import type { AccessGrant } from '../../../../base/access/access.ts';
import { ignoring, reportUnless } from '../../../../base/catching.ts';
import { invalid } from '../../../../base/checks/arguments.ts';
import { SetMap } from '../../../../base/collections/maps.ts';
import { QuorateError } from '../../../../base/errors.ts';
import type { SharedEntries } from '../../../../protocols/sharing/shared-entries.ts';
import { maxNameLength } from '../../../../protocols/store/declare.ts';
import type { Following } from '../../../../protocols/store/store.ts';
import type { Definition } from '../../../../protocols/variables/definition.ts';
import { Contents, contentsMap } from '../../../../protocols/variables/learning/choices/contents.ts';
import { isMeasuresLog, variableOfLog } from '../../../../protocols/variables/learning/measures/stored.ts';
import type { MeshVariables } from '../../../../protocols/variables/mesh-variables.ts';
import type { Home } from '../../../../work/homes/homes.ts';
import type { LinkContext, Links } from '../../wire/links.ts';
import { patternsOf, type Sort } from '../patterns.ts';
import {
  changesRequest,
  contentRequest,
  differenceRequest,
  digestOf,
  entryRequest,
  headsRequest,
  matchRequest,
  maxOpenEntries,
  parcelRequest,
  variableRequest,
} from '../protocol.ts';
import { isMirrorable, isOfVariable } from '../rows/names.ts';
import { changesPage, differencePage, fingerprintsPage } from '../rows/requests.ts';
import { parcelCodec } from '../variables/parcel.ts';
import { Intake } from './intake.ts';
import { Listings } from './listings.ts';
import { MapSource } from './map-source.ts';
import { followNotices } from './notices.ts';
import { VariableSource } from './variable-source.ts';

export interface HubParts {
  readonly links: Pick<Links, 'serve'>;
  readonly root: Home;
  /** The nodes' definitions of variables, and their contributions. */
  readonly entries: SharedEntries;
  readonly variables: Pick<MeshVariables, 'definitionOf' | 'stored'>;
}

/** Registers the handlers. Returns a function that stops their watches and timers. */
export function serveMirrors(parts: HubParts): () => void {
  const { links, root, entries } = parts;
  const { client, clock, onError } = root.store;
  const maps = new MapSource(client);
  const listings: Listings = new Listings(clock, (pattern) => (pattern[0] === 'maps' ? maps : variables).list(pattern));
  const onChange = (name: string): void => listings.onChange('variables', name);
  const variables = new VariableSource({
    clock,
    entries,
    stored: parts.variables.stored,
    coordination: root.coordination,
    onChange,
  });
  let notices: Following | undefined;
  const watch = (): Following =>
    followNotices(client, {
      onNotice(map, key) {
        if (isOfVariable(map, key)) return variables.onNotice(map, key);
        maps.onChange(map);
        listings.onChange('maps', map);
      },
      onGap() {
        for (const part of [maps, variables, listings]) part.onGap();
      },
      onError: reportUnless(onError, 'watching mirrored maps', 'STOPPED'),
    });

  links.serve(
    headsRequest,
    atMost(1, ({ digest }, { peer, signal }) => {
      const patterns = patternsOf(peer.grant as AccessGrant).filter(([, name]) => name.length <= maxNameLength);
      if (patterns.length > 0) notices ??= watch();
      return listings.follow(patterns, digest, signal);
    }),
  );
  links.serve(variableRequest, async ({ name }, context) => {
    requireRead(context, 'variables', name);
    return { edition: (await variables.read(name))?.bytes };
  });
  const contents = new Contents(root.coordination.map(contentsMap), onError);
  links.serve(contentRequest, async ({ name, digest }, context) => {
    requireRead(context, 'variables', name);
    return { content: await contents.read(name, digest, { signal: context.signal }) };
  });
  serveMaps(links, maps);
  const intakes = serveParcels(parts);
  return () => {
    for (const part of [notices, variables, ...intakes.values()]) part?.stop();
  };
}

export function serveMaps(links: HubParts['links'], maps: MapSource): void {
  links.serve(changesRequest, async (input, context) => {
    requireRead(context, 'maps', input.name);
    return maps.read({ ...input, kind: 'map.changes' }, changesPage);
  });
  links.serve(matchRequest, async ({ digest, ...range }, context) => {
    requireRead(context, 'maps', range.name);
    const { fingerprints, next } = await maps.read({ ...range, kind: 'map.fingerprints' }, fingerprintsPage);
    return { isSame: next === undefined && digestOf(fingerprints) === digest };
  });
  links.serve(differenceRequest, async (input, context) => {
    requireRead(context, 'maps', input.name);
    return maps.read({ ...input, kind: 'map.difference' }, differencePage);
  });
  links.serve(
    entryRequest,
    atMost(maxOpenEntries, ({ name, key }, context) => {
      requireRead(context, 'maps', name);
      return maps.entry(name, key);
    }),
  );
}

function serveParcels({ links, root, variables }: HubParts): ReadonlyMap<string, Intake> {
  const intakes = new Map<string, Intake>();
  async function definitionOf(log: string): Promise<Definition<unknown>> {
    const name = variableOfLog(log);
    const definition = await variables.definitionOf(name).catch(ignoring('NOT_FOUND', 'INVALID_ARGUMENT'));
    if (definition?.learns && (definition.measures !== undefined || !isMeasuresLog(log))) return definition;
    throw new QuorateError(
      'NOT_FOUND',
      `No running node defines "${name}" with ${isMeasuresLog(log) ? 'measures' : 'learn'}.`,
    );
  }
  links.serve(parcelRequest, async ({ name: log, id, sums }, { peer, signal }) => {
    const name = variableOfLog(log);
    if (!peer.principal.may({ verb: 'report', resource: 'variables', name })) throw notGranted('report', name);
    await definitionOf(log);
    if (parcelCodec.decode(sums) === undefined) throw invalid('The trials cannot be added', { sums: 'are malformed' });
    const intake = intakes.getOrInsertComputed(log, () => new Intake(root, log, () => definitionOf(log)));
    return { version: await intake.add({ peer, id, sums, signal }) };
  });
  return intakes;
}

type Stream<Input, Reply> = (input: Input, context: LinkContext) => AsyncIterable<Reply>;

/** Limits a site's open streams of one request, because each holds memory at the hub. */
export function atMost<Input, Reply>(count: number, open: Stream<Input, Reply>): Stream<Input, Reply> {
  const running = new SetMap<string, AbortSignal>();
  return async function* (input, context) {
    const { peer, signal } = context;
    if ([...(running.get(peer.name) ?? [])].filter(({ aborted }) => !aborted).length >= count) {
      throw new QuorateError('RATE_LIMITED', 'This site has too many such requests open. End one first.');
    }
    running.add(peer.name, signal);
    try {
      yield* open(input, context);
    } finally {
      running.remove(peer.name, signal);
    }
  };
}

function requireRead({ peer }: LinkContext, resource: Sort, name: string): void {
  const isOpen = resource === 'variables' || isMirrorable(name);
  if (!isOpen || !peer.principal.may({ verb: 'read', resource, name })) throw notGranted('read', name);
}

export const notGranted = (verb: string, name: string): QuorateError =>
  new QuorateError('NOT_PERMITTED', `The grant of this site lacks '${verb}' for '${name}'. Add it at the hub.`, {
    reason: 'not-granted',
  });
