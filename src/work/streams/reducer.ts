/**
 * Streams in rows. A stream is a log of numbered entries: items, and marks for what became of its writers. One command
 * carries parts for many streams.
 *
 * Invariants:
 * - An entry never changes, and entries are removed only from the front.
 * - Only the last writer that opened a stream adds items to it, and only until the next mark.
 * - Every entry is in an event, with its number. So a reader notices a lost event at the next one.
 * - A part that is refused changes nothing, except that a writer whose items are missing has its stream interrupted.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import {
  type Answer,
  done,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  storeRules,
} from '../../protocols/store/declare.ts';
import { resetIdleTime } from '../expiring-kinds.ts';
import { holderToken } from '../holds.ts';
import { workRules } from '../rules.ts';
import { answerOne, type Move, movePrefix, moveSome, onRequest } from './answering.ts';
import {
  maxStreamReaders,
  type NumberedCommand,
  type Outcome,
  type Part,
  type Problem,
  type StreamCommand,
  type StreamQuery,
  streamCommands,
  streamQueries,
} from './commands.ts';
import { endLeases, once, onProducerDue } from './producers.ts';
import { answerTo, isWithin } from './queries.ts';
import { onDue, remove, save, streamPrefix, sweep } from './retention.ts';
import { Changes, type Head, heads, headsIn, held, idOf, payerOf, positions, stampAt, unread } from './store.ts';
import { answerPrefix, gapPrefix, gaps } from './subscribers.ts';
import { isDurableCall, subjectOfWork } from './work-state.ts';

/** The most streams that one `deleteAll` looks at. */
const maxDeleted = 50;
/** The rows that go with each of them at once. */
const sweptRows = 10;

const needs: Partial<Record<StreamCommand['kind'], QuotaClass>> = {
  'streams.open': 'new',
  'streams.append': 'new',
  'streams.write': 'open',
  'streams.advance': 'open',
};

interface Sender {
  readonly changes: Changes;
  readonly node: NodeId;
  readonly epoch: number;
}

export class StreamsReducer implements RowReducer<StreamCommand, StreamQuery> {
  readonly name = 'streams';
  readonly commands = streamCommands;
  readonly queries = streamQueries;
  readonly renewal = 'streams.close';

  quotaClassOf({ kind }: StreamCommand): QuotaClass {
    return needs[kind] ?? 'end';
  }

  apply(command: StreamCommand, context: RowCommandContext): Answer {
    if (command.kind === 'streams.request') {
      onRequest(context, command);
      return done();
    }
    if (command.kind === 'streams.move') {
      moveSome(context, [command.prefix, [command.prefix]]);
      return done();
    }
    if (command.kind === 'streams.append')
      for (const { subject, hasBegun } of command.parts) if (!hasBegun) context.limitTo(subject);
    const changes = new Changes(context);
    const answer =
      'parts' in command
        ? once(context, command, () => perform({ changes, node: context.client, epoch: command.epoch }, command))
        : erase(changes, command);
    changes.announce();
    return answer;
  }

  query(query: StreamQuery, rows: RowReader): Answer {
    return done(answerTo(query, rows));
  }

  expire(deadline: RowDeadline, context: RowContext): void {
    const { key } = deadline;
    const changes = new Changes(context);
    if (typeof key === 'number') sweep(context, key);
    else if (key.startsWith(streamPrefix)) onDue(changes, key.slice(streamPrefix.length), deadline);
    else if (key.startsWith(answerPrefix)) answerOne(context, key.slice(answerPrefix.length));
    else if (key.startsWith(gapPrefix)) context.rows.delete(gaps, [key.slice(gapPrefix.length)]);
    else if (key.startsWith(movePrefix)) moveSome(context, JSON.parse(key.slice(movePrefix.length)) as Move);
    else onProducerDue(changes, key);
    changes.announce();
  }

  lost(node: NodeId, epoch: number, context: RowContext): void {
    endLeases(context, node, epoch);
  }
}

/** Returns the id of the agent that a stream belongs to, if there is such an agent. */
const ownerOfStream = (name: string): string => name.slice(0, name.lastIndexOf('/'));

function perform(sender: Sender, command: NumberedCommand): Outcome[] {
  for (const { name } of command.parts) resetIdleTime(ownerOfStream(name), sender.changes.context);
  switch (command.kind) {
    case 'streams.open':
      return command.parts.map((part) => open(sender, part));
    case 'streams.append':
      return command.parts.map((part) => append(sender, part));
    case 'streams.advance':
      return command.parts.map((part) => advance(sender, part));
    default:
      return command.parts.map((part) => asWriter(sender, part));
  }
}

function adopt(head: Head, { keepMs, keepBytes, token }: Part<'open' | 'append'>): void {
  if (keepMs !== undefined) head.keepMs = keepMs;
  if (keepBytes !== undefined) head.keepBytes = keepBytes;
  if (token !== undefined) head.token = token;
}

/** True if another instance holds the agent's record. One that has no record is fenced by each stream's own token. */
const isReplaced = (rows: RowReader, name: string, agentToken: number | undefined): boolean =>
  agentToken !== undefined && (holderToken(rows, ownerOfStream(name)) ?? 0) > agentToken;

const isStale = (rows: RowReader, part: Part<'open' | 'append'>, head: Head | undefined): boolean =>
  (part.token !== undefined && part.token < (head?.token ?? 0)) || isReplaced(rows, part.name, part.agentToken);

function open({ changes, node, epoch }: Sender, part: Part<'open'>): Outcome {
  const { context } = changes;
  const { name, writer, graceMs } = part;
  const known = context.rows.get(heads, [name]);
  if (known?.state === 'topic') return 'is-topic';
  if (isStale(context.rows, part, known)) return 'stale';
  const head = known ?? changes.create(name, node, 'open');
  if (known !== undefined) {
    changes.mark(name, head, ['restart', undefined]);
    head.start = head.last;
    head.restarts += 1;
  }
  Object.assign(head, { owner: node, writer: [epoch, writer, graceMs, part.agentToken] });
  if (part.work === undefined) delete head.work;
  else head.work = [part.work, context.time];
  // A workflow may share a writer that has no token with the runs of other subjects.
  const isOwn = context.follows(storeRules.subjects) && (part.token ?? part.agentToken) !== undefined;
  const ofWork = isOwn && part.work !== undefined ? subjectOfWork(context.rows, part.work) : undefined;
  const [subject = ofWork, method] = part.caller ?? [];
  if (subject === undefined) delete head.subject;
  else head.subject = subject;
  if (method === undefined) delete head.method;
  else head.method = method;
  const mayFallBack = context.follows(workRules.streamFallbacks) && part.token !== undefined;
  if (mayFallBack && part.work !== undefined && !isDurableCall(context.rows, part.work)) head.awaitsFallback = true;
  else delete head.awaitsFallback;
  adopt(head, part);
  context.rows.put(held, [node, epoch, name], true, payerOf(node, name));
  save(context, name, head);
  return true;
}

function problemOf({ node, epoch }: Sender, head: Head, writer: number): Problem | undefined {
  if (head.owner !== node || head.writer?.[0] !== epoch || head.writer[1] !== writer) return 'replaced';
  return head.state === 'open' ? undefined : 'interrupted';
}

function asWriter(sender: Sender, part: Part<'write' | 'close'>): Outcome {
  const { changes, node } = sender;
  const { name } = part;
  const head = changes.context.rows.get(heads, [name]);
  if (head === undefined) return 'deleted';
  const problem = problemOf(sender, head, part.writer);
  if (problem !== undefined) return problem;
  const isLeaving = 'how' in part && part.how === 'interrupted';
  if (!isLeaving && isReplaced(changes.context.rows, name, head.writer?.[3])) return 'stale';
  // The mesh was restored from a backup that lacks some of this writer's items.
  const hasGap = part.after !== undefined && part.after !== head.last;
  if (hasGap) changes.mark(name, head, ['interrupted', undefined]);
  else if ('items' in part) changes.add(name, head, part.items, node);
  else changes.mark(name, head, [part.how, part.error]);
  save(changes.context, name, head);
  if (hasGap) return 'interrupted';
  return 'items' in part && head.lastStamp !== undefined ? endOf(head) : true;
}

const endOf = (head: Head): Outcome =>
  head.lastStamp === undefined ? [idOf(head), head.last] : [idOf(head), head.last, head.lastStamp];

function append({ changes, node }: Sender, part: Part<'append'>): Outcome {
  const { name } = part;
  const known = changes.context.rows.get(heads, [name]);
  if (known !== undefined && known.state !== 'topic') return 'has-writer';
  if (isStale(changes.context.rows, part, known)) return 'stale';
  const head = known ?? changes.create(name, node, 'topic');
  adopt(head, part);
  changes.add(name, head, part.items, node, part);
  save(changes.context, name, head);
  return endOf(head);
}

function advance({ changes, node }: Sender, part: Part<'advance'>): Outcome {
  const { name, id, reader, token, position, stamp } = part;
  const { rows, time } = changes.context;
  const head = rows.get(heads, [name]);
  if (head === undefined || idOf(head) !== id) return 'deleted';
  if (stamp !== undefined && position >= head.removed && stamp !== stampAt(rows, head, position)) return 'deleted';
  const known = rows.get(positions, [head.key, reader]);
  if (known === undefined) {
    if (head.readers >= maxStreamReaders) return 'readers';
    head.readers += 1;
    save(changes.context, name, head);
  } else if (token < known[1]) return 'stale';
  rows.put(positions, [head.key, reader], [Math.min(position, head.last), token, time], payerOf(node, name));
  // The retention may have waited for this reader.
  if (changes.context.follows(workRules.keptUnread) && rows.has(unread, [name])) save(changes.context, name, head);
  return true;
}

function erase(changes: Changes, command: Extract<StreamCommand, { kind: `streams.delete${string}` }>): Answer {
  const { context } = changes;
  if (command.kind === 'streams.deleteAll') {
    const found = [...headsIn(context.rows, command.prefix, command.after).take(maxDeleted)];
    const doomed = found.filter(([name]) => isWithin(command, name));
    for (const [name, head] of doomed) remove(changes, name, head, sweptRows);
    return done({ deleted: doomed.length, next: found[maxDeleted - 1]?.[0] });
  }
  const { name } = command;
  const head = context.rows.get(heads, [name]);
  if (head === undefined) return done(false);
  if (command.kind === 'streams.delete') remove(changes, name, head, maxDeleted * sweptRows);
  else {
    if (!context.rows.delete(positions, [head.key, command.reader])) return done(false);
    head.readers -= 1;
    save(context, name, head);
  }
  return done(true);
}
