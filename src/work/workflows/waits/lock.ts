/** The wait of `flow.lock` and `flow.semaphore`. A lock is a semaphore with one permit, and both have the same label. */
import { agentBehind } from '../../../base/access/owned-ids.ts';
import { delay } from '../handles/delays.ts';
import type { Delay, OpenWait, WaitKind, WaitReader } from '../wait-kind.ts';
import { throughStandIn } from './proxied.ts';

const maxNamed = 3;

export const lockWait = {
  name: 'lock',
  holdings: [
    { take: 'grant.hold', since: 8, free: 'grant.free', endsWithAnswer: false, reportsLoss: false },
    throughStandIn,
  ],
  withdraw: undefined,
  waitsFor: ({ holding }) => holding && { of: 'lock', id: holding[1] },
  meaningOfNote: undefined,
  agentOfNote: undefined,
  timeout: 'chosen',
  searchedBy: 'owner',
  readGathering: undefined,
  status: { delay: 'lock', listedAs: undefined, needsPerson: false, explain },
  step: undefined,
  rerun: { freedBy: (name) => `release ${name}`, blamedFor: undefined },
  namedBy: undefined,
  onDeletion: 'resolves',
  acrossHomes: 'standIn',
  acrossLink: 'refused',
} satisfies WaitKind;

async function explain(wait: OpenWait, reader: WaitReader): Promise<Delay | undefined> {
  const { lock, inWay = [] } = (await reader.lockOf(wait)) ?? {};
  const [first] = inWay;
  if (first === undefined) return undefined;
  const names = inWay.slice(0, maxNamed).map(({ id, agent }) => agent ?? agentBehind(id) ?? `run '${id}'`);
  const text = `${wait.plain.message} Ahead of it: ${names.join(', ')}${inWay.length > maxNamed ? ' and others' : ''}.`;
  return reader.orDeadlock(wait, delay('lock', text, { run: first.id }), lock);
}
