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

const maxNamed = 4;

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

/** Names the reached or the missed ones, whichever are fewer, so that a row stays short in a crew of any size. */
function reachInWords(reaches: readonly string[], others: readonly string[]): string {
  const isReached = new Set(reaches);
  const { reached = [], missed = [] } = Object.groupBy(others, (name) => (isReached.has(name) ? 'reached' : 'missed'));
  if (reached.length === 0) return 'nobody';
  if (missed.length === 0) return 'all';
  return missed.length < reached.length ? `all but ${listed(missed)}` : listed(reached);
}

/** At a hub: sums up the sites of one crew, or of several. */
export function membersInWords(members: readonly CrewLink[]): string {
  const online = members.filter(({ state }) => state === 'online');
  const onlineByCrew = Map.groupBy(online, ({ crew }) => crew);
  const apart = online.filter(({ name, crew, crewReport }) => {
    const near = new Set([name, ...(crewReport?.reaches ?? [])]);
    return crewReport !== undefined && onlineByCrew.get(crew)?.some((other) => !near.has(other.name));
  });
  const total = (of: (member: CrewLink) => Parameters<typeof messagesIn>[0]): number =>
    members.reduce((sum, member) => sum + messagesIn(of(member)), 0);
  const figures = Object.entries({
    'linked through a neighbour': online.filter(({ via }) => via !== undefined).length,
    'apart from another that is online': apart.length,
    'not reporting': online.filter(({ crewReport }) => crewReport === undefined).length,
    'messages waiting for neighbours': total(({ crewReport }) => crewReport?.waiting),
    'carried by sites': total(({ crewReport }) => crewReport?.carried),
    'carried by the hub': total(({ carried }) => carried),
  }).map(([words, count]) => count > 0 && `${number(count)} ${words}`);
  return clauses([fleetInWords(countLinks(members)), ...figures]);
}

export function rowOfCrew(name: string, given: readonly CrewLink[]): CrewRow {
  const all = given.toSorted(byLinkName);
  const withDevice = namesOf(all.filter(({ state }) => state === 'online' || state === 'offline'));
  const members = all.map(({ name: site, state, via, backlog, crewReport: report }) => {
    const others = withDevice.filter((other) => other !== site);
    const wayOnline = via === undefined ? 'direct' : `through ${via}`;
    return {
      name: site,
      state,
      way: state === 'online' ? wayOnline : state,
      reaches: report === undefined ? '' : reachInWords(report.reaches, others),
      waiting: countsInWords([{ to: hubName, messages: backlog.incoming ?? 0 }, ...(report?.waiting ?? [])]),
      carries: countsInWords(report?.carried),
      reportedAt: report?.at,
    };
  });
  return { name, summary: membersInWords(all), hubCarries: carriedFor(all), members };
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
