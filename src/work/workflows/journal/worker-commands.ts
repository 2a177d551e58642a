/** The commands with which a node offers to execute runs. */

import * as v from 'valibot';
import type { Cap } from '../../../base/reporting/caps.ts';
import { name, node, since, whole } from '../../../protocols/store/declare.ts';

/**
 * Versions of one workflow that a process defines. More are refused with `LIMIT_EXCEEDED`.
 * @limit Workflows
 */
export const maxServed = 100; // The most definitions in one command. The versions of a workflow go together.
export const versionsCap: Cap = {
  what: 'the versions of a workflow',
  most: maxServed,
  advice: 'Remove the versions that have no open runs, or let a later one continue them with `since`.',
};
/** Maximum length of a node's name, in characters. */
export const maxNodeName = 80;
/** A lease is short, because an unresponsive node keeps its runs for this long. */
const maxLeaseMs = 60_000;

/** [name, oldest version, latest version], and the retention of ended runs if the user chose one. */
const served = v.strictTuple([name, whole(1), whole(1), v.optional(whole(1))]);

export const workerCommands = v.variant('kind', [
  /** Announces the workflows that this node serves. It must repeat that within `leaseMs`, or its runs move on. */
  v.strictObject({
    kind: v.literal('journal.attend'),
    /** A higher session number releases the runs that the node owned in earlier sessions. */
    session: v.strictTuple([whole(), whole()]),
    leaseMs: whole(100, maxLeaseMs),
    serves: v.pipe(v.array(served), v.maxLength(maxServed)),
    /** The node's display name. It is recorded because another process may later use the same node id. */
    name: v.optional(v.pipe(v.string(), v.maxLength(maxNodeName))),
    /** For each item of `serves`, the number of slots that the node has to spare. */
    spare: v.optional(v.pipe(v.array(whole()), v.maxLength(maxServed))),
    /** The indexes of the items of `serves` whose new runs get keys from the names of their steps. */
    namedKeys: since(8, v.optional(v.pipe(v.array(whole()), v.maxLength(maxServed)))),
    /** The node is an outsider, and takes only the runs whose ids are below these kinds. */
    kinds: since(9, v.optional(v.array(name))),
    /** The node also serves the reserved workflow, which takes none of the places in `serves`. */
    bulk: since(10, v.optional(v.literal(true))),
    /** For each item of `serves`, the most runs of one version that the node takes. */
    limits: since(9, v.optional(v.pipe(v.array(whole(1)), v.maxLength(maxServed)))),
    /** The edition of the node's catalog, and how many of its pages were answered (`catalogs.ts`). */
    catalog: since(10, v.optional(v.strictTuple([whole(1), whole()]))),
    /** With this, the command is the catalog's next page: it replaces the workflows in `serves`, and removes these. */
    dropped: since(10, v.optional(v.pipe(v.array(name), v.maxLength(maxServed)))),
  }),
  /** This node has `queued` runs that wait for one of its `slots`. The answer says who takes how many. */
  v.strictObject({
    kind: v.literal('journal.share'),
    workflow: name,
    version: whole(1),
    queued: whole(1, 2 ** 24),
    slots: whole(1),
  }),
  v.strictObject({ kind: v.literal('journal.leave') }),
  v.strictObject({ kind: since(9, v.literal('journal.rest')), session: v.strictTuple([whole(), whole()]) }),
  /** Removes a worker if it rests. One that is alive registers again. */
  v.strictObject({ kind: since(9, v.literal('journal.dismiss')), node }),
]);

export type Attend = Extract<v.InferOutput<typeof workerCommands>, { kind: 'journal.attend' }>;
export type Serves = Attend['serves'];
