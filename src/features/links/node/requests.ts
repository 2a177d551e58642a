/** The requests with which a link begins, and keeps itself up to date (docs/protocol/links.md). */

import * as v from 'valibot';
import { QuorateError } from '../../../base/errors.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { ratchetSchema } from '../validator/ratchet.ts';
import { maxSuccessions } from '../validator/rows.ts';
import { conditionSchema, maxSiteFindings, symptomSchema } from '../wire/condition.ts';
import { crewNewsSchema } from '../wire/crew-news.ts';
import { type LinkRequest, linkRequest } from '../wire/links.ts';
import { signedRoster } from '../wire/roster.ts';
import {
  addresses,
  count,
  key,
  kinds,
  listOf,
  secret,
  signature,
  siteName,
  successionSchema,
  voucher,
  word,
} from '../wire/shapes.ts';
import { statedGrant } from './grants.ts';

const lineage = {
  generation: count,
  successions: v.pipe(v.array(successionSchema), v.maxLength(maxSuccessions)),
};

/** `revision` counts within one connection, because requests may overtake each other. */
const termsSchema = v.object({
  revision: count,
  origin: key,
  version: word,
  grant: statedGrant,
  addresses,
  ...lineage,
});
export type Terms = v.InferOutput<typeof termsSchema>;

/** Null takes a site out of its crew. */
const rosterOrNone = v.nullable(signedRoster);
export type RosterOrNone = v.InferOutput<typeof rosterOrNone>;

export const challenge = linkRequest({
  name: 'link.challenge',
  servedBy: ['hub'],
  input: v.object({ generation: count }),
  reply: v.object({ ...lineage, proof: signature }),
});

export const hello = linkRequest({
  name: 'link.hello',
  servedBy: ['hub'],
  input: v.object({
    name: siteName,
    key,
    proof: signature,
    secret: v.optional(secret),
    voucher: v.optional(voucher),
    origin: word,
    ratchet: ratchetSchema,
    generation: count,
    offer: statedGrant,
    kinds,
    version: word,
    backlog: count,
    /** The digest of the site's roster, or null if it has none. A site that cannot be in a crew leaves it out. */
    roster: v.optional(v.nullable(word)),
  }),
  reply: v.union([
    v.object({ refusal: word }),
    v.object({ terms: termsSchema, voucher: v.optional(voucher), roster: v.optional(rosterOrNone) }),
  ]),
});
export type Hello = v.InferOutput<typeof hello.input>;
export type HelloReply = v.InferOutput<typeof hello.reply>;

export const newTerms = linkRequest({ name: 'link.terms', servedBy: ['site'], input: termsSchema, reply: v.unknown() });

export const newRoster = linkRequest({
  name: 'link.roster',
  servedBy: ['site'],
  input: v.object({ roster: rosterOrNone }),
  reply: v.unknown(),
});

/** Asks a connected site whether a second hello under its key comes from one of its own devices. */
export const probe = linkRequest({
  name: 'link.probe',
  servedBy: ['site'],
  input: v.object({ mark: word }),
  reply: v.object({ isOwn: v.boolean() }),
});

export const report = linkRequest({
  name: 'link.report',
  servedBy: ['hub'],
  input: v.object({
    backlog: count,
    kinds,
    condition: v.optional(conditionSchema),
    hasOneCopy: v.optional(v.boolean()),
    crew: v.optional(crewNewsSchema),
  }),
  // Without this reply, a site of 0.6.0 sends no further condition.
  reply: v.object({ keepsCondition: v.literal(true) }),
});

export type Report = v.InferOutput<typeof report.input>;

export const maxFindingText = 2_000;
const findingText = v.pipe(v.string(), v.maxLength(maxFindingText), v.transform(printable));

/** Asks a site for the texts of its findings. They may quote a user's data, so the hub never stores or logs them. */
export const diagnose = linkRequest({
  name: 'link.diagnose',
  servedBy: ['site'],
  input: v.object({}),
  reply: listOf(v.object({ ...symptomSchema.entries, found: findingText, advice: findingText }), maxSiteFindings),
});
export type Diagnosis = v.InferOutput<typeof diagnose.reply>;

/** The errors quote nothing of the value, which may be large or hold a secret. */
export function checkInput<Input>({ name, input }: LinkRequest<Input, unknown>, value: unknown): Input {
  const parsed = v.safeParse(input, value, { abortEarly: true });
  if (parsed.success) return parsed.output;
  const field = v.getDotPath(parsed.issues[0])?.slice(0, 100) ?? 'input';
  throw new QuorateError('INVALID_ARGUMENT', `The request '${name}' has an invalid '${field}'. Nothing was done.`);
}

export function checkReply<Reply>({ name, reply }: LinkRequest<unknown, Reply>, value: unknown): Reply {
  const parsed = v.safeParse(reply, value, { abortEarly: true });
  if (parsed.success) return parsed.output;
  const text = `The other side of the link sent a reply to '${name}' that this release cannot read. Check what runs there.`;
  throw new QuorateError('WRONG_VERSION', text, { request: name, reason: 'malformed' });
}
