/** The requests about stand-ins, and their answers. `docs/protocol/holdings.md` describes them. */
import * as v from 'valibot';
import { bytes, name, since, storedValue, whole } from '../../../protocols/store/declare.ts';

export const standInWorkflow = 'quorate.standIn';

/** Has an event, whose key is the id of the stand-in, when a holding is freed. */
export const freedTopic = 'standIns/freed';
/** Has an event when a holding has a new stand-in, which no run will start. */
export const replacedTopic = 'standIns/replaced';
export const pageSize = 100;

const added = <const Kind extends string>(kind: Kind) => since(9, v.literal(kind));

export const standInCommands = v.variant('kind', [
  // From the journal. `id` is that of the holding.
  v.strictObject({
    kind: v.literal('standIns.hold'),
    id: name,
    request: since(9, v.optional(storedValue)),
    lock: since(9, v.optional(name)),
  }),
  v.strictObject({ kind: v.literal('standIns.free'), id: name }),

  // To a home. `id` is that of the stand-in.
  /** Ends the wait: with the token of a lock, or without one if the result of the stand-in is the outcome. */
  v.strictObject({
    kind: v.literal('standIns.answer'),
    id: name,
    token: v.optional(whole(1)),
    /** The term of the root in which the sender has read the token. */
    term: since(9, v.optional(whole())),
  }),
  v.strictObject({ kind: added('standIns.replace'), id: name }),
  v.strictObject({ kind: added('standIns.displace'), id: name }),
  v.strictObject({ kind: added('standIns.fence'), before: whole(), term: whole() }),

  // To the root.
  v.strictObject({ kind: added('standIns.reclaim'), id: name }),
  v.strictObject({ kind: added('standIns.report'), home: name, term: whole(1) }),
]);
export type StandInCommand = v.InferOutput<typeof standInCommands>;

export const standInQueries = v.variant('kind', [
  // To a home.
  v.strictObject({ kind: v.literal('standIns.isHeld'), id: name }),
  v.strictObject({ kind: added('standIns.get'), holding: name }),
  v.strictObject({ kind: added('standIns.list'), after: v.optional(name) }),

  // To the root.
  v.strictObject({ kind: added('standIns.states'), ids: v.pipe(v.array(name), v.maxLength(pageSize)) }),
  v.strictObject({ kind: added('standIns.awaited'), after: v.optional(name) }),
]);
export type StandInQuery = v.InferOutput<typeof standInQueries>;

export const delegationReply = v.object({ standIn: v.string(), request: v.optional(bytes()) });

const belief = v.object({
  id: v.string(),
  holding: v.string(),
  run: whole(),
  /** `asked` and `unconfirmed` are phases of a doubt. An `answered` run only has to read the stand-in's result. */
  state: v.picklist(['waits', 'answered', 'holds', 'asked', 'unconfirmed']),
  hasRequest: v.boolean(),
  /** The step that starts the first stand-in has not ended. */
  isAsking: v.boolean(),
  /** The stand-in has been replaced in the root's present term. */
  isReplaced: v.boolean(),
});
/** What a run in a home believes about one of its holdings. */
export type Belief = v.InferOutput<typeof belief>;
export const beliefsPage = v.object({ fence: whole(), isInGrace: v.boolean(), beliefs: v.array(belief) });

/**
 * The token of a lock that the stand-in holds, or else:
 * - `open`: it has not asked for its lock yet, or waits for something else.
 * - `freed`: it has found its holding gone. `done`: it has an outcome. `failed`: it has failed, or was cancelled.
 */
const standing = v.union([
  whole(1),
  v.picklist(['missing', 'open', 'queued', 'unconfirmed', 'freed', 'done', 'failed']),
]);
export type Standing = v.InferOutput<typeof standing>;
export const standingsReply = v.object({ term: whole(), isInGrace: v.boolean(), standings: v.array(standing) });

/** Undefined outside of a grace period. */
export const awaitedPage = v.optional(v.object({ isOverdue: v.boolean(), homes: v.array(v.string()) }));
