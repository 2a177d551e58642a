/** The operations with which a hub runs its fleet of sites. A site can only list its link. */
import { QuorateError } from '../../../base/errors.ts';
import { duration } from '../../../base/reporting/duration.ts';
import { countLinks, fleetInWords, linkStates } from '../../../base/reporting/link-counts.ts';
import { printable } from '../../../base/reporting/printable.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import {
  argument,
  flag,
  objectInFile,
  oneOf,
  option,
  period,
  requiredOption,
  text,
  timeout,
} from '../../../control/field.ts';
import { toJson } from '../../../control/json.ts';
import { type Operation, operation } from '../../../control/operation.ts';
import { byLinkName, toneOfLink } from '../../../control/overview/fleet.ts';
import { paint, plural, table, until } from '../../../control/text.ts';
import type { Mesh } from '../../../node/mesh.ts';
import { checkLinks } from './diagnosis.ts';

type LinkStatus = Awaited<ReturnType<Mesh['links']['list']>>[number];

export const linkGrant = objectInFile<LinkStatus['grant']>(
  '{"agents": [{"name": "ledger/all", "methods": ["count"]}]}',
);
const site = argument('<name>', 'the name of the site, which is also that of its home', text);
const grantHelp = 'what the site may do here, as JSON';

const operations: readonly Operation[] = [
  operation({
    name: 'invite',
    route: 'links invite',
    access: 'administration',
    // A repeated request runs again, because a kept answer would store the secret invitation.
    repeatable: (input) => input,
    summary: 'print the line with which a site links to this hub',
    help: `
A node of the hub must run with --accept-links. The line admits one device, so
keep it secret until it is used. Start the site with it in QUORATE_LINK.
  quorate invite shop-7 --grant shop.json
  quorate invite shop-7 --replace`,
    input: {
      name: site,
      grant: option('--grant <file>', `${grantHelp}; a new name needs it`, linkGrant),
      expiresInMs: option('--expires-in <time>', 'how long the invitation can be redeemed (default: 7 days)', period),
      replace: option('--replace', 'give a name that is in use to a new device, or to one refused as a copy', flag),
      timeoutMs: timeout(),
    },
    run: (mesh, { name, ...options }, { signal }) => mesh.links.invite(name, { ...options, signal }),
    text: (line) => `${line}\n`,
    isVerbatim: true,
  }),
  operation({
    name: 'links list',
    access: 'administration',
    isReading: true,
    isDefault: true,
    summary: 'show when each site was last seen, its backlog and its version',
    help: '\nOUTGOING counts the messages that wait here, and INCOMING those that the site last reported.',
    input: {
      name: argument('[name]', 'show only this link, with its key and grant', text),
      state: option('--state <state>', `show only links in this state: ${linkStates.join(', ')}`, oneOf(...linkStates)),
      timeoutMs: timeout(),
    },
    async run(mesh, { name, state, ...options }, { signal }) {
      const all = await mesh.links.list({ ...options, signal });
      const named = all.filter((link) => name === undefined || link.name === name);
      if (name !== undefined && named.length === 0) {
        throw new QuorateError('NOT_FOUND', `There is no link '${name}'. 'quorate links' lists all.`, { name });
      }
      return named.filter((link) => state === undefined || link.state === state).sort(byLinkName);
    },
    text(found, _reader, { name, state }) {
      const [first] = found;
      if (first === undefined && state !== undefined) return `No such link is ${state}.\n`;
      if (first === undefined) return "There are no links. 'quorate invite' adds a site.\n";
      const last = name === undefined ? `${paint.dim(fleetInWords(countLinks(found)))}\n` : describeRights(first);
      return describeLinks(found) + last;
    },
  }),
  operation({
    name: 'links grant',
    access: 'administration',
    summary: 'replace the grant of a site, whether or not it is online',
    input: { name: site, grant: requiredOption('--grant <file>', grantHelp, linkGrant), timeoutMs: timeout() },
    async run(mesh, { name, grant, ...options }, { signal }) {
      await mesh.links.setGrant(name, grant, { ...options, signal });
      return { granted: name };
    },
    text: ({ granted }) => `The new grant of ${granted} is in force.\n`,
  }),
  operation({
    name: 'links rotate',
    access: 'local',
    summary: 'give this hub a new key, which sites follow when they are online',
    input: { timeoutMs: timeout() },
    async run(mesh, options, { signal }) {
      await mesh.links.rotateKey({ ...options, signal });
      return { key: await mesh.links.key({ ...options, signal }) };
    },
    text: ({ key }) => `The hub's key is now ${key}.\nTake a backup: sites refuse a hub that has an earlier key.\n`,
  }),
  operation({
    name: 'links key',
    access: 'administration',
    isReading: true,
    summary: 'print the public key of this hub or site',
    input: { timeoutMs: timeout() },
    async run(mesh, options, { signal }) {
      const key = await mesh.links.key({ ...options, signal });
      if (key !== undefined) return key;
      const message = 'There is no key yet. A hub gets one with its first invitation, and a site when it redeems one.';
      throw new QuorateError('NOT_FOUND', message);
    },
    text: (key) => `${key}\n`,
  }),
];

export const links: CommandGroup = {
  name: 'links',
  summary: 'show and manage the sites that are linked to a hub',
  section: 'mesh',
  operations,
  diagnose: checkLinks,
};

const colours = { good: paint.green, doubtful: paint.yellow, bad: paint.red, quiet: paint.dim };

function describeLinks(all: readonly LinkStatus[]): string {
  const rows = all.map((link) => [
    link.name,
    colours[toneOfLink(link)](link.state),
    lastSeen(link),
    String(link.backlog.outgoing),
    String(link.backlog.incoming ?? '–'),
    printable(link.version ?? '–'),
    link.invitationExpiresAt === undefined ? '–' : `ends in ${until(link.invitationExpiresAt)}`,
  ]);
  const problems = all.map(({ name, problem }) => (problem ? `${paint.red(`${name}: ${printable(problem)}`)}\n` : ''));
  const erasures = all.map(({ name, pendingErasures: count }) =>
    count ? `${paint.yellow(`${name}: has yet to erase ${plural(count, 'user')}`)}\n` : '',
  );
  const headings = ['LINK', 'STATE', 'LAST SEEN', 'OUTGOING', 'INCOMING', 'VERSION', 'INVITATION'];
  return `${table(headings, rows)}\n${problems.join('')}${erasures.join('')}`;
}

function lastSeen({ state, lastSeenAt }: LinkStatus): string {
  if (state === 'online') return 'now';
  return lastSeenAt === undefined ? '–' : `${duration(Math.max(0, Date.now() - lastSeenAt))} ago`;
}

const describeRights = ({ key = '–', grant }: LinkStatus): string =>
  `${paint.dim('key')}    ${key}\n${paint.dim('grant')}  ${toJson(grant)}\n`;
