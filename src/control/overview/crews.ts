/** Crews, in the words that the command line and the dashboard share. Pure. */
import { type CarriedMessages, type CrewReport, type MessagesFor, messagesIn } from '../../base/links/crew-report.ts';
import { hubName } from '../../base/links/links.ts';
import { countLinks, fleetInWords, type LinkState, linkStates } from '../../base/reporting/link-counts.ts';
import { byLinkName } from './fleet.ts';
import type { CrewRow } from './overview.ts';

/** As `LinkStatus`. */
export interface CrewLink {
  readonly name: string;
  readonly state: LinkState;
  readonly backlog: { readonly outgoing: number; readonly incoming: number | undefined };
  readonly crew?: string | undefined;
  readonly isNeighbour?: true | undefined;
  readonly via?: string | undefined;
  readonly carried?: readonly CarriedMessages[] | undefined;
  readonly crewReport?: CrewReport | undefined;
}

const maxNamed = 3;
const maxUnreached = 12;
/** A larger crew has its unusual rows first. */
const maxByName = 8;
const [everybody, theRest] = ['all', 'all the rest'];

const number = (count: number): string => count.toLocaleString('en-US');
const namesOf = (links: readonly CrewLink[]): string[] => links.map(({ name }) => name);
const clauses = (all: readonly (string | false)[]): string => all.filter(Boolean).join('; ');

function listed(words: readonly string[], most = maxNamed): string {
  return words.slice(0, most).join(', ') + (words.length > most ? ` and ${words.length - most} more` : '');
}

/** Returns, for example, `12 for hub, 3 for till-2`, with the most first. Empty if there are none. */
export function countsInWords(all: readonly MessagesFor[] = [], most = maxNamed): string {
  const largestFirst = all.filter(({ messages }) => messages > 0).sort((a, b) => b.messages - a.messages);
  const words = largestFirst.map(({ to, messages }) => `${number(messages)} for ${to}`);
  return listed(words, most);
}

/** Returns what this mesh carries for the other sides of these links. */
export const carriedFor = (links: readonly CrewLink[]): string =>
  countsInWords(links.map(({ name, carried }) => ({ to: name, messages: messagesIn(carried) })));

/** Stays short in a crew of any size. It leaves out the `unreached`, which would be the same in each row. */
function reachInWords(reaches: readonly string[], others: readonly string[], unreached: ReadonlySet<string>): string {
  const isReached = new Set(reaches);
  const { reached = [], missed = [] } = Object.groupBy(others, (name) => (isReached.has(name) ? 'reached' : 'missed'));
  if (reached.length === 0) return 'nobody';
  if (missed.length === 0) return everybody;
  const alsoMissed = missed.filter((name) => !unreached.has(name));
  if (reached.length <= Math.max(maxNamed, alsoMissed.length)) return listed(reached);
  const base = alsoMissed.length === missed.length ? everybody : theRest;
  return alsoMissed.length === 0 ? base : `${base} but ${listed(alsoMissed)}`;
}

/** Returns the sites that no other reaches, among those that are online and report. */
function unreachedAmong(names: readonly string[], members: readonly CrewLink[]): Set<string> {
  const witnesses = members.filter(({ state, crewReport }) => state === 'online' && crewReport !== undefined);
  const reached = new Set(witnesses.flatMap(({ crewReport }) => crewReport?.reaches ?? []));
  return new Set(names.filter((name) => !reached.has(name) && witnesses.some((other) => other.name !== name)));
}

/** At a hub: sums up the sites of one crew, or of several. */
export function membersInWords(members: readonly CrewLink[]): string {
  const online = members.filter(({ state }) => state === 'online');
  const onlineByCrew = Map.groupBy(online, ({ crew }) => crew);
  const apart = online.filter(({ name, crew, crewReport }) => {
    const near = new Set(crewReport?.reaches);
    const others = (onlineByCrew.get(crew) ?? []).filter((other) => other.name !== name);
    return crewReport !== undefined && others.filter((other) => near.has(other.name)).length < others.length / 2;
  });
  const total = (of: (member: CrewLink) => Parameters<typeof messagesIn>[0]): number =>
    members.reduce((sum, member) => sum + messagesIn(of(member)), 0);
  const figures = Object.entries({
    'linked through a neighbour': online.filter(({ via }) => via !== undefined).length,
    'apart from most others': apart.length,
    'not reporting': online.filter(({ crewReport }) => crewReport === undefined).length,
    'messages waiting for neighbours': total(({ crewReport }) => crewReport?.waiting),
    'carried by sites': total(({ crewReport }) => crewReport?.carried),
    'carried by the hub': total(({ carried }) => carried),
  }).map(([words, count]) => count > 0 && `${number(count)} ${words}`);
  return clauses([fleetInWords(countLinks(members)), ...figures]);
}

function oddityOf({ state, way, reaches, waiting, carries }: CrewRow['members'][number]): number {
  const isPlain =
    (way === 'direct' || way === state) && (state !== 'online' || reaches === everybody || reaches === theRest);
  if (!isPlain || waiting + carries !== '') return 2;
  return state === 'online' ? 0 : 1;
}

export function rowOfCrew(name: string, given: readonly CrewLink[]): CrewRow {
  const all = given.toSorted(byLinkName);
  const withDevice = namesOf(all.filter(({ state }) => state === 'online' || state === 'offline'));
  const unreached = unreachedAmong(withDevice, all);
  const members = all.map(({ name: site, state, via, backlog, crewReport: report }) => {
    const others = withDevice.filter((other) => other !== site);
    const wayOnline = via === undefined ? 'direct' : `through ${via}`;
    return {
      name: site,
      state,
      way: state === 'online' ? wayOnline : state,
      // The last report of a site that is off says whom it reached then.
      reaches: report === undefined || state !== 'online' ? '' : reachInWords(report.reaches, others, unreached),
      waiting: countsInWords([{ to: hubName, messages: backlog.incoming ?? 0 }, ...(report?.waiting ?? [])]),
      carries: countsInWords(report?.carried),
      reportedAt: report?.at,
    };
  });
  if (members.length > maxByName) members.sort((a, b) => oddityOf(b) - oddityOf(a));
  const carried = carriedFor(all);
  const notes = [
    unreached.size > 0 && `No site that is online reaches ${listed([...unreached], maxUnreached)}.`,
    carried !== '' && `The hub carries ${carried}.`,
  ].filter((note) => note !== false);
  return { name, summary: membersInWords(all), notes, members };
}

/** At a hub: the crews that have sites. Those with more than their states to tell come first. */
export function crewsIn(links: readonly CrewLink[]): CrewRow[] {
  const byCrew = Map.groupBy(links, ({ crew }) => crew);
  const rows = [...byCrew].flatMap(([crew, members]) => (crew === undefined ? [] : [rowOfCrew(crew, members)]));
  const notes = ({ summary }: CrewRow): number => summary.split(/[;,]/).length;
  return rows.sort((a, b) => notes(b) - notes(a) || byLinkName(a, b));
}

/** Sums up the crew of a site, or all crews of a hub. Returns undefined if there is none. */
export function crewsInWords(links: readonly CrewLink[]): string | undefined {
  const members = links.filter(({ crew }) => crew !== undefined);
  const [first] = members;
  if (first === undefined) return undefined;
  if (first.name === hubName) return `${first.crew}: ${neighboursInWords(links)}`;
  const { size } = new Set(members.map(({ crew }) => crew));
  return `${size === 1 ? first.crew : `${number(size)} crews`}: ${membersInWords(members)}`;
}

/** At a site: returns, for example, `reaches a, b; offline: c; waiting: 3 for c`. */
function neighboursInWords(links: readonly CrewLink[]): string {
  const neighbours = links.filter(({ isNeighbour }) => isNeighbour).sort(byLinkName);
  const byState = Map.groupBy(neighbours, ({ state }) => state);
  const inState = (state: LinkState): string => listed(namesOf(byState.get(state) ?? []));
  const waiting = countsInWords(neighbours.map(({ name, backlog }) => ({ to: name, messages: backlog.outgoing })));
  const carried = carriedFor(links);
  return clauses([
    `reaches ${inState('online') || 'nobody'}`,
    ...linkStates.map((state) => state !== 'online' && byState.has(state) && `${state}: ${inState(state)}`),
    waiting !== '' && `waiting: ${waiting}`,
    carried !== '' && `carries ${carried}`,
  ]);
}
