/** The commands, queries and answers for saved states and for the records of strong agents. */

import * as v from 'valibot';
import { maxLargeValueBytes, valueBytes } from '../../../base/encoding/value-reference.ts';
import {
  bytes,
  bytesOf,
  knownNode,
  maxNameLength,
  maxValueBytes,
  name,
  node,
  since,
  storedValue,
  whole,
} from '../../../protocols/store/declare.ts';
import { maxProbedIds } from '../../../work/gone.ts';
import { followers, recordCommand, startCommand } from '../../../work/workflows/journal/commands.ts';
import { filterBytes } from './id-filter.ts';
import { decodeMetadata, defaultZone, maxMetadataBytes, maxTermLength, maxTerms, termsOf } from './terms.ts';
import { isFenced, type SaveName, versionVectorSchema } from './version-vector.ts';

/** The largest input, in encoded bytes. It fits into one answer with the most conflicting saves. */
export const maxRecordInputBytes = 16_384;

/**
 * Lists of one agent. More are refused with `LIMIT_EXCEEDED`.
 * @limit Agents
 */
export const maxLists = 64; // An edit of all of them fits into one command.
/**
 * Characters in the name of a list.
 * @limit Agents
 */
export const maxListName = 64;

/** Tells the id of each agent `KIND/KEY` that has saved, or was deleted. */
export const savedTopic = (kind: string): string => `states/saved/${kind}`;

/** Has an event when an agent of the kind needs a new listing, or is the first that can expire. */
export const staleTopic = (kind: string): string => `states/stale/${kind}`;

/** The most agents in one `states.relist`. Their metadata fits into a command, and their postings into its work. */
export const maxRelisted = 8;
/** The most ids in an answer to `states.backlog`. */
export const backlogIds = 100;
/** The most spans, ids and candidates of one `states.find`. */
export const maxSpans = 64;
export const maxFoundIds = 32;
export const maxCandidates = 500;
/** The most records in one `states.release`. So many of the longest ids fit into a command. */
export const maxReleased = 64;
/** So many of the longest ids fit into a query. */
export const maxLatestIds = 128;

const save = v.strictObject({
  kind: name,
  savedAt: whole(1),
  lineage: v.optional(versionVectorSchema),
  /** The encoded state, or a reference to it. */
  state: v.optional(storedValue),
});
const fencedSave = v.pipe(
  v.strictObject({ savedAt: whole(1), lineage: versionVectorSchema, state: storedValue }),
  v.check((given) => isFenced(given)),
);
/** A save as a patch to the fenced save `after`, whose lineage it continues. `size` is that of the whole state. */
const patchedSave = v.strictObject({
  savedAt: whole(1),
  after: whole(1),
  patch: storedValue,
  size: whole(1, maxLargeValueBytes),
});
export type PatchedSave = v.InferOutput<typeof patchedSave>;
/** Without this field, a request for a patched save is refused until its fold. */
const readsPatches = since(10, v.optional(v.literal(true)));
const need = v.picklist(['new', 'open']);
const prefix = v.pipe(v.string(), v.maxLength(maxNameLength));
/** The epoch of the process, and its count of incarnations. A later turn ends the node's earlier incarnation. */
const turn = v.strictTuple([whole(), whole()]);
/** Rises with each take of a process. A resent take keeps its number. */
const attempt = whole(1);

const list = v.pipe(name, v.maxLength(maxListName));
/** [list, how many of its items stay, how many follow them, those as one encoded array]. */
const listEdit = v.strictTuple([list, whole(), whole(0, 2 ** 32), storedValue]);
export type ListEdit = v.InferOutput<typeof listEdit>;

const metadata = v.pipe(
  v.string(),
  v.maxLength(4 * Math.ceil(maxMetadataBytes / 3)),
  v.base64(),
  v.check((text) => {
    const decoded = decodeMetadata(text);
    return decoded !== undefined && termsOf(defaultZone, decoded).size <= maxTerms;
  }),
);
/** [zone, the edition of the code that has made the metadata, metadata]. See `listing-rows.ts`. */
const listing = v.strictTuple([name, whole(), metadata]);
export type Listing = Readonly<v.InferOutput<typeof listing>>;
/** The sweep moves from one cursor to the next. Without `to`, it ends. */
const step = v.strictObject({ from: prefix, to: v.optional(name) });
const term = v.pipe(v.string(), v.maxLength(maxTermLength));
const clauses = v.pipe(
  v.array(v.array(v.strictTuple([term, term]))),
  v.check((all) => all.length <= maxSpans && all.flat().length <= maxSpans),
);

const input = v.optional(v.pipe(storedValue, v.maxLength(maxRecordInputBytes)));
/** All that a record holds. The edits fill empty lists. */
export const replacement = { of: name, state: v.optional(storedValue), input, lists: v.array(listEdit) };

const ofRecords = v.variant('kind', [
  v.strictObject({ kind: v.literal('states.save'), id: name, save, need }),
  /** Renews the lease. Like `take` and `release`, it opens the incarnation if necessary. */
  v.strictObject({ kind: v.literal('states.attend'), turn }),
  v.strictObject({ kind: v.literal('states.close'), turn }),
  v.strictObject({
    kind: v.literal('states.take'),
    turn,
    attempt,
    id: name,
    of: name,
    /** `supervised`: a spec knows the agent. So its record begins with its first save, and is never an orphan. */
    mode: v.picklist(['create', 'existing', 'orphan', 'supervised']),
    /** The token of the agent's name, so that a supervised run has only one. Default: a new token. */
    token: v.optional(whole(1)),
    /** The limit of the agent's crashes. With it, the holder promises to say when the trial of a suspect begins. */
    maxLosses: since(8, v.optional(whole())),
    input,
    /** Stored only if this creates the record. */
    listing: since(8, v.optional(listing)),
    /** The call that wakes the agent, and the date at which its sender has sent it. Its start gets the new token. */
    call: since(9, v.optional(v.strictObject({ start: startCommand, sentAt: whole() }))),
    readsPatches,
    /** The taker's kind has `onDelete`. This covers an agent that is deleted before its kind is described. */
    onDelete: since(11, v.optional(v.literal(true))),
  }),
  v.strictObject({
    kind: v.literal('states.write'),
    id: name,
    token: whole(),
    save: v.union([fencedSave, since(10, patchedSave)]),
    need,
    lists: since(7, v.optional(v.pipe(v.array(listEdit), v.maxLength(maxLists)))),
    listing: since(8, v.optional(listing)),
    /** The subject of the plain call that saves. That of a durable call is in its run. */
    subject: since(8, v.optional(name)),
    /** The end of the durable call that has made these changes. The write answers with this command's answer. */
    ends: since(
      7,
      v.optional(v.variant('kind', [v.looseObject({ kind: v.literal('journal.append'), followers }), recordCommand])),
    ),
  }),
  v.strictObject({
    kind: v.literal('states.release'),
    turn,
    attempt,
    id: name,
    isUnfinished: v.boolean(),
    /** A copy of the take may still be on its way, and must be refused. */
    isDoubtful: v.boolean(),
    /** If the agent becomes an orphan, it is kept for this node for a moment. */
    next: since(11, v.optional(node)),
    /** Further records and their attempts, which are released in the same way. */
    others: since(11, v.optional(v.pipe(v.array(v.strictTuple([name, attempt])), v.maxLength(maxReleased - 1)))),
  }),
  /** The trial of a suspect has begun, so that crashes count against it, or has been passed, which resets its count. */
  v.strictObject({
    kind: since(8, v.literal('states.trial')),
    id: name,
    token: whole(),
    has: v.picklist(['begun', 'passed']),
  }),
  /** Keeps the record of an agent that was started explicitly, even if it stores nothing. */
  v.strictObject({ kind: since(8, v.literal('states.keep')), id: name, of: name }),
  /** A validator brings the whole state of a patched save. */
  v.strictObject({ kind: since(10, v.literal('states.fold')), id: name, savedAt: whole(1), state: storedValue }),
  /** Asks the validators to do so now. */
  v.strictObject({ kind: since(10, v.literal('states.demand')), id: name }),
  v.strictObject({ kind: since(10, v.literal('states.replace')), id: name, ...replacement, subject: v.optional(name) }),
  /** With `hasExpired`, the agent leaves no tombstone, and its idempotency keys are free again. */
  v.strictObject({ kind: v.literal('states.delete'), id: name, hasExpired: since(11, v.optional(v.literal(true))) }),
  v.strictObject({ kind: v.literal('states.clear'), of: name, prefix, after: v.optional(name) }),
]);

const ofIndex = v.variant('kind', [
  /** Stores what the agents of a kind share. Another edition starts a sweep. */
  v.strictObject({
    kind: since(8, v.literal('states.describe')),
    of: name,
    edition: whole(),
    description: v.optional(bytes(maxValueBytes)),
    /** Whether a host has `onDelete`. Default: as before. */
    onDelete: since(11, v.optional(v.boolean())),
  }),
  /** Each agent is [id, the `versionOf` its saves, the metadata of that state]. Without metadata, it keeps its own. */
  v.strictObject({
    kind: since(8, v.literal('states.relist')),
    of: name,
    edition: whole(),
    agents: v.pipe(v.array(v.strictTuple([name, prefix, v.optional(metadata)])), v.maxLength(maxRelisted)),
    step: v.optional(step),
  }),
]);

export const commands = v.variant('kind', [...ofRecords.options, ...ofIndex.options]);

const probedIds = v.pipe(v.array(name), v.maxLength(maxProbedIds));

export const queries = v.variant('kind', [
  v.strictObject({ kind: v.literal('states.get'), id: name, readsPatches }),
  /** The answer may cover only the first of the agents. */
  v.strictObject({
    kind: since(10, v.literal('states.latest')),
    ids: v.pipe(v.array(name), v.maxLength(maxLatestIds)),
    withStates: v.boolean(),
  }),
  /** The base and the patches of a save. */
  v.strictObject({ kind: since(10, v.literal('states.parts')), id: name, savedAt: whole(1) }),
  /** The agents that have patches. */
  v.strictObject({ kind: since(10, v.literal('states.chains')), after: v.optional(name) }),
  v.strictObject({ kind: v.literal('states.page'), prefix, after: v.optional(name) }),
  /** The answer has no bytes if `version` is still that of the filter. */
  v.strictObject({ kind: v.literal('states.filter'), version: whole() }),
  v.strictObject({ kind: v.literal('states.record'), id: name }),
  v.strictObject({ kind: v.literal('states.records'), of: name, prefix, after: v.optional(name) }),
  v.strictObject({ kind: since(7, v.literal('states.lists')), id: name }),
  /** What a take would bring. */
  v.strictObject({ kind: since(8, v.literal('states.peek')), id: name, readsPatches }),
  /** With the token 0, it is a read of a dry run, which holds nothing. */
  v.strictObject({
    kind: since(7, v.literal('states.items')),
    id: name,
    token: whole(),
    list,
    start: whole(),
    end: whole(),
  }),
  // These two answer with some of their ids (`work/gone.ts`).
  v.strictObject({
    kind: since(9, v.literal('states.deleted')),
    ids: probedIds,
    after: since(10, v.optional(v.number())),
  }),
  v.strictObject({ kind: since(9, v.literal('states.guests')), ids: probedIds }),
  v.strictObject({ kind: v.literal('states.count'), of: name }),
  v.strictObject({ kind: v.literal('states.orphans'), of: name, after: v.optional(name) }),
  v.strictObject({ kind: since(8, v.literal('states.kinds')), after: v.optional(name) }),
  v.strictObject({ kind: since(8, v.literal('states.backlog')), of: name }),
  /** Finds the agents of a kind that have the prefix, a term in a span of each clause, and one of the `ids`. */
  v.strictObject({
    kind: since(8, v.literal('states.find')),
    of: name,
    prefix,
    clauses,
    ids: v.optional(v.pipe(v.array(name), v.maxLength(maxFoundIds))),
    after: v.optional(name),
    limit: whole(1, maxCandidates),
  }),
]);

export type Command = v.InferOutput<typeof ofRecords>;
export type IndexCommand = v.InferOutput<typeof ofIndex>;
export type Query = v.InferOutput<typeof queries>;
export type CommandOf<Verb extends string> = Extract<Command | IndexCommand, { kind: `states.${Verb}` }>;

export interface OrderedSave extends SaveName {
  readonly kind: string;
  readonly state?: Uint8Array | undefined;
  /** If set, `state` only gives the size, and refers to no value. `loadState` reads such a save. */
  readonly isPatched?: true | undefined;
}

export const sizeOf = ({ state }: Pick<OrderedSave, 'state'>): number => (state === undefined ? 0 : valueBytes(state));

// Schemas for clients.

const next = v.optional(v.string());
export const savesSchema = v.array(v.object({ ...save.entries, isPatched: v.optional(v.literal(true)) }));
export const latestSchema = v.array(v.optional(v.pick(savesSchema.item, ['savedAt', 'state', 'isPatched'])));
export const partsSchema = v.object({ base: bytes(), patches: v.array(bytes()) });
export const chainsSchema = v.array(v.tuple([v.string(), whole()]));
export const foldRequestSchema = v.tuple([v.string(), whole(), v.optional(knownNode)]);
export const pageSchema = v.object({ saves: v.array(v.tuple([v.string(), v.string(), whole()])), next });
export const filterSchema = v.object({ version: whole(), bytes: v.optional(bytesOf(filterBytes)) });
export const withdrawnSchema = v.tuple([v.string(), whole()]);
export const attendedSchema = v.object({ session: whole(), withdrawn: v.array(withdrawnSchema) });
/** The name and the length of each list of an agent. */
export const listsSchema = v.array(v.tuple([v.string(), whole()]));
export const peekedSchema = v.object({ saves: savesSchema, lists: listsSchema, input: v.optional(storedValue) });
/** [index of the first item, number of items, an encoded array that begins with them]. */
export const segmentsSchema = v.array(v.tuple([whole(), whole(), storedValue]));
export type Segment = v.InferOutput<typeof segmentsSchema>[number];
export const takenSchema = v.object({
  session: whole(),
  token: whole(),
  /** The agent's crash count. */
  losses: whole(),
  input: v.optional(storedValue),
  saves: savesSchema,
  lists: v.optional(listsSchema),
  /** The deletion among the saves was an expiry. */
  hasExpired: v.optional(v.boolean(), false),
  /** Present if the take's call is stored. `claimed` is the answer to its start. */
  started: v.optional(v.object({ claimed: v.any() })),
});
/** The id, the kind, the size of the state, the timestamp of the last save or 0, and the holder. */
export const recordSchema = v.tuple([v.string(), v.string(), whole(), whole(), v.optional(knownNode)]);
export const recordsSchema = v.object({ records: v.array(recordSchema), next });
export const orphansSchema = v.object({ orphans: v.array(v.tuple([v.string(), whole()])), next });
/** Each kind is [name, edition, whether a sweep is under way, description]. */
export const kindsSchema = v.object({
  kinds: v.array(v.tuple([v.string(), whole(), v.boolean(), v.optional(bytes())])),
  next,
});
/** Each agent is [id, zone, metadata, holder]. */
export const candidatesSchema = v.object({
  agents: v.array(v.tuple([v.string(), v.string(), v.string(), v.optional(knownNode)])),
  next,
});
export const backlogSchema = v.object({
  description: v.optional(bytes()),
  edition: whole(),
  onDelete: v.optional(v.boolean(), false),
  ids: v.array(v.string()),
  step: v.optional(step),
});
export const clearedSchema = v.object({ deleted: whole(), next });
