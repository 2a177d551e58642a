/** Seeded edits of every kind of shared type, and ways to spoil their updates. */
import * as encoding from 'lib0/encoding';
import * as Y from 'yjs';
import type { Rng } from '../../../src/base/runtime/clock.ts';

export const pick = <T>(rng: Rng, all: readonly T[]): T => all[rng.below(all.length)] as T;

export function newDoc(clientID: number): Y.Doc {
  const doc = new Y.Doc();
  doc.clientID = clientID;
  return doc;
}

/** Collects the updates that a document emits. */
export function updatesOf(doc: Y.Doc): Uint8Array[] {
  const updates: Uint8Array[] = [];
  doc.on('update', (update) => updates.push(update));
  return updates;
}

export function loaded(...updates: Uint8Array[]): Y.Doc {
  const doc = new Y.Doc();
  for (const update of updates) Y.applyUpdate(doc, update);
  return doc;
}

export const rootsOf = (doc: Y.Doc) =>
  [doc.getText('text'), doc.getMap('map'), doc.getArray('array'), doc.getXmlFragment('xml')] as const;

/**
 * The living items of a document with their ids, in the order in which readers see them. `isLoose` orders them by id,
 * and leaves out formats, which each reader cleans up by their order.
 */
export function contentOf(doc: Y.Doc, isLoose = false): unknown {
  const inOrder = (items: unknown[]): unknown[] =>
    isLoose ? (items as [string][]).sort(([a], [b]) => (a < b ? -1 : 1)) : items;
  const ofItem = ({ id, content, length, deleted }: Y.Item): unknown[] => {
    if (deleted) return [];
    const at = (offset: number): string => `${id.client}:${id.clock + offset}`;
    if (content instanceof Y.ContentType) return [[at(0), ofType(content.type)]];
    if (content instanceof Y.ContentDoc) return [[at(0), content.doc.guid]];
    if (content instanceof Y.ContentFormat) return isLoose ? [] : [[at(0), content.key, content.value]];
    // Yjs replaces a surrogate pair once it has been split.
    const values =
      content instanceof Y.ContentString ? content.str.replace(/[\ud800-\udfff]/g, '\ufffd') : content.getContent();
    return Array.from({ length }, (_, offset) => [at(offset), values[offset]]);
  };
  const ofType = (type: Y.AbstractType<unknown>): unknown[] => [
    ...inOrder(Y.getTypeChildren(type).flatMap(ofItem)),
    ...[...type._map.keys()].sort().flatMap((key) => ofItem(type._map.get(key) as Y.Item).map((value) => [key, value])),
  ];
  const roots = [...doc.share].map(([name, type]) => [name, ofType(type as Y.AbstractType<unknown>)] as const);
  return Object.fromEntries(roots.filter(([, content]) => content.length > 0));
}

function typesIn(type: Y.AbstractType<unknown>): Y.AbstractType<unknown>[] {
  const items = [...Y.getTypeChildren(type), ...type._map.values()].filter((item) => !item.deleted);
  return [type, ...items.flatMap(({ content }) => (content instanceof Y.ContentType ? typesIn(content.type) : []))];
}

function value(rng: Rng): unknown {
  return pick<() => unknown>(rng, [
    () => rng.below(1000),
    () => 'wörd',
    () => ({ list: [1.5, null, true], big: 7n }),
    () => rng.bytes(3),
    () => new Y.Map(),
    () => new Y.Array(),
    () => new Y.Text('inner'),
    () => new Y.Doc({ guid: `sub-${rng.below(100)}`, meta: { a: 1 } }),
  ])();
}

/** Makes one edit somewhere in the document. */
export function edit(doc: Y.Doc, rng: Rng): void {
  const type: unknown = pick(rng, (rootsOf(doc) as unknown as Y.AbstractType<unknown>[]).flatMap(typesIn));
  const key = pick(rng, ['a', 'b', 'c']);
  if (type instanceof Y.Map) return void (rng.below(4) === 0 ? type.delete(key) : type.set(key, value(rng)));
  const list = type as Y.Text | Y.Array<unknown> | Y.XmlFragment;
  const at = rng.below(list.length + 1);
  const length = Math.min(1 + rng.below(3), list.length - at);
  if (rng.below(4) === 0) list.delete(at, length);
  else if (list instanceof Y.Array) list.insert(at, [value(rng), value(rng)]);
  else if (list instanceof Y.XmlElement && rng.below(2) === 0) list.setAttribute(key, 'value');
  else if (list instanceof Y.XmlFragment) list.insert(at, [rng.below(2) ? new Y.XmlElement('p') : new Y.XmlText('x')]);
  else if (rng.below(4) < 1) list.format(at, length, { bold: pick(rng, [true, null]) });
  else if (rng.below(8) === 0) list.insertEmbed(at, { image: 'a.png' });
  else list.insert(at, pick(rng, ['a', 'text', 'é😀']));
}

export type Id = readonly [client: number, clock: number];

/** An item, or with `content` a number, that many collected ones. */
export interface Crafted {
  readonly origin?: Id | undefined;
  readonly right?: Id | undefined;
  readonly parent?: Id | string | undefined;
  readonly key?: string | undefined;
  readonly content: Y.Item['content'] | number;
}

/** Encodes structs as they are, however wrong. */
export function craft(
  runs: readonly [Id, ...Crafted[]][],
  deletes: readonly [...Id, length: number][] = [],
): Uint8Array {
  const encoder = new Y.UpdateEncoderV1();
  const write = (...numbers: number[]): void => {
    for (const number of numbers) encoding.writeVarUint(encoder.restEncoder, number);
  };
  const id = (given?: Id) => (given === undefined ? null : Y.createID(...given));
  write(runs.length);
  for (const [start, ...structs] of runs) {
    write(structs.length, ...start);
    for (const { origin, right, parent = 'text', key = null, content } of structs) {
      const named = (typeof parent === 'string' ? parent : id(parent)) as Y.ID;
      if (typeof content === 'number') write(0, content);
      else new Y.Item(Y.createID(0, 0), null, id(origin), null, id(right), named, key, content).write(encoder, 0);
    }
  }
  write(deletes.length);
  for (const [client, clock, length] of deletes) write(client, 1, clock, length);
  return encoder.toUint8Array();
}

/** Returns structs that decode well, and refer to any changes of the document or of each other. */
function crafted(doc: Y.Doc, rng: Rng): Uint8Array {
  const clients = [...doc.store.clients.keys(), 50, 51];
  const id = (): Id => {
    const client = pick(rng, clients);
    return [client, rng.below(Y.getState(doc.store, client) + 2)];
  };
  const maybe = <T>(make: () => T): T | undefined => (rng.below(2) === 0 ? make() : undefined);
  const struct = (): Crafted => ({
    origin: maybe(id),
    right: rng.below(2) === 0 ? maybe(id) : undefined,
    parent: maybe(id) ?? pick(rng, ['text', 'map', 'array', 'xml']),
    key: maybe(() => pick(rng, ['a', 'b'])),
    content: pick<() => Crafted['content']>(rng, [
      () => rng.below(3),
      () => new Y.ContentDeleted(pick(rng, [0, 1, 3, 2 ** 40])),
      () => new Y.ContentString(pick(rng, ['', 'x', 'xyz'])),
      () => new Y.ContentAny(pick(rng, [[], [1], [1, 2, 3]])),
      () => new Y.ContentJSON([1, { a: 2 }]),
      () => new Y.ContentFormat('bold', pick(rng, [true, null]) as never),
      () => new Y.ContentType(pick<Y.AbstractType<unknown>>(rng, [new Y.Map(), new Y.Text(), new Y.Array()] as never)),
      () => new Y.ContentDoc(new Y.Doc({ guid: 'crafted' })),
    ])(),
  });
  const several = <T>(least: number, make: () => T): T[] => Array.from({ length: least + rng.below(2) }, make);
  const run = (): [Id, ...Crafted[]] => {
    const client = pick(rng, [50, 51]);
    return [[client, Math.max(0, Y.getState(doc.store, client) - rng.below(2))], ...several(1, struct)];
  };
  return craft(
    several(1, run),
    several(0, () => [...id(), rng.below(4)]),
  );
}

/** Returns a spoiled form of `update`, or a crafted one. */
export function spoil(update: Uint8Array, others: readonly Uint8Array[], doc: Y.Doc, rng: Rng): Uint8Array {
  const at = rng.below(update.length);
  const other = pick(rng, others) ?? update;
  const head = update.subarray(0, at);
  return pick<() => Uint8Array>(rng, [
    () => update.with(at, (update[at] as number) ^ (1 << rng.below(8))),
    () => update.with(at, rng.below(12)),
    () => head,
    () => Uint8Array.from([...head, ...other.subarray(rng.below(other.length))]),
    () => Uint8Array.from([...head, ...Array(pick(rng, [4, 7, 200])).fill(0xff), ...update.subarray(at)]),
    () => crafted(doc, rng),
    () => crafted(doc, rng),
    () => crafted(doc, rng),
  ])();
}
