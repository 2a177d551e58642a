/** The wait of `flow.arrive`. */
import { agentBehind } from '../../../base/access/owned-ids.ts';
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { statusSchema } from '../../../protocols/coordination/primitives/barrier/group-client.ts';
import { isPerson, roams } from '../../../protocols/coordination/primitives/voices.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store } from '../../../protocols/store/store.ts';
import { agentsThatAre } from '../../gone-queries.ts';
import type { Homes } from '../../homes/homes.ts';
import { zoneIn } from '../../homes/names.ts';
import { kindAbove } from '../../host-lists.ts';
import { askMs } from '../deadlocks/graph.ts';
import { delay } from '../handles/delays.ts';
import { gatheringOf } from '../journal/rows/waits.ts';
import type { Delay, OpenWait, WaitKind, WaitReader } from '../wait-kind.ts';
import { throughStandIn } from './proxied.ts';

const maxNamed = 5;

export const barrierWait: WaitKind = {
  name: 'barrier',
  holdings: [
    { take: 'barrier.hold', since: 8, free: 'barrier.free', endsWithAnswer: true, reportsLoss: true },
    throughStandIn,
  ],
  withdraw: undefined,
  waitsFor: ({ holding }) => holding && gatheringOf(barrierWait, holding[1]),
  meaningOfNote: undefined,
  agentOfNote: undefined,
  timeout: 'chosen',
  // Two agents can wait for each other at two barriers, with no lock and no queued call.
  searchedBy: 'validators',
  async readGathering({ id }, store, options) {
    const status = await readStatus(store, id, options);
    if (status === undefined) return undefined;
    const { epoch, generation, missing, lost, firstArrivalAt, deadlineAt } = status;
    // A barrier that only counts arrivals names none but the lost as missing, so it waits for nobody in particular.
    const expected = [...new Set(missing).difference(new Set(lost))].filter((one) => !isPerson(one));
    return {
      name: id,
      missing: expected.map((one) => ({ of: 'participant', id: one })),
      spare: 0,
      deadlineMs: (deadlineAt ?? Number.POSITIVE_INFINITY) - (firstArrivalAt ?? 0),
      stamp: `${epoch} ${generation}`,
    };
  },
  status: { delay: 'barrier', listedAs: undefined, needsPerson: false, explain },
  step: undefined,
  rerun: { freedBy: undefined, blamedFor: undefined },
  namedBy: 'barrier.named',
  onDeletion: 'rejects',
  acrossHomes: 'standIn',
  acrossLink: 'refused',
};

/** Resolves with undefined if nobody waits at the barrier. */
async function readStatus({ client }: Store, id: string, options: ReadOptions) {
  const answer = await client.query({ kind: 'barrier.status', id }, options);
  const status = answer.ok ? parseReply(statusSchema, answer.value) : undefined;
  return status?.arrived.length ? status : undefined;
}

async function explain({ run, name, plain }: OpenWait, reader: WaitReader): Promise<Delay | undefined> {
  const homes = reader.store.services?.homes;
  if (homes === undefined) return undefined;
  const at = (id: string) =>
    reader.once(`barrier ${id}`, () => readAbsentees(reader, homes, id).catch(ignoring(isQuorateError)));
  // A label does not have the scope, so the barrier may be that of the run's home, or of the mesh.
  const ofHome = homes.schemeOf(kindAbove(run)) === 'zone' ? await at(`zone/${zoneIn(run)}/${name}`) : undefined;
  const found = ofHome?.arrived.includes(agentBehind(run) ?? run) ? ofHome : ((await at(name)) ?? ofHome);
  return found && delay('barrier', `${plain.message} Missing: ${found.names.join(', ')}.`);
}

async function readAbsentees({ store, options: given }: WaitReader, homes: Homes, id: string) {
  const options = { ...given, timeoutMs: askMs };
  const status = await readStatus(id.startsWith('zone/') ? store : homes.root.store, id, options);
  if (status === undefined) return undefined;
  const { arrived, missing, missingUnnamed } = status;
  const names = await Promise.all(missing.slice(0, maxNamed).map((one) => nameAbsentee(store, homes, one, options)));
  const more = missing.length + missingUnnamed - names.length;
  return { arrived, names: more > 0 ? [...names, `${more} more`] : names };
}

/** Adds the reason to the name of a participant that will not come by itself. */
async function nameAbsentee(store: Store, homes: Homes, id: string, options: ReadOptions): Promise<string> {
  if (isPerson(id) || store.locate(id) !== undefined) return id;
  if (!roams(store, id)) return `${id} (no known agent has this id)`;
  const deleted = await homes
    .find(id, options)
    .then((home) => agentsThatAre('deleted', home.store, [id], options))
    .catch(ignoring(isQuorateError));
  return deleted?.includes(id) ? `${id} (deleted)` : id;
}
