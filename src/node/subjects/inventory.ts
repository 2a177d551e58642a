/** Finds what a subject has in one home, and decides what of that is the subject's alone. */

import * as v from 'valibot';
import type { Agents } from '../../agents/api/agents.ts';
import type { Definitions } from '../../agents/durable/definition/callers.ts';
import { documentNames } from '../../agents/shared/documents/commands.ts';
import type { AgentRows } from '../../agents/shared/states/agent-rows.ts';
import { kindsSchema, recordsSchema } from '../../agents/shared/states/commands.ts';
import { spellingsOf } from '../../base/access/owned-ids.ts';
import type { Erasure, SubjectDataOptions, SubjectItem } from '../../base/access/subjects.ts';
import type { KnownLinks } from '../../base/links/links.ts';
import { linkIn, subjectFrom } from '../../base/links/users.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Value } from '../../base/value.ts';
import type { MeshDocuments } from '../../protocols/documents/mesh-documents.ts';
import { maxNameLength, type Sort } from '../../protocols/store/declare.ts';
import { subjectsSchema } from '../../protocols/store/machine/subjects-reducer.ts';
import { parseReply, type Sent, thingsSchema, unwrap } from '../../protocols/store/store.ts';
import type { Home, Homes } from '../../work/homes/homes.ts';
import { distinct } from '../../work/homes/listing.ts';
import type { Streams } from '../../work/streams/streams.ts';
import type { HomeWorkflows } from '../../work/workflows/home-workflows.ts';

/** What the code about subjects uses of a node. */
export interface SubjectParts {
  readonly homes: Homes;
  readonly links: KnownLinks;
  readonly clock: Clock;
  readonly definitions?: Definitions | undefined;
  readonly agents: Pick<Agents, 'inspect' | 'delete'>;
  readonly workflows: HomeWorkflows;
  readonly streams: Pick<Streams, 'get' | 'list'>;
  readonly documents: Pick<MeshDocuments, 'editedBy' | 'contentOf' | 'erase'>;
  readonly subjectData: readonly SubjectData[];
  readonly agentRows: readonly AgentRows[];
  readonly mentionErasers: readonly EraseMentions[];
  readonly warn: (text: string) => void;
}

/** Returns each group that may have something of a subject. The zone of a hybrid node is one, even without agents. */
export const groupsOf = (homes: Homes): readonly Home[] =>
  homes.isAlone ? [homes.root] : distinct([...homes.all(), homes.own ?? homes.root]);

/** How a service finds, exports and erases the items of one type that it stores for a subject. */
export interface SubjectData {
  readonly type: SubjectItem['type'];
  /** An erasure removes agents, then `work`, and then `data`, because work may still write data. */
  readonly stage: 'work' | 'data';
  find(inventory: Inventory): AsyncIterable<Found>;
  /** Yields the values that an export shows of an item that is the subject's own. */
  read(inventory: Inventory, item: SubjectItem): AsyncIterable<unknown>;
  /** Resolves with false if the item cannot be deleted yet. Work is then tried again. */
  remove(inventory: Inventory, item: SubjectItem): Promise<boolean>;
}

/** Erases records that only name a user. They may name others too, so no export has them. */
export type EraseMentions = (inventory: Inventory) => Promise<Erasure>;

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
  readonly user: string;
  /** Undefined stands for all kinds. */
  readonly #kinds: readonly string[] | undefined;

  constructor(parts: SubjectParts, home: Home, subject: string, { signal, kinds, user = subject }: InventoryOptions) {
    this.parts = parts;
    this.home = home;
    this.options = signal ? { signal } : {};
    this.subject = subject;
    this.user = user;
    // A number is as likely to be that of an order as of a user.
    this.#kinds = kinds ?? (/^\d+$/.test(user) ? [] : undefined);
  }

  /** Resolves with the inventories of the subject's aliases (`aliasesOf`), and then this one. */
  async withAliases(): Promise<Inventory[]> {
    const { parts, home, subject, options } = this;
    if (parts.links.origin === undefined) return [this];
    const pages = await Array.fromAsync(this.pages({ kind: 'subjects.aliases', of: subject }, subjectsSchema));
    const same = { ...options, kinds: this.#kinds, user: subject };
    const aliases = pages.flatMap((page) => page.subjects).filter((one) => linkIn(parts.links, one) !== undefined);
    return [...aliases.map((one) => new Inventory(parts, home, one, same)), this];
  }

  /** Yields the things in which the subject has a share. */
  async *things(sort: Sort): AsyncGenerator<readonly [name: string, key: string], void> {
    for await (const { things } of this.pages({ kind: 'subjects.things', of: this.subject, sort }, thingsSchema))
      yield* things;
  }

  /** Yields the agents that the subject has used, and those that are named after it. */
  async *agents(): AsyncGenerator<Found, void> {
    const used = await Array.fromAsync(this.things('agent'), ([id]) => id);
    const ownKinds = new Set([...(this.#kinds ?? []), ...used.filter((id) => this.isNamesake(id)).map(kindOf)]);
    // Who has used `shop/main` and not `shop/ada` shows that shops are not named after users.
    const usedKinds = new Set(used.map(kindOf));
    const isOwnKind = (kind: string): boolean =>
      ownKinds.has(kind) || (this.#kinds === undefined && !usedKinds.has(kind));
    // The used ones come last. If an erasure is cut off, they still tell its repeat the kinds.
    const unused = new Set(await Array.fromAsync(this.#namesakes(used))).difference(new Set(used));
    for (const name of [...unused, ...used]) {
      const item = { type: 'agent', name } as const;
      const isNamed = this.isNamesake(name) && isOwnKind(kindOf(name));
      const belongings = isNamed && (await this.#belongingsOf(name));
      const isOwn = belongings && !(await this.isShared(item, ...belongings));
      yield isOwn ? { item, isOwn, belongings } : { item, isOwn: false };
    }
  }

  async *find(stage: SubjectData['stage']): AsyncGenerator<Found, void> {
    for (const data of this.parts.subjectData) if (data.stage === stage) yield* data.find(this);
    if (stage === 'work') return;
    // A counter or a signal is never one subject's alone, so it is only reported.
    for (const type of ['counter', 'signal'] as const)
      for await (const [name] of this.things(type)) yield { item: { type, name }, isOwn: false };
  }

  dataOf({ type }: SubjectItem): SubjectData {
    const data = this.parts.subjectData.find((one) => one.type === type);
    if (data === undefined) throw new Error(`unreachable: no service declares the items of the type '${type}'`);
    return data;
  }

  async hasAgent(id: string): Promise<boolean> {
    return (await this.ask({ kind: 'states.record', id }, v.unknown())) !== undefined;
  }

  /** Returns what comes before the subject in the id of one of its agents: the kind, and the home if keys name it. */
  #stemOf(agent: string): string {
    return agent.split('/', this.parts.homes.schemeOf(kindOf(agent)) === 'zone' ? 2 : 1).join('/');
  }

  isNamesake(agent: string): boolean {
    return spellingsOf(this.user).some((spelled) => `${agent}/`.startsWith(`${this.#stemOf(agent)}/${spelled}/`));
  }

  async *#namesakes(used: readonly string[]): AsyncGenerator<string, void> {
    const stems = new Set(used.filter((id) => id.includes('/')).map((id) => this.#stemOf(id)));
    for await (const { kinds } of this.pages({ kind: 'states.kinds' }, kindsSchema))
      for (const [kind] of kinds) stems.add(this.#stemOf(`${kind}/${this.home.name}`));
    const ids = [...stems].flatMap((stem) => spellingsOf(this.user).map((spelled) => `${stem}/${spelled}`));
    for (const id of ids.filter(({ length }) => length < maxNameLength)) {
      if (await this.hasAgent(id)) yield id;
      for (const { listAgents } of this.parts.agentRows)
        for await (const one of listAgents?.(this.home.store, id, this.options) ?? [])
          if (this.isNamesake(one)) yield one;
      const below = { kind: 'states.records', of: kindOf(id), prefix: `${id}/` };
      for await (const { records } of this.pages(below, recordsSchema)) yield* records.map(([one]) => one);
    }
  }

  async #belongingsOf(agent: string): Promise<SubjectItem[]> {
    const found: SubjectItem[] = [];
    for await (const { name } of this.parts.streams.list({ prefix: `${agent}/`, ...this.options }))
      if (name.lastIndexOf('/') === agent.length) found.push({ type: 'stream', name });
    for await (const { names } of this.pages({ kind: 'documents.owned', name: agent }, documentNames))
      for (const name of names) found.push({ type: 'document', name });
    return found;
  }

  async isShared(...items: readonly SubjectItem[]): Promise<boolean> {
    for (const { type: sort, name } of items) {
      if (!(await this.ask({ kind: 'subjects.shared', of: this.subject, sort, name }, v.boolean()))) continue;
      if (this.parts.links.origin === undefined) return true;
      for await (const { subjects } of this.pages({ kind: 'subjects.sharers', sort, name }, subjectsSchema))
        if (subjects.some((one) => this.#isOtherUser(one))) return true;
    }
    return false;
  }

  /** A link that names no user counts as the server. */
  #isOtherUser(subject: string): boolean {
    const peer = linkIn(this.parts.links, subject);
    const aliases = peer === undefined ? [] : [subjectFrom(peer, undefined), subjectFrom(peer, this.user)];
    return ![this.subject, this.user, ...aliases].includes(subject);
  }

  async ask<S extends v.GenericSchema>(query: Sent, schema: S): Promise<v.InferOutput<S>> {
    return parseReply(schema, unwrap(await this.home.store.client.query(query, this.options)));
  }

  pages<S extends v.GenericSchema<unknown, { readonly next?: Value }>>(query: Sent, schema: S) {
    return this.home.store.client.pages(query, schema, ({ next }) => next, this.options);
  }
}
