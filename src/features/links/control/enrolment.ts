/** The operations on enrolment keys and pending devices. */
import { QuorateError } from '../../../base/errors.ts';
import { duration } from '../../../base/reporting/figures.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import {
  argument,
  flag,
  option,
  period,
  requiredOption,
  text,
  timeout,
  wholeFrom,
  wordsOrLines,
} from '../../../control/field.ts';
import { type Operation, operation } from '../../../control/operation.ts';
import { few, paint, plural, table, until } from '../../../control/text.ts';
import { conflictTexts } from '../api/conflicts.ts';
import type { EnrolmentKey, PendingDevice, PendingDevices } from '../api/enrolment.ts';
import { linkGrant, namedGrant, oneGrant } from './grants.ts';

const maxNamed = 5;
const keyName = argument('<name>', 'the name of the enrolment key', text);
const devices = {
  names: argument('[names...]', 'the names that the devices have asked for', wordsOrLines),
  key: option('--key <name>', 'all new devices that came with this enrolment key', text),
  returning: option('--returning', 'all devices that a restore has made the hub forget', flag),
};

interface Chosen {
  readonly names?: readonly string[] | undefined;
  readonly key?: string | undefined;
  readonly returning?: boolean | undefined;
}

function devicesIn({ names = [], key, returning }: Chosen): PendingDevices {
  const ways = [names.length > 0 && names, key !== undefined && { key }, returning === true && { returning }];
  const [way, ...others] = ways.filter((one) => one !== false);
  if (way !== undefined && others.length === 0) return way;
  throw new QuorateError('INVALID_ARGUMENT', 'Choose the devices in one way: by their names, --key or --returning.');
}

const operations: readonly Operation[] = [
  operation({
    name: 'enrolment create',
    access: 'administration',
    // A repeated request runs again, because a kept answer would store the secret.
    repeatable: (input) => input,
    summary: 'print one line with which many devices link to this hub',
    help: `
Keep the line secret. Start each device with it in QUORATE_LINK, and with its
own name in QUORATE_SITE.
  quorate enrolment create shops --grant shop.json --max-sites 300`,
    input: {
      name: keyName,
      grant: option('--grant <file>', "a new named grant, as JSON; it gets the key's name", linkGrant),
      namedGrant,
      crew: option('--crew <name>', "let each new site join this crew from 'quorate crews'", text),
      maxSites: requiredOption('--max-sites <count>', 'how many sites the key can add', wholeFrom(1)),
      expiresInMs: option('--expires-in <time>', 'how long devices can enrol (default: 90 days)', period),
      prefix: option('--prefix <text>', 'admit only names that begin with this', text),
      approval: option('--approval', 'let each device wait until it is approved', flag),
      timeoutMs: timeout(),
    },
    check: oneGrant,
    run(mesh, input, { signal }) {
      const { name, namedGrant: _, ...options } = input;
      return mesh.links.enrolment.createKey(name, { ...options, grant: oneGrant(input), signal });
    },
    text: (line) => `${line}\n`,
    isVerbatim: true,
  }),
  operation({
    name: 'enrolment keys',
    access: 'administration',
    isReading: true,
    isDefault: true,
    summary: 'list the enrolment keys, and how many sites each has added',
    input: { timeoutMs: timeout() },
    run: (mesh, options, { signal }) => mesh.links.enrolment.keys({ ...options, signal }),
    text: describeKeys,
  }),
  operation({
    name: 'enrolment revoke',
    access: 'administration',
    summary: 'end an enrolment key; the sites that it has added stay',
    input: { name: keyName, timeoutMs: timeout() },
    async run(mesh, { name, ...options }, { signal }) {
      await mesh.links.enrolment.revoke(name, { ...options, signal });
      return { revoked: name };
    },
    text: ({ revoked }) => `The key ${revoked} admits nobody now. Its sites keep their links.\n`,
  }),
  operation({
    name: 'enrolment pending',
    access: 'administration',
    isReading: true,
    summary: 'list the devices that wait for approval',
    input: { timeoutMs: timeout() },
    run: (mesh, options, { signal }) => mesh.links.enrolment.pending({ ...options, signal }),
    text: describePending,
  }),
  operation({
    name: 'enrolment approve',
    access: 'administration',
    summary: 'admit devices that wait for approval',
    help: '\n--key and --returning leave out the devices whose names are in use.',
    input: {
      ...devices,
      replace: option('--replace', 'let the named devices take over names that are in use', flag),
      namedGrant,
      crew: option('--crew <name>', 'let the devices join this crew, in place of any other', text),
      timeoutMs: timeout(),
    },
    check: devicesIn,
    async run({ links }, input, { signal }) {
      const { replace, namedGrant: grant, crew, timeoutMs } = input;
      const approved = await links.enrolment.approve(devicesIn(input), { replace, grant, crew, timeoutMs, signal });
      return { approved, pending: (await links.enrolment.pending({ timeoutMs, signal })).length };
    },
    text: ({ approved, pending }) =>
      `Approved ${inWords(approved)}.${pending > 0 ? ` 'quorate enrolment pending' lists ${pending} more.` : ''}\n`,
  }),
  operation({
    name: 'enrolment reject',
    access: 'administration',
    summary: 'turn away devices that wait for approval',
    input: { ...devices, timeoutMs: timeout() },
    check: devicesIn,
    run: async ({ links }, input, { signal }) => ({
      rejected: await links.enrolment.reject(devicesIn(input), { timeoutMs: input.timeoutMs, signal }),
    }),
    text: ({ rejected }) => `Rejected ${inWords(rejected)}.\n`,
  }),
  operation({
    name: 'enrolment confirm-restore',
    access: 'administration',
    summary: 'say that the bans which a restore has lost are repeated',
    input: { timeoutMs: timeout() },
    async run(mesh, options, { signal }) {
      await mesh.links.enrolment.confirmRestore({ ...options, signal });
      return { confirmed: true };
    },
    text: () => 'Confirmed. Enrolment keys from before a restore still need approval.\n',
  }),
];

export const enrolment: CommandGroup = {
  name: 'enrolment',
  summary: 'link many devices with one key, and approve them',
  section: 'mesh',
  operations,
};

const inWords = (names: readonly string[]): string =>
  names.length === 0 ? 'no device' : `${plural(names.length, 'device')}: ${few(names, maxNamed)}`;

const withCrew = (grant: string, crew: string | undefined): string =>
  crew === undefined ? grant : `${grant}, crew ${crew}`;

function describeKeys(keys: readonly EnrolmentKey[]): string {
  if (keys.length === 0) return "There are no enrolment keys. 'quorate enrolment create' makes one.\n";
  const rows = keys.map((key) => [
    key.name,
    key.state,
    `${key.enrolled} of ${key.maxSites}`,
    String(key.pending),
    withCrew(key.grantName, key.crew),
    key.prefix || '–',
    key.approval ? 'needed' : '–',
    key.state === 'expired' || key.state === 'revoked' ? '–' : `in ${until(key.expiresAt)}`,
  ]);
  return table(['KEY', 'STATE', 'SITES', 'PENDING', 'GRANT', 'PREFIX', 'APPROVAL', 'ENDS'], rows);
}

function describePending(all: readonly PendingDevice[]): string {
  if (all.length === 0) return 'No device waits for approval.\n';
  const rows = all.map(({ name, isReturning, enrolmentKey, grantName = '–', crew, since, key }) => [
    name,
    isReturning ? 'returning' : `key ${enrolmentKey}`,
    withCrew(grantName, crew),
    duration(Math.max(0, Date.now() - since)),
    key,
  ]);
  const conflicts = all.map(({ name, conflict }) =>
    conflict ? `${paint.yellow(`${name}: ${conflictTexts[conflict]}, so its approval needs --replace`)}\n` : '',
  );
  return table(['SITE', 'CLAIM', 'GRANT', 'WAITING', 'DEVICE'], rows) + conflicts.join('');
}
