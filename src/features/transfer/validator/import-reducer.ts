/**
 * Writes what an import brings. One command checks and replaces one thing, so no crash leaves half of it.
 *
 * Invariant: an agent and its documents are replaced only while nobody holds its record, and none of its actions has
 * begun. So no host has the former state under a valid token, and no journal is replayed against another state.
 */
import { generationOf, heads } from '../../../agents/shared/documents/store.ts';
import { isNamedAfter } from '../../../base/access/owned-ids.ts';
import { userIn } from '../../../base/links/users.ts';
import { entries } from '../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import { counters, sequences } from '../../../protocols/coordination/primitives/atoms/number-reducers.ts';
import {
  type Answer,
  done,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  since,
} from '../../../protocols/store/declare.ts';
import type { Sent } from '../../../protocols/store/store.ts';
import { isErasedSince, isNamedAfterErased } from '../../../work/endings/erasures.ts';
import { asHolder, reservations, validHoldOf } from '../../../work/holds.ts';
import { revisionOfAgent } from '../format/revision.ts';
import { begunActionOf, hasKeptAnything, lastImports, replaceAgent } from './import-agent.ts';
import {
  type Checked,
  type Command,
  commands,
  type Erased,
  type Place,
  type Present,
  pathOf,
  placeOf,
  type Query,
  queries,
  type Write,
  type Written,
} from './import-commands.ts';

/** How long an agent stays asleep for an importer that has died. Its callers wait that out. Milliseconds. */
const importReservedMs = 3_000;

const numbers = { counter: counters, sequence: sequences };

export class ImportsReducer implements RowReducer<Command, Query> {
  readonly name = 'imports';
  readonly commands = since(10, commands);
  readonly queries = since(10, queries);

  quotaClassOf({ kind }: Command): QuotaClass {
    return kind === 'imports.write' ? 'new' : 'end';
  }

  apply(command: Command, context: RowCommandContext): Answer {
    if (command.kind === 'imports.write') return write(command, context);
    return done(context.rows.delete(lastImports, [command.agent]));
  }

  query(query: Query, rows: RowReader): Answer {
    if (query.kind === 'imports.look') return done(look(rows, query.place));
    return done(query.names.map((one) => erasureOf(rows, one, query.at)));
  }

  expire({ key, at }: RowDeadline, { rows }: RowContext): void {
    if (rows.get(reservations, [String(key)]) === at) rows.delete(reservations, [String(key)]);
  }
}

function erasureOf(rows: RowReader, { path, subject }: Checked, at: number): Erased {
  // Names can match by chance, as `order/7` does the user `7`. No erasure deletes what another user pays for.
  const user = userIn(subject);
  const isOfAnother = user !== undefined && !isErasedSince(rows, user, at);
  if (!isOfAnother && isNamedAfterErased(rows, path, at)) return 'own';
  if (subject === undefined || !isErasedSince(rows, subject, at)) return undefined;
  // The data of a peer's user is named after that user, and not after the whole subject.
  return isNamedAfter(path, user ?? subject) ? 'own' : 'shared';
}

const look = (rows: RowReader, place: Place): Present => ({
  revision: revisionOf(rows, place)?.toString(),
  action: place.owner && begunActionOf(rows, place.owner),
  imported: place.type === 'agent' ? rows.get(lastImports, [place.name]) : undefined,
});

function revisionOf(rows: RowReader, { type, name, key = '' }: Place): string | number | undefined {
  if (type === 'agent') return hasKeptAnything(rows, name) ? revisionOfAgent(rows, name) : undefined;
  if (type === 'document') return rows.get(heads, [name])?.last;
  return type === 'entry' ? rows.get(entries, [name, key])?.[1] : rows.get(numbers[type], [name]);
}

function write(command: Write, context: RowCommandContext): Answer {
  const { rows } = context;
  const place = placeOf(command.content);
  const { owner } = place;
  const { revision, action } = look(rows, place);
  const answer = (written: Written): Answer => done(written);
  if (owner !== undefined) rows.delete(reservations, [owner]);
  if (erasureOf(rows, { path: pathOf(place), subject: command.subject }, command.at) === 'own') return answer('erased');
  if (revision !== undefined && revision !== (command.revision ?? revision)) return answer('changed');
  if (action !== undefined) return answer('busy');
  if (owner !== undefined && validHoldOf(rows, owner) !== undefined) {
    reserve(owner, context);
    return answer('awake');
  }
  const replaced = replace(command, context);
  return replaced.ok ? answer(revision === undefined ? 'created' : 'replaced') : replaced;
}

/** The importer now puts the agent to sleep. Without a reservation, its next caller would always wake it first. */
function reserve(agent: string, { rows, time, client, schedule }: RowCommandContext): void {
  rows.put(reservations, [agent], time + importReservedMs, asHolder(client));
  schedule({ at: time + importReservedMs, key: agent, kind: 'timer' }, asHolder(client));
}

function replace({ content, subject }: Write, context: RowCommandContext): Answer {
  const { rows, client } = context;
  const { name } = content;
  const forward = (command: Sent): Answer => context.forward(command, client);
  switch (content.type) {
    case 'agent':
      return replaceAgent(content, subject, context);
    case 'entry':
      return forward({ kind: 'map.set', name, key: content.key, value: content.value, subject, hasBegun: true });
    case 'document': {
      // Merging an earlier state into a Yjs document changes nothing. A new generation makes all copies begin anew.
      forward({ kind: 'documents.delete', name });
      const generation = generationOf(rows, name, undefined);
      return forward({ kind: 'documents.append', name, generation, after: 0, update: content.update, subject });
    }
    default: {
      const amount = content.value - (rows.get(numbers[content.type], [name]) ?? 0);
      if (content.type === 'counter') return forward({ kind: 'counter.add', name, amount, subject, hasBegun: true });
      // A sequence that went back would issue its numbers twice.
      return amount > 0 ? forward({ kind: 'sequence.next', name, count: amount }) : done();
    }
  }
}
