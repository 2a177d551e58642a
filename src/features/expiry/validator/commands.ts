/** The requests about the expiry of idle agents, and their answers. */
import * as v from 'valibot';
import { name, since } from '../../../protocols/store/declare.ts';
import { expiryMs } from '../../../work/expiring-kinds.ts';
import { homeName } from '../../../work/workflows/journal/rows/message.ts';

/** The most agents in one request about keeps. */
export const maxKeepIds = 32;

/** Agents of the kind `of`, and the home whose waits name them. */
const keeps = { of: name, home: homeName, ids: v.pipe(v.array(name), v.maxLength(maxKeepIds)) };

export const commands = v.variant('kind', [
  /** Stores the period of a kind, advances its uptime, and deletes a portion of the agents that are due. */
  v.strictObject({
    kind: v.literal('expiry.tick'),
    of: name,
    afterMs: v.optional(expiryMs),
    /** The sender has just stored the keeps (`keeps.ts`) for the waits of this home. With `awaitedAgents`, only such a tick deletes. */
    hasSurveyed: since(11, v.optional(v.literal(true))),
  }),
  v.strictObject({ kind: since(11, v.literal('expiry.keep')), ...keeps }),
  v.strictObject({ kind: since(11, v.literal('expiry.release')), ...keeps }),
  /** Starts an agent's idle time anew. Only other reducers give this command. */
  v.strictObject({ kind: v.literal('expiry.reset'), id: name }),
]);
export type ExpiryCommand = v.InferOutput<typeof commands>;

export const queries = v.variant('kind', [
  /** When an agent expires. With `awaitedKeys`, an ended call keeps it while another home may repeat the call's key. */
  v.strictObject({ kind: v.literal('expiry.agent'), id: name, awaitedKeys: since(11, v.optional(v.literal(true))) }),
  /** How many agents of a kind have expired. */
  v.strictObject({ kind: v.literal('expiry.count'), of: name }),
  /** Those of the agents for which `expiry.keep` would store something. */
  v.strictObject({ kind: since(11, v.literal('expiry.unkept')), ...keeps }),
  v.strictObject({
    kind: since(11, v.literal('expiry.keeps')),
    of: name,
    after: v.optional(v.strictTuple([name, homeName])),
  }),
]);
export type ExpiryQuery = v.InferOutput<typeof queries>;

/** When the next tick is needed. It is `never` while the kind has no agents. */
export const nextTickSchema = v.picklist(['now', 'later', 'never']);
export type NextTick = v.InferOutput<typeof nextTickSchema>;

export const keepsPerPage = 100;
export const keepsPage = v.array(v.tuple([v.string(), v.string()]));
