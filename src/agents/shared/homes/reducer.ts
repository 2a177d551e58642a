/**
 * Gives each agent one home. The root keeps the schemes of kinds, the list of homes and the *pins*, which say where each
 * unit of a spread kind lives. A pin is made by the root, and then *settled* in its home, which notes the unit. Only
 * then is anything written there. So the homes know all pins that matter, and a restored root can ask them.
 *
 * Pins are numbered. A restore begins a new *term*, with numbers above all earlier ones. Each shard then *fences* the
 * earlier pins, and hands the root its units that are later than the backup.
 *
 * Invariants:
 * - A scheme never changes, and only a validator removes it. No kind has both a scheme and `hosts`.
 * - A group that was forgotten is never listed again, and one that is dissolved stays so.
 * - The root pins nothing while a shard owes it units. Otherwise it has a pin for each unit of each listed shard.
 * - So a unit is settled in one home at most.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { maxFaulty } from '../../../protocols/pbft/group.ts';
import {
  type Answer,
  done,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowReader,
  type RowReducer,
  since,
  table,
} from '../../../protocols/store/declare.ts';
import { rootName } from '../../../work/homes/names.ts';
import type { Keeper } from '../../../work/homes/proof.ts';
import { hostsOfKind, kindAbove } from '../../../work/host-lists.ts';
import {
  type CommandOf,
  changedTopic,
  dissolvedTopic,
  type HomesCommand,
  type HomesQuery,
  hashOfUnit,
  homesCommands,
  homesQueries,
  maxHomeSchemes,
  maxHomes,
  numbersPerMs,
  pageSize,
  pinnedTopic,
  refused,
  tooMany,
} from '../policy/home-commands.ts';
import { agentRules } from '../states/rules.ts';
import {
  dissolved,
  hasUnit,
  homeSchemes,
  isElsewhere,
  isListedKind,
  keeperOf,
  keptOfKind,
  listings,
  pinOf,
  pins,
  retired,
  stranded,
  unsetSchemes,
} from './rows.ts';

interface Head {
  readonly term: number;
  /** The last number that was given to a term, a pin or a version. */
  readonly last: number;
  /** Changes with the schemes and the list. */
  readonly version: number;
  readonly rules: number;
  readonly homes: number;
}

// In the root.
const head = table<[], Head>('homes.head');
const debts = table<[home: string], number>('homes.debt');
/** The forgotten groups whose listing another group has taken. */
const replaced = table<[origin: string]>('homes.replaced');
/** The homes that an operator has closed to new keys. The root may be one. */
const closed = table<[home: string]>('homes.closed');
// In a home.
const fence = table<[], number>('homes.fence');
const dissolvers = table<[validator: NodeId]>('homes.dissolver');
const units = table<[hash: string]>('homes.unit');
const unitsByNumber = table<[serial: number], readonly [kind: string, hash: string]>('homes.settled');

const unlisted = { origin: undefined, isShard: false, isForgotten: false, conflicts: 0 };
/** Every node depends on these rows, so none of them pays. */
const ofMesh = { node: '' as NodeId, name: 'homes' };

export class HomesReducer implements RowReducer<HomesCommand, HomesQuery> {
  readonly name = 'homes';
  readonly commands = since(8, homesCommands);
  readonly queries = since(8, homesQueries);

  quotaClassOf({ kind }: HomesCommand): QuotaClass {
    if (kind === 'homes.pin' || kind === 'homes.settle') return 'new';
    return kind === 'homes.forget' || kind === 'homes.fence' || kind === 'homes.dissolve' ? 'end' : 'open';
  }

  apply(command: HomesCommand, context: RowCommandContext): Answer {
    switch (command.kind) {
      case 'homes.declare':
        return declare(command, context);
      case 'homes.unset':
        return unset(command, context);
      case 'homes.mention':
        return mention(command, context);
      case 'homes.enrol':
        return enrol(command, context);
      case 'homes.forget':
        return forget(command, context);
      case 'homes.close':
        return close(command, context);
      case 'homes.strand':
        return strand(command, context);
      case 'homes.pin':
        return pin(command, context);
      case 'homes.fence':
        if (command.term > (context.rows.get(fence, []) ?? 0)) context.rows.put(fence, [], command.term, ofMesh);
        return done();
      case 'homes.settle':
        return settle(command, context);
      case 'homes.dissolve':
        return dissolve(command, context);
    }
  }

  query(query: HomesQuery, rows: RowReader): Answer {
    switch (query.kind) {
      case 'homes.page':
        return done(page(query, rows));
      case 'homes.locate': {
        const [pinned] = pinOf(rows, kindAbove(query.name), hashOfUnit(query.name)) ?? [];
        const home = pinned ?? (hasUnit(rows, query.name) ? rootName : undefined);
        const awaited = rows.first(debts, [])?.[0][0];
        return done({ term: termOf(rows), home, isPinned: pinned !== undefined, awaited });
      }
      case 'homes.keeper':
        return done(keeperOf(query.name, rows));
      case 'homes.check':
        return refusalOf({ ...query, isRecalled: false }, rows) ?? done();
      case 'homes.isReplaced':
        return done(rows.has(replaced, [query.origin]));
      case 'homes.isDissolved':
        return done(rows.has(dissolved, []));
      case 'homes.has':
        return done(rows.has(units, [query.hash]));
      case 'homes.units': {
        const later = rows.range(unitsByNumber, [], { after: [query.after] }).take(pageSize);
        return done([...later.map(([[number], unit]) => [number, ...unit])]);
      }
    }
  }

  settled(query: HomesQuery, rows: RowReader): Keeper | undefined {
    return query.kind === 'homes.keeper' ? keeperOf(query.name, rows) : undefined;
  }

  /** The state has every pin up to its last number, except those that were owed already. */
  recovered(context: RowContext): void {
    const { rows } = context;
    const before = rows.get(head, []);
    if (before === undefined) return;
    for (const [key, { isShard, isForgotten }] of rows.range(listings, []))
      if (isShard && !isForgotten && !rows.has(debts, key)) rows.put(debts, key, before.last, ofMesh);
    rows.put(head, [], { ...before, ...newTerm(context, before.last) }, ofMesh);
  }

  isElsewhere(name: string, rows: RowReader): boolean {
    return isElsewhere(rows, name);
  }

  isBlank(rows: RowReader): boolean {
    return !rows.has(fence, []);
  }
}

const termOf = (rows: RowReader): number => rows.get(head, [])?.term ?? 0;

/** A recovered state has the time of its backup, but its tokens have jumped to the present. */
function newTerm({ date, nextToken }: RowContext, last: number) {
  const term = Math.max(Math.floor(date) * numbersPerMs, nextToken(), last + 1);
  return { term, last: term, version: term };
}

const headOf = (context: RowContext): Head =>
  context.rows.get(head, []) ?? { ...newTerm(context, 0), rules: 0, homes: 0 };

/** Announces a change, and counts what it has added. Returns a refusal if that is too much. */
function changed(context: RowContext, added: Partial<Pick<Head, 'rules' | 'homes'>> = {}): Answer | undefined {
  const before = headOf(context);
  const schemes = before.rules + (added.rules ?? 0);
  const homes = before.homes + (added.homes ?? 0);
  if (schemes > maxHomeSchemes) return tooMany('home-rules', maxHomeSchemes);
  if (homes > maxHomes) return tooMany('homes', maxHomes);
  context.rows.put(
    head,
    [],
    { ...before, last: before.last + 1, version: before.last + 1, rules: schemes, homes },
    ofMesh,
  );
  context.emit(changedTopic, true);
  return undefined;
}

/** A recalled scheme has agents in the homes. What a restored root keeps of that kind was deleted before they began. */
function refusalOf(
  { of, rule: scheme, isRecalled }: Omit<CommandOf<'declare'>, 'kind'>,
  rows: RowReader,
): Answer | undefined {
  const before = rows.get(homeSchemes, [of]);
  if (before !== undefined)
    return before === scheme ? undefined : refused('CONFLICT', { reason: 'other-rule', rule: before });
  if (hostsOfKind(rows, of) !== undefined) return refused('CONFLICT', { reason: 'has-hosts' });
  if (isRecalled) return undefined;
  if (scheme === 'zone') {
    const kept = keptOfKind(rows, of);
    return kept && refused('CONFLICT', { reason: 'has-agents', ...kept });
  }
  const [home] = homesStranding(rows, of);
  return home === undefined ? undefined : refused('CONFLICT', { reason: 'has-stranded', home });
}

const homesStranding = (rows: RowReader, of: string): string[] => [
  ...rows.range(stranded, []).flatMap(([[home, kind]]) => (kind === of ? [home] : [])),
];

const kindsStranded = (rows: RowReader, home: string): string[] => [
  ...rows.range(stranded, [home]).map(([[, kind]]) => kind),
];

function declare(command: CommandOf<'declare'>, context: RowContext): Answer {
  const { of, rule: scheme } = command;
  const { rows } = context;
  const isRetired = rows.has(retired, [of]);
  const isUnset = isRetired || (rows.has(unsetSchemes, [of]) && !rows.has(homeSchemes, [of]));
  if (isUnset && !command.isNeeded) return refused('CONFLICT', { reason: 'unset' });
  const refusal = refusalOf(command, rows);
  if (refusal !== undefined || isListedKind(rows, of)) return refusal ?? done();
  if (isRetired) rows.delete(retired, [of]);
  rows.put(homeSchemes, [of], scheme, ofMesh);
  for (const home of homesStranding(rows, of)) rows.delete(stranded, [home, of]);
  const move = { kind: 'streams.move', prefix: `${of}/` };
  if (context.follows(agentRules.movedStreams)) context.forward(move, ofMesh.node);
  return changed(context, { rules: 1 }) ?? done();
}

/** A row marks the removal, or a node that remembers the scheme would declare it again. */
function unset({ of, retires }: CommandOf<'unset'>, context: RowCommandContext): Answer {
  const { rows, client, validators } = context;
  if (!validators.includes(client)) return refused('NOT_PERMITTED', { reason: 'not-a-validator' });
  if (!isListedKind(rows, of)) return done();
  if (retires) rows.put(retired, [of], true, ofMesh);
  else {
    rows.delete(homeSchemes, [of]);
    rows.put(unsetSchemes, [of], headOf(context).last, ofMesh);
  }
  return changed(context, { rules: -1 }) ?? done();
}

/** Only a kind that may still become `zone` is noted, because that or an emptied home ends the conflict. */
function strand({ home, of, isStranded }: CommandOf<'strand'>, context: RowContext): Answer {
  const { rows } = context;
  if (rows.get(listings, [home])?.isForgotten !== false) return refused('NOT_FOUND', { home });
  if (rows.has(stranded, [home, of]) === isStranded) return done();
  if (!isStranded) rows.delete(stranded, [home, of]);
  else if (rows.has(homeSchemes, [of]) || hostsOfKind(rows, of) !== undefined) return done();
  else if (kindsStranded(rows, home).length >= maxHomeSchemes) return tooMany('home-rules', maxHomeSchemes);
  else rows.put(stranded, [home, of], true, ofMesh);
  return changed(context) ?? done();
}

function mention({ homes }: CommandOf<'mention'>, context: RowContext): Answer {
  const { rows } = context;
  let added = 0;
  let isNews = false;
  for (const [home, isShard] of homes) {
    const before = rows.get(listings, [home]);
    if (before !== undefined && (before.isForgotten || before.isShard || !isShard)) continue;
    rows.put(listings, [home], { ...(before ?? unlisted), isShard }, ofMesh);
    if (isShard) rows.put(debts, [home], 0, ofMesh);
    added += before === undefined ? 1 : 0;
    isNews = true;
  }
  return (isNews ? changed(context, { homes: added }) : undefined) ?? done();
}

/** A new shard has no units, so it is listed at once, and never holds up the pins of others. */
function enrol(command: CommandOf<'enrol'>, context: RowContext): Answer {
  const { term, home, origin, after, isLast } = command;
  const { rows } = context;
  if (term !== termOf(rows)) return refused('STALE_TOKEN', { reason: 'behind' });
  const row = rows.get(listings, [home]);
  if (wasForgotten(command, context)) return refused('CONFLICT', { reason: 'forgotten' });
  if (row?.isForgotten && row.origin !== undefined && context.follows(agentRules.dissolvedHomes))
    rows.put(replaced, [row.origin], true, ofMesh);
  const before = row?.isForgotten ? undefined : row;
  if ((before?.origin ?? origin) !== origin) return refused('CONFLICT', { reason: 'other-group' });
  const isShard = command.isShard || before?.isShard === true || command.units.length > 0;
  const owed = rows.get(debts, [home]);
  if (before?.origin === origin && before.isShard === isShard && owed === undefined) return done();
  if (after > (owed ?? 0)) return refused('STALE_TOKEN', { reason: 'behind' });

  const news = command.units.filter(([number]) => number > (owed ?? 0));
  let conflicts = before?.conflicts ?? 0;
  for (const [number, kind, hash] of news) {
    const [other, otherNumber = 0] = pinOf(rows, kind, hash) ?? [];
    if (other === home) continue;
    // An earlier pin is from a backup that was passed over. A later one was made while nobody knew of this home.
    if (otherNumber > number) conflicts += 1;
    else rows.put(pins, [hash], [home, number], { ...ofMesh, name: kind });
    if (!rows.has(homeSchemes, [kind])) {
      const answer = declare(
        { kind: 'homes.declare', of: kind, rule: 'spread', isRecalled: true, isNeeded: true },
        context,
      );
      if (!answer.ok && answer.code === 'LIMIT_EXCEEDED') return answer;
    }
  }
  rows.put(listings, [home], { origin, isShard, isForgotten: false, conflicts }, ofMesh);
  if (isLast) rows.delete(debts, [home]);
  else rows.put(debts, [home], news.at(-1)?.[0] ?? owed ?? 0, ofMesh);
  // Every node reads the list after a change, so the pages in between pass in silence.
  if (!isLast && before?.isShard === true) return done();
  return changed(context, { homes: before === undefined ? 1 : 0 }) ?? done();
}

/** The keys of a forgotten shard may have new homes by now, and the locks of a site other holders. */
function wasForgotten({ home, origin, units }: CommandOf<'enrol'>, { rows, follows }: RowContext): boolean {
  const row = rows.get(listings, [home]);
  if (!follows(agentRules.dissolvedHomes)) return row?.isForgotten === true && row.isShard && row.origin === origin;
  // A restored root may have known only the name. A new group has no units.
  return rows.has(replaced, [origin]) || (row?.isForgotten === true && (row.origin === origin || units.length > 0));
}

/** The guard refuses the commands of a dissolved group. The root has this reducer too, so one liar must not be enough. */
function dissolve({ home }: CommandOf<'dissolve'>, { rows, emit, client, validators }: RowCommandContext): Answer {
  if (!validators.includes(client)) return refused('NOT_PERMITTED', { reason: 'not-a-validator' });
  rows.put(dissolvers, [client], true, ofMesh);
  if (validators.filter((one) => rows.has(dissolvers, [one])).length > maxFaulty(validators.length)) {
    rows.put(dissolved, [], home, ofMesh);
    emit(dissolvedTopic, true);
  }
  return done(rows.has(dissolved, []));
}

/** The row stays, or a node that remembers the home would mention it again. */
function forget({ home, origin }: CommandOf<'forget'>, context: RowContext): Answer {
  const { rows } = context;
  const before = rows.get(listings, [home]);
  if (before === undefined) return refused('NOT_FOUND', { home });
  if (before.isForgotten || (origin ?? before.origin) !== before.origin) return done();
  rows.put(listings, [home], { ...before, isForgotten: true }, ofMesh);
  rows.delete(debts, [home]);
  if (rows.has(closed, [home])) rows.delete(closed, [home]);
  for (const kind of kindsStranded(rows, home)) rows.delete(stranded, [home, kind]);
  return changed(context, { homes: -1 }) ?? done();
}

function close({ home, isClosed }: CommandOf<'close'>, context: RowContext): Answer {
  const { rows } = context;
  if (!takesSpread(rows, home)) return refused('NOT_FOUND', { home });
  if (rows.has(closed, [home]) === isClosed) return done();
  if (isClosed) rows.put(closed, [home], true, ofMesh);
  else rows.delete(closed, [home]);
  return changed(context) ?? done();
}

function takesSpread(rows: RowReader, home: string): boolean {
  const listing = rows.get(listings, [home]);
  return home === rootName || (listing?.isShard === true && !listing.isForgotten);
}

/** The sender has mentioned all shards that it knows of in `term`. */
function pin({ term, name, home: wanted }: CommandOf<'pin'>, context: RowCommandContext): Answer {
  const { rows, client } = context;
  const kind = kindAbove(name);
  const hash = hashOfUnit(name);
  const behind = refused('STALE_TOKEN', { reason: 'behind' });
  if (term !== termOf(rows) || rows.get(homeSchemes, [kind]) !== 'spread' || rows.first(debts, []) !== undefined)
    return behind;
  const [pinned] = pinOf(rows, kind, hash) ?? [];
  const isOld = pinned === undefined && hasUnit(rows, name);
  const home = pinned ?? (isOld ? rootName : wanted);
  if (home === undefined || !takesSpread(rows, home)) return behind;
  if (pinned === undefined && !isOld && rows.has(closed, [home])) return behind;

  const before = headOf(context);
  const number = before.last + 1;
  rows.put(head, [], { ...before, last: number }, ofMesh);
  // An agent that exists must wake in a full store too.
  if (isOld) context.waiveQuota();
  if (pinned === undefined) {
    rows.put(pins, [hash], [home, number], { node: client, name: kind });
    context.emit(pinnedTopic, { key: hash });
  }
  return done({ home, number });
}

/** A group without a fence has never enrolled, so no pin is meant for it. */
function settle({ unit: [number, kind, hash] }: CommandOf<'settle'>, { rows, client }: RowCommandContext): Answer {
  if (rows.has(units, [hash])) return done();
  if (number < (rows.get(fence, []) ?? Number.POSITIVE_INFINITY) || rows.has(unitsByNumber, [number]))
    return refused('STALE_TOKEN', { reason: 'behind' });
  const payer = { node: client, name: kind };
  rows.put(units, [hash], true, payer);
  rows.put(unitsByNumber, [number], [kind, hash], payer);
  return done();
}

function page({ version: known, after }: HomesQuery & { kind: 'homes.page' }, rows: RowReader) {
  const { term = 0, version = 0 } = rows.get(head, []) ?? {};
  if (version === known) return undefined;
  const range = rows.range(listings, [], { after: after === undefined ? undefined : [after] }).take(pageSize);
  const homes = [
    ...range.map(([key, listing]) => ({
      ...listing,
      name: key[0],
      owesAfter: rows.get(debts, key),
      stranded: kindsStranded(rows, key[0]),
    })),
  ];
  const listed = rows.range(homeSchemes, []).filter(([key]) => !rows.has(retired, key));
  const schemes = after === undefined ? [...listed.map(([[kind], scheme]) => [kind, scheme])] : [];
  const next = homes.length === pageSize ? homes.at(-1)?.name : undefined;
  const closedOnes = [rootName, ...homes.map(({ name }) => name)].filter((name) => rows.has(closed, [name]));
  return { term, version, rules: schemes, homes, next, ...(closedOnes.length > 0 && { closed: closedOnes }) };
}
