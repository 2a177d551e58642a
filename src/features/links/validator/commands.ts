/** The requests on the rows of links, and their answers. A command may be repeated. */

import * as v from 'valibot';
import { since } from '../../../protocols/store/declare.ts';
import { conditionSchema } from '../wire/condition.ts';
import { signedRoster } from '../wire/roster.ts';
import {
  count,
  key,
  kinds,
  label,
  listOf,
  namePrefix,
  nearbyAddresses,
  secret,
  siteName,
  successionSchema,
  voucher,
  word,
} from '../wire/shapes.ts';
import { refusals, verdicts } from './admission.ts';
import { applicantSchema, enrolmentKeySchema, summarySchema } from './enrolment/rows.ts';
import { ratchetSchema } from './ratchet.ts';
import { encodedGrant, holderSchema, hubSchema, siteSchema, uplinkSchema } from './rows.ts';

export const linksTopic = 'links/changes';
export const maxDepartures = 200;
export const maxReports = 25;
export const maxDevicesPerCommand = 100;
/** With one more site of the largest size, a page still fits in an answer. */
export const pageBytes = 56 * 1024;

const request = <const Kind extends string, const Entries extends v.ObjectEntries>(kind: Kind, entries: Entries) =>
  v.strictObject({ kind: v.literal(kind), ...entries });

/** The end of a connection. `agoMs` is how long before the command the site was last known to be there. */
const departure = v.strictObject({ name: siteName, connection: word, backlog: count, agoMs: count });
export type Departure = v.InferOutput<typeof departure>;
const report = v.strictObject({ name: siteName, connection: word, condition: conditionSchema });

/** What a device without an invitation presents. The node has checked the voucher, and looked for what has the name. */
const application = v.object({
  name: siteName,
  key,
  version: word,
  digest: v.optional(word),
  voucher: v.optional(v.omit(voucher, ['signature'])),
  usedBy: v.optional(v.picklist(['home', 'data'])),
});
export type Application = v.InferOutput<typeof application>;

/** One name in a grant, or all names with a prefix. */
const place = v.strictObject({ resource: word, start: v.string(), isPrefix: v.boolean() });
export type Place = v.InferOutput<typeof place>;

const devices = listOf(v.strictObject({ name: siteName, key }), maxDevicesPerCommand);
const grantName = since(10, v.optional(label));

const crew = since(11, v.optional(label));

const crewCommands = v.variant('kind', [
  request('links.defineCrew', { name: label, grant: encodedGrant }),
  request('links.deleteCrew', { name: label }),
  request('links.assign', { name: siteName, crew }),
  request('links.remember', { name: siteName, addresses: nearbyAddresses }),
  // It is ignored unless `former` is the digest of the stored roster.
  request('links.keepRoster', { former: v.optional(word), roster: v.optional(signedRoster) }),
]);
const crewQueries = v.variant('kind', [
  request('links.crew', { name: label }),
  request('links.formerSeed', { key }),
  request('links.roster', {}),
  request('links.remembered', {}),
]);

const enrolmentCommands = v.variant('kind', [
  request('links.define', { name: label, grant: encodedGrant }),
  request('links.undefine', { name: label }),
  // With `grant`, it also creates the named grant.
  request('links.createKey', {
    name: label,
    digest: word,
    grantName: label,
    grant: v.optional(encodedGrant),
    prefix: namePrefix,
    approval: v.boolean(),
    maxSites: count,
    expiresInMs: count,
    crew,
  }),
  request('links.revoke', { name: label }),
  request('links.enrol', application.entries),
  request('links.approve', { devices, grantName, crew, replace: v.boolean() }),
  request('links.reject', { devices }),
  request('links.confirmRestore', {}),
]);
const enrolmentQueries = v.variant('kind', [
  request('links.decide', { ...application.entries, date: v.number() }),
  request('links.isOccupied', { name: siteName, places: v.array(place) }),
  request('links.page', {
    of: v.union([v.picklist(['grants', 'keys', 'pending']), since(11, v.literal('crews'))]),
    after: v.optional(word),
  }),
]);

export const commands = v.variant('kind', [
  request('links.found', { origin: key, seed: secret }),
  request('links.rotate', { generation: count, seed: secret, succession: successionSchema }),
  request('links.invite', {
    name: siteName,
    digest: word,
    expiresInMs: count,
    grant: v.optional(encodedGrant),
    grantName,
    crew,
    replace: v.boolean(),
  }),
  request('links.grant', { name: siteName, grant: encodedGrant, grantName }),
  request('links.forget', { name: siteName }),
  request('links.admit', {
    name: siteName,
    digest: v.optional(word),
    key,
    origin: word,
    ratchet: ratchetSchema,
    offer: encodedGrant,
    kinds,
    version: word,
    backlog: count,
    holder: holderSchema,
  }),
  request('links.kinds', { name: siteName, connection: word, kinds }),
  since(10, request('links.report', { reports: listOf(report, maxReports) })),
  request('links.copy', { name: siteName, key, mark: v.optional(word) }),
  request('links.leave', { departures: v.pipe(v.array(departure), v.maxLength(maxDepartures)) }),
  // A compare-and-set: it is ignored unless `revision` is one above the stored one.
  request('links.save', { uplink: uplinkSchema }),
  ...enrolmentCommands.options.map((command) => since(10, command)),
  ...crewCommands.options.map((command) => since(11, command)),
]);
export const queries = v.variant('kind', [
  request('links.changes', { after: count }),
  request('links.seed', {}),
  request('links.uplink', {}),
  ...enrolmentQueries.options.map((query) => since(10, query)),
  ...crewQueries.options.map((query) => since(11, query)),
]);
export type Command = v.InferOutput<typeof commands>;
export type CommandOf<Verb extends string> = Extract<Command, { kind: `links.${Verb}` }>;
export type Query = v.InferOutput<typeof queries>;
export type QueryOf<Verb extends string> = Extract<Query, { kind: `links.${Verb}` }>;

export const admitAnswer = v.optional(v.picklist(refusals));
export const changesAnswer = v.object({
  hub: v.optional(hubSchema),
  summary: v.optional(summarySchema),
  changed: v.array(v.object({ name: v.string(), site: siteSchema, isBanned: v.boolean() })),
  hasMore: v.boolean(),
});
export type Changes = v.InferOutput<typeof changesAnswer>;
export const seedAnswer = v.object({ hub: hubSchema, seed: secret });
export const uplinkAnswer = v.object({
  uplink: v.optional(uplinkSchema),
  /** The site has banned its hub. */
  isBanned: v.boolean(),
  /** Set if the site has a roster. It tells a device whether to read that again. */
  rosterDigest: v.optional(word),
  /** The neighbours that this site has banned itself. */
  banned: v.optional(v.array(siteName), []),
});
export const rememberedAnswer = v.array(v.tuple([siteName, nearbyAddresses]));
export const rosterAnswer = v.optional(signedRoster);

export const enrolAnswer = v.picklist(verdicts);
export const decisionAnswer = v.object({ verdict: enrolAnswer, applicant: v.optional(applicantSchema) });

const conflict = v.picklist(['site', 'invited', 'banned', 'forgotten', 'data']);
export type Conflict = v.InferOutput<typeof conflict>;
export const listedGrant = v.object({ name: label, grant: encodedGrant });
export const listedKey = v.object({ name: label, ...enrolmentKeySchema.entries });
export const listedApplicant = v.object({ name: siteName, ...applicantSchema.entries, conflict: v.optional(conflict) });
