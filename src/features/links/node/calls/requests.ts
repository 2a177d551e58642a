/** The requests by which operations, searches and erasures cross a link (docs/protocol/link-operations.md). */

import * as v from 'valibot';
import { subjectSchema } from '../../../../base/access/grant.ts';
import { text, wholeFrom } from '../../../../base/checks/arguments.ts';
import { isNodeId, type NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { maxFound } from '../../../../crdt/registry/search.ts';
import { maxActivities } from '../../../../work/workflows/journal/commands.ts';
import { type LinkRequest, linkRequest } from '../../wire/links.ts';
import { home, listOf, siteName } from '../../wire/shapes.ts';

export type InputOf<Request> = Request extends LinkRequest<infer Input, unknown> ? Input : never;
export type ReplyOf<Request> = Request extends LinkRequest<unknown, infer Reply> ? Reply : never;

const name = v.pipe(v.string(), v.maxLength(256));
const whole = wholeFrom(0, Number.MAX_SAFE_INTEGER);
const value = v.optional(v.custom<Value>(() => true));
const node = v.optional(v.custom<NodeId>((given) => typeof given === 'string' && isNodeId(given)));

const operation = {
  servedBy: ['hub', 'site', 'neighbour'],
  input: v.object({
    name: text(64),
    input: v.record(v.string(), v.unknown()),
    user: v.optional(text(1_024)),
    isForClient: v.optional(v.boolean()),
    after: v.optional(text(1_024)),
    step: v.optional(v.object({ home, run: v.pipe(name, v.nonEmpty()), token: whole, call: v.optional(whole) })),
  }),
  // The operation's own error is a reply, so that nobody takes it for a failure of the link.
  reply: v.object({ value: v.optional(v.unknown()), error: v.optional(v.unknown()) }),
} as const;

export const askOperation = linkRequest({ name: 'operations.ask', ...operation });
export const followOperation = linkRequest({ name: 'operations.follow', ...operation });

export const resultReply = v.object({ result: value });
export const viewReply = v.object({ state: value });
export const statusReply = v.object({
  workflow: name,
  version: v.optional(whole),
  state: v.picklist(['waiting', 'running', 'paused', 'stuck', 'undoing', 'done', 'failed', 'cancelled']),
  delay: v.optional(v.object({ kind: name, until: v.optional(v.number()), needsRepair: v.boolean() })),
  node,
  startedAt: v.number(),
  endedAt: v.optional(v.number()),
  steps: whole,
  waitsFor: v.array(
    v.object({
      id: name,
      kind: v.picklist(['event', 'approval']),
      name,
      since: v.number(),
      question: value,
      omittedBytes: v.optional(whole),
    }),
  ),
  continued: whole,
});

/** Tells for whom the asker has made each of these calls. An item is null unless the call is the asker's. */
export const askCallers = linkRequest({
  name: 'runs.callers',
  servedBy: ['hub', 'site', 'neighbour'],
  input: v.object({ ids: listOf(name, maxActivities) }),
  reply: listOf(v.nullable(v.object({ user: v.optional(name) })), maxActivities),
});

const range = { prefix: name, after: v.optional(text(256)), limit: wholeFrom(1, maxFound) };
const pageOf = <Fields extends v.ObjectEntries>(fields: Fields) =>
  v.object({
    agents: listOf(v.object({ id: text(256), node, ...fields }), maxFound),
    next: v.optional(text(256)),
    isPartial: v.boolean(),
  });

export const searchedFields = {
  kind: v.optional(name),
  zone: name,
  capabilities: v.pipe(v.array(name), v.readonly()),
  version: v.optional(name),
  custom: v.record(v.string(), value),
};

export const searchAgents = linkRequest({
  name: 'agents.search',
  servedBy: ['hub', 'site', 'neighbour'],
  input: v.object({ ...range, where: value }),
  reply: pageOf(searchedFields),
});

export const listAgents = linkRequest({
  name: 'agents.list',
  servedBy: ['hub', 'site', 'neighbour'],
  input: v.object(range),
  reply: pageOf({ bytes: whole, savedAt: v.optional(v.number()) }),
});

/**
 * Items that the peer of a link names as `kept` by an erasure. It leaves out further ones.
 * @limit Links
 */
export const maxKept = 1_000;

const ofUser = { user: subjectSchema, kinds: v.optional(listOf(text(128), maxFound)) };
const item = { type: text(32), name: text(1_024), key: v.optional(v.string()) };

export const endUser = linkRequest({
  name: 'users.end',
  servedBy: ['hub', 'site', 'neighbour'],
  input: v.object({
    ...ofUser,
    act: v.picklist(['erase', 'ban', 'unban']),
    work: v.optional(v.picklist(['cancel', 'keep'])),
    alarms: v.optional(v.picklist(['suspend', 'delete'])),
  }),
  reply: v.object({
    erased: whole,
    kept: listOf(v.object({ ...item, reason: v.picklist(['shared', 'open']) }), maxKept),
    isDone: v.boolean(),
  }),
});

/**
 * Takes a site's erasure through the hub to a neighbour. `site` is the end that the request does not touch. The hub stores
 * it first, and replies with null if the neighbour has not answered.
 */
export const relayErasure = linkRequest({
  name: 'users.relay',
  servedBy: ['hub', 'site'],
  input: v.object({ ...ofUser, site: siteName }),
  reply: v.nullable(endUser.reply),
});

export const exportUser = linkRequest({
  name: 'users.export',
  servedBy: ['site'],
  input: v.object(ofUser),
  reply: v.object({ ...item, value, isShared: v.optional(v.literal(true)) }),
});
