/** `quorate links list`: the links as this mesh has stored them. It sends nothing across them. */
import { QuorateError } from '../../../base/errors.ts';
import type { MirrorAge } from '../../../base/links/mirror-age.ts';
import { reportsTrouble, troubles, troublesOf } from '../../../base/links/site-report.ts';
import { byteSize, duration } from '../../../base/reporting/figures.ts';
import { linkStates } from '../../../base/reporting/link-counts.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { argument, oneOf, option, text, timeout } from '../../../control/field.ts';
import { toJson } from '../../../control/json.ts';
import { operation } from '../../../control/operation.ts';
import { carriedFor, countsInWords } from '../../../control/overview/crews.ts';
import {
  byLinkName,
  linksInWords,
  stateInWords,
  storageInWords,
  toneOfLink,
  troubleInWords,
} from '../../../control/overview/fleet.ts';
import { paint, plural, table, until } from '../../../control/text.ts';
import type { Mesh } from '../../../node/mesh.ts';

type LinkStatus = Awaited<ReturnType<Mesh['links']['list']>>[number];

export const listLinks = operation({
  name: 'links list',
  access: 'administration',
  isReading: true,
  isDefault: true,
  summary: "show each site's state, backlog, release and trouble",
  help: `
OUTGOING counts the messages that wait here, and INCOMING those that the site
last reported. VERSION is Quorate's, and RELEASE your application's. The trouble
'unknown' finds the sites that do not report, which 'any' leaves out.
At a site, its neighbours follow the hub.`,
  input: {
    name: argument('[name]', 'show only this link, with its report, key and grant', text),
    state: option('--state <state>', `show only links in this state: ${linkStates.join(', ')}`, oneOf(...linkStates)),
    release: option('--release <name>', 'show only sites where a device runs this release', text),
    trouble: option(
      '--trouble <sort>',
      `show only sites with this: any, ${troubles.join(', ')}`,
      oneOf('any', ...troubles),
    ),
    timeoutMs: timeout(),
  },
  async run(mesh, { name, state, release, trouble, ...options }, { signal }) {
    const all = await mesh.links.list({ ...options, signal });
    const named = all.filter((link) => name === undefined || link.name === name);
    if (name !== undefined && named.length === 0) {
      throw new QuorateError('NOT_FOUND', `There is no link '${name}'. 'quorate links' lists all.`, { name });
    }
    return named
      .filter((link) => state === undefined || link.state === state)
      .filter((link) => release === undefined || link.report?.releases.includes(release))
      .filter(
        (link) =>
          trouble === undefined || (trouble === 'any' ? reportsTrouble(link) : link.troubles?.includes(trouble)),
      )
      .sort(byLinkName);
  },
  text(found, _reader, { name, state, release, trouble }) {
    const [first] = found;
    if (first !== undefined)
      return describeLinks(found) + (name === undefined ? summaryOf(found) : describeLink(first));
    if ((release ?? trouble) !== undefined) return "No site matches. 'quorate links' lists all.\n";
    return state === undefined ? "There are no links. 'quorate invite' adds a site.\n" : `No such link is ${state}.\n`;
  },
});

const colours = { good: paint.green, doubtful: paint.yellow, bad: paint.red, quiet: paint.dim };

const ago = (at: number): string => `${duration(Math.max(0, Date.now() - at))} ago`;

function summaryOf(found: readonly LinkStatus[]): string {
  const carried = carriedFor(found);
  const crew = found.find(({ isNeighbour }) => isNeighbour)?.crew;
  const parts = [linksInWords(found), crew && `in the crew ${crew}`, carried && `carried here: ${carried}`];
  return `${paint.dim(parts.filter(Boolean).join('; '))}\n`;
}

function describeLinks(all: readonly LinkStatus[]): string {
  const rows = all.map((link) => [
    link.name,
    colours[toneOfLink(link)](stateInWords(link)),
    lastSeen(link),
    String(link.backlog.outgoing),
    String(link.backlog.incoming ?? '–'),
    printable(link.version ?? '–'),
    link.release ?? '–',
    troubleInWords(link) || '–',
    link.invitationExpiresAt === undefined ? '–' : `ends in ${until(link.invitationExpiresAt)}`,
  ]);
  const problems = all.map(({ name, problem }) => (problem ? `${paint.red(`${name}: ${printable(problem)}`)}\n` : ''));
  const erasures = all.map(({ name, pendingErasures: count }) =>
    count ? `${paint.yellow(`${name}: has yet to erase ${plural(count, 'user')}`)}\n` : '',
  );
  const headings = [
    'LINK',
    'STATE',
    'LAST SEEN',
    'OUTGOING',
    'INCOMING',
    'VERSION',
    'RELEASE',
    'TROUBLE',
    'INVITATION',
  ];
  return `${table(headings, rows)}\n${problems.join('')}${erasures.join('')}`;
}

function lastSeen({ state, lastSeenAt }: LinkStatus): string {
  if (state === 'online') return 'now';
  return lastSeenAt === undefined ? '–' : ago(lastSeenAt);
}

function describeLink(link: LinkStatus): string {
  const { key = '–', grant, grantName, enrolmentKey } = link;
  return [
    describeReport(link),
    describeCrew(link),
    line('key', enrolmentKey === undefined ? key : `${key}, from the enrolment key '${enrolmentKey}'`),
    line('grant', grantName === undefined ? toJson(grant) : `'${grantName}': ${toJson(grant)}`),
  ].join('');
}

const line = (label: string, value: string): string => `${paint.dim(label.padEnd(6))} ${value}\n`;

function describeReport(link: LinkStatus): string {
  const { name, state, report } = link;
  if (report === undefined) {
    const why = "it has just linked, its offer lacks 'operate' on all agents, or it or this hub needs an upgrade";
    return troublesOf(link).length === 0 ? '' : line('health', `unknown: ${why}`);
  }
  const { at, findings, storage, mirror } = report;
  const found = findings.map(({ check, level, since }) => `${check} (${level}, began ${ago(since)})`);
  const isOnline = state === 'online';
  return [
    line('report', `${isOnline ? 'current' : `as of ${lastSeen(link)}`}, last changed ${ago(at)}`),
    line('health', found.join(', ') || 'no findings'),
    isOnline && found.length > 0 ? line('', `${paint.dim('→')} 'quorate links doctor ${name}' shows the reasons.`) : '',
    storage === undefined ? '' : line('stores', storageInWords(storage)),
    mirror === undefined ? '' : line('mirror', mirrorInWords(mirror)),
  ].join('');
}

/** Unlike the tables, this names every site. */
function describeCrew({ crew, crewReport: report, carried = [] }: LinkStatus): string {
  const fromOthers = carried.map(
    ({ from, messages, bytes, since }) => `${messages} from ${from} (${byteSize(bytes)}, first taken ${ago(since)})`,
  );
  const facts = Object.entries({
    reaches: report && `${report.reaches.join(', ') || 'nobody'} (last changed ${ago(report.at)})`,
    'waiting there:': countsInWords(report?.waiting, Infinity),
    'carried there:': countsInWords(report?.carried, Infinity),
    'carried here for it:': fromOthers.join(', '),
  }).flatMap(([label, words]) => (words ? [line('', `${label} ${words}`)] : []));
  return (crew === undefined ? '' : line('crew', crew)) + facts.join('');
}

function mirrorInWords({ ageMs, asOf }: MirrorAge): string {
  if (asOf === undefined) return 'has no whole copy yet';
  return ageMs === 0 ? 'current' : `${duration(ageMs)} old`;
}
