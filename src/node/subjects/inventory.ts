/** Finds what a subject has in one home, and decides what of that is the subject's alone. */

import * as v from 'valibot';
import { documentNames } from '../../agents/shared/documents/commands.ts';
import { kindsSchema, recordsSchema } from '../../agents/shared/states/commands.ts';
import { isNamedAfter, spellingsOf } from '../../base/access/owned-ids.ts';
import type { SubjectDataOptions, SubjectItem } from '../../base/access/subjects.ts';
import { linkIn, subjectFrom } from '../../base/links/users.ts';
import type { Value } from '../../base/value.ts';
import { maxNameLength, type Sort } from '../../protocols/store/declare.ts';
import { subjectsSchema } from '../../protocols/store/machine/subjects-reducer.ts';
import { parseReply, type Sent, thingsSchema, unwrap } from '../../protocols/store/store.ts';
import { messageSchema } from '../../work/endings/commands.ts';
import type { Home } from '../../work/homes/homes.ts';
import { callersSchema, listSchema } from '../../work/workflows/journal/replies.ts';
import type { SubjectParts } from './parts.ts';

export interface Found {
  readonly item: SubjectItem;
  readonly isOwn: boolean;
  /** For an agent: its streams and documents, which go with it. */
  readonly belongings?: readonly SubjectItem[];
}

export interface InventoryOptions extends SubjectDataOptions {
  readonly user?: string;
}

const kindOf = (agent: string): string => agent.slice(0, agent.indexOf('/'));

export class Inventory {
  readonly parts: SubjectParts;
  readonly home: Home;
  readonly options: { readonly signal?: AbortSignal };
  readonly subject: string;
  /** What is named after this one is the subject's own. It differs for a user's work that has come over a link. */
  readonly #user: string;
  readonly #kinds: readonly string[];

  constructor(
    parts: SubjectParts,
    home: Home,
    subject: string,
    { signal, kinds = [], user = subject }: InventoryOptions,
  ) {
    this.parts = parts;
    this.home = home;
    this.options = signal ? { signal } : {};
    this.subject = subject;
    this.#user = user;
    this.#kinds = kinds;
  }

  /** Resolves with the inventories of the subject's aliases (`aliasesOf`), and then this one. */
  async withAliases(): Promise<Inventory[]> {
    const { parts, home, subject, options } = this;
    if (parts.links.origin === undefined) return [this];
    const pages = await Array.fromAsync(this.#pages({ kind: 'subjects.aliases', of: subject }, subjectsSchema));
    const same = { ...options, kinds: this.#kinds, user: subject };
    const aliases = pages.flatMap((page) => page.subjects).filter((one) => linkIn(parts.links, one) !== undefined);
    return [...aliases.map((one) => new Inventory(parts, home, one, same)), this];
  }

  /** Yields the things in which the subject has a share. */
  async *things(sort: Sort): AsyncGenerator<readonly [name: string, key: string], void> {
    for await (const { things } of this.#pages({ kind: 'subjects.things', of: this.subject, sort }, thingsSchema))
      yield* things;
  }

  /** Yields the agents that the subject has used, and those that are named after it. */
  async *agents(): AsyncGenerator<Found, void> {
    const used = await Array.fromAsync(this.things('agent'), ([id]) => id);
    const ownKinds = new Set([...this.#kinds, ...used.filter((id) => this.#isNamesake(id)).map(kindOf)]);
    // The used ones come last. If an erasure is cut off, they still tell its repeat the kinds.
    const unused = new Set(await Array.fromAsync(this.#namesakes(used))).difference(new Set(used));
    for (const name of [...unused, ...used]) {
      const item = { type: 'agent', name } as const;
      const belongings = this.#isNamesake(name) && ownKinds.has(kindOf(name)) && (await this.#belongingsOf(name));
      const isOwn = belongings && !(await this.#isShared(item, ...belongings));
      yield isOwn ? { item, isOwn, belongings } : { item, isOwn: false };
    }
  }

  async *work(): AsyncGenerator<Found, void> {
    const runs = new Set(await Array.fromAsync(this.things('run'), ([id]) => id));
    // The journal's own index also has the workflows without a share.
    for await (const page of this.#pages({ kind: 'journal.list', subject: this.subject }, listSchema))
      for (const { id } of page.runs) runs.add(id);
    for (const name of runs) if (await this.#isOwnRun(name)) yield { item: { type: 'run', name }, isOwn: true };
    for await (const [name, key] of this.things('task')) yield { item: { type: 'task', name, key }, isOwn: true };
    for await (const [key] of this.things('message')) {
      const found = await this.message(key);
      if (found !== undefined) yield { item: { type: 'message', name: found.name, key }, isOwn: true };
    }
  }

  async hasAgent(id: string): Promise<boolean> {
    return (await this.ask({ kind: 'states.record', id }, v.unknown())) !== undefined;
  }

  message(id: string): Promise<v.InferOutput<typeof messageSchema>> {
    return this.ask({ kind: 'endings.message', of: this.subject, id }, messageSchema);
  }

  async *data(): AsyncGenerator<Found, void> {
    const outputs = new Set(await Array.fromAsync(this.things('output'), ([name]) => name));
    for (const name of outputs) {
      const item = { type: 'stream', name } as const;
      yield { item, isOwn: !(await this.#isShared(item)) };
    }
    for (const type of ['stream', 'document'] as const) {
      for await (const [name] of this.things(type)) {
        if (type === 'stream' && outputs.has(name)) continue;
        // The mesh keeps a topic of its own for each A2A task of a subject.
        const isNamed = isNamedAfter(name, this.#user) || name.startsWith('quorate/a2a/');
        yield { item: { type, name }, isOwn: isNamed && !(await this.#isShared({ type, name }, ...agentAbove(name))) };
      }
    }
    for await (const [name, key] of this.things('entry'))
      yield { item: { type: 'entry', name, key }, isOwn: isNamedAfter(`${name}/${key}`, this.#user) };
    for await (const [name, prefix] of this.things('answers')) {
      const entries = this.home.coordination.map(name).entries({ prefix, largeValues: false, ...this.options });
      for await (const { key } of entries) yield { item: { type: 'answer', name, key }, isOwn: true };
    }
    for (const type of ['counter', 'signal'] as const)
      for await (const [name] of this.things(type)) yield { item: { type, name }, isOwn: false };
    for await (const [name] of this.things('seat')) yield { item: { type: 'round', name }, isOwn: true };
  }

  /** A share outlasts its run while others use one of its large values, and the id may then go to another run. */
  async #isOwnRun(id: string): Promise<boolean> {
    const [found] = await this.ask({ kind: 'journal.callers', ids: [id] }, callersSchema);
    return found?.[2] === this.subject;
  }

  /** Returns what comes before the subject in the id of one of its agents: the kind, and the home if keys name it. */
  #stemOf(agent: string): string {
    return agent.split('/', this.parts.homes.ruleOf(kindOf(agent)) === 'zone' ? 2 : 1).join('/');
  }

  #isNamesake(agent: string): boolean {
    return spellingsOf(this.#user).some((spelled) => `${agent}/`.startsWith(`${this.#stemOf(agent)}/${spelled}/`));
  }

  async *#namesakes(used: readonly string[]): AsyncGenerator<string, void> {
    const stems = new Set(used.filter((id) => id.includes('/')).map((id) => this.#stemOf(id)));
    for await (const { kinds } of this.#pages({ kind: 'states.kinds' }, kindsSchema))
      for (const [kind] of kinds) stems.add(this.#stemOf(`${kind}/${this.home.name}`));
    const ids = [...stems].flatMap((stem) => spellingsOf(this.#user).map((spelled) => `${stem}/${spelled}`));
    for (const id of ids.filter(({ length }) => length < maxNameLength)) {
      if (await this.hasAgent(id)) yield id;
      const below = { kind: 'states.records', of: kindOf(id), prefix: `${id}/` };
      for await (const { records } of this.#pages(below, recordsSchema)) yield* records.map(([one]) => one);
    }
  }

  async #belongingsOf(agent: string): Promise<SubjectItem[]> {
    const found: SubjectItem[] = [];
    for await (const { name } of this.parts.streams.list({ prefix: `${agent}/`, ...this.options }))
      if (name.lastIndexOf('/') === agent.length) found.push({ type: 'stream', name });
    for await (const { names } of this.#pages({ kind: 'documents.owned', name: agent }, documentNames))
      for (const name of names) found.push({ type: 'document', name });
    return found;
  }

  async #isShared(...items: readonly SubjectItem[]): Promise<boolean> {
    for (const { type: sort, name } of items) {
      if (!(await this.ask({ kind: 'subjects.shared', of: this.subject, sort, name }, v.boolean()))) continue;
      if (this.parts.links.origin === undefined) return true;
      for await (const { subjects } of this.#pages({ kind: 'subjects.sharers', sort, name }, subjectsSchema))
        if (subjects.some((one) => this.#isOtherUser(one))) return true;
    }
    return false;
  }

  /** A link that names no user counts as the server. */
  #isOtherUser(subject: string): boolean {
    const peer = linkIn(this.parts.links, subject);
    const aliases = peer === undefined ? [] : [subjectFrom(peer, undefined), subjectFrom(peer, this.#user)];
    return ![this.subject, this.#user, ...aliases].includes(subject);
  }

  async ask<S extends v.GenericSchema>(query: Sent, schema: S): Promise<v.InferOutput<S>> {
    return parseReply(schema, unwrap(await this.home.store.client.query(query, this.options)));
  }

  #pages<S extends v.GenericSchema<unknown, { readonly next?: Value }>>(query: Sent, schema: S) {
    return this.home.store.client.pages(query, schema, ({ next }) => next, this.options);
  }
}

/** The topics and documents of an agent that others use are theirs too. */
const agentAbove = (name: string): SubjectItem[] =>
  name.includes('/') ? [{ type: 'agent', name: name.slice(0, name.lastIndexOf('/')) }] : [];
