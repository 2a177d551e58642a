/** What the node that serves a client must ask or tell the validators before it runs a request. */
import { LRUCache } from 'lru-cache';
import type * as v from 'valibot';
import type { Gate, Need, Principal, Verbs } from '../../base/access/access.ts';
import { hasStoreLimits, isMethodOpen, ofAgents } from '../../base/access/grant.ts';
import { hiddenCause } from '../../base/access/redact.ts';
import { reportUnless } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { subjectOfLink } from '../../base/links/links.ts';
import { peerIn } from '../../base/links/users.ts';
import { type Logger, loggedStack } from '../../base/reporting/log.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import { describeThrown, explainThrown } from '../../base/thrown.ts';
import { storeRules } from '../../protocols/store/declare.ts';
import { limitsLastMs, parseReply, unwrap, useSchema } from '../../protocols/store/store.ts';
import type { Home, Homes } from '../../work/homes/homes.ts';
import { maxActivities } from '../../work/workflows/journal/commands.ts';
import { callersSchema } from '../../work/workflows/journal/replies.ts';
import { groupsOf, type SubjectParts } from './inventory.ts';

const restateMs = limitsLastMs / 60;
/** Most users have the defaults, so those are stated as rarely as keeps them in force. */
const restateDefaultsMs = limitsLastMs / 2;
/** How long the room below a default limit counts as known. */
const roomLastsMs = 5_000;

type GateParts = SubjectParts & Pick<Runtime, 'onError'> & { readonly options: { readonly logger: Logger } };

interface Stated {
  readonly limits: string;
  readonly at: number;
  readonly done: Promise<void>;
}

/** Resolves with the workflow, agent and subject of each of these runs, which must have one home. */
export async function callersOf(homes: Homes, ids: readonly string[]): Promise<v.InferOutput<typeof callersSchema>> {
  const { store } = await homes.find(ids[0] as string);
  return parseReply(callersSchema, unwrap(await store.client.query({ kind: 'journal.callers', ids })));
}

/** A link's peer keeps its users apart by itself. */
const isOwn = (client: Principal, caller: string | undefined): boolean =>
  caller === client.subject || (client.peer !== undefined && peerIn(caller) === client.peer);

export class SubjectGate implements Gate {
  readonly #parts: GateParts;
  /** By home and subject. */
  readonly #stated = new LRUCache<string, Stated>({ maxSize: 50_000, sizeCalculation: () => 1 });
  /** By subject, for those with the default limits. */
  readonly #rooms = new LRUCache<string, { left: number; readAt: number }>({
    maxSize: 50_000,
    sizeCalculation: () => 1,
  });
  /** The client's next request tries again. */
  readonly #report: (error: unknown) => undefined;

  constructor(parts: GateParts) {
    this.#parts = parts;
    this.#report = reportUnless(parts.onError, 'the default limits of a client', QuorateError);
  }

  logHidden(error: unknown): void {
    const hidden = hiddenCause(error);
    if (hidden === undefined) return;
    const text = `A client was told only that its request has failed. To tell it why, throw a PublicError. The cause: ${explainThrown(describeThrown(error))}`;
    this.#parts.options.logger.warn(text, { stack: loggedStack(hidden) });
  }

  /** The defaults are far away for most users. So they cost no request a round trip, nor its way without a quorum. */
  async stateLimits(client: Principal, need: Need): Promise<void> {
    const stating = this.#state(client, need);
    if (hasStoreLimits(client)) await stating;
    else stating.catch(this.#report);
  }

  async #state(client: Principal, need: Need): Promise<void> {
    // What a client causes across a link counts against the limits of that link.
    const homes = (await this.#homesOf(client, need)).filter(({ link }) => link === undefined);
    await Promise.all(homes.map((home) => this.#stateIn(home, client)));
  }

  #stateIn({ name, store }: Home, client: Principal): Promise<void> | undefined {
    const { storedBytes, openWork } = client.limits;
    const { peer } = client;
    const subject = peer === undefined ? client.subject : subjectOfLink(peer);
    const key = `${name}/${subject}`;
    const limits = `${storedBytes} ${openWork}`;
    const at = this.#parts.clock.now();
    const known = this.#stated.get(key);
    const isDefault = !hasStoreLimits(client);
    if (known?.limits === limits && at < known.at + (isDefault ? restateDefaultsMs : restateMs)) return known.done;
    if (isDefault && !store.client.isKnownToSupport(storeRules.defaultLimits)) return undefined;
    const done = store.client
      .repeat({
        kind: 'subjects.limit',
        of: subject,
        storedBytes,
        openWork,
        ...(peer !== undefined && { isPooled: true }),
        ...(isDefault && { isDefault }),
      })
      .then((answer) => void unwrap(answer))
      .catch((error: unknown) => {
        this.#stated.delete(key);
        throw error;
      });
    this.#stated.set(key, { limits, at, done });
    return done;
  }

  async roomOf(client: Principal, need: Need): Promise<number> {
    if (hasStoreLimits(client)) return this.#readRoom(client, need);
    const now = this.#parts.clock.now();
    const room = this.#rooms.get(client.subject) ?? { left: client.limits.storedBytes as number, readAt: -Infinity };
    if (now >= room.readAt + roomLastsMs) {
      this.#rooms.set(client.subject, Object.assign(room, { readAt: now }));
      this.#readRoom(client, need).then((left) => Object.assign(room, { left }), this.#report);
    }
    return room.left;
  }

  async #readRoom(client: Principal, need: Need): Promise<number> {
    const { subject, limits } = client;
    const [home] = await this.#homesOf(client, need);
    const most = limits.storedBytes ?? Number.POSITIVE_INFINITY;
    // What a client stores across a link counts against the limits of that link.
    if (home.link !== undefined) return most;
    // The limit of a link holds for all its users together.
    const pooled = client.peer !== undefined && { isPooled: true };
    const answer = await home.store.client.query({ kind: 'subjects.use', of: subject, ...pooled });
    const [used] = parseReply(useSchema, unwrap(answer));
    return most - used;
  }

  /** A name below a zone may be with that zone's validators or with the root, depending on the request. */
  async #homesOf(client: Principal, { resource, name = '' }: Need): Promise<readonly [Home, ...Home[]]> {
    const { homes } = this.#parts;
    if (homes.isAlone) return [homes.root];
    if (client.home !== undefined) return [homes.at(client.home)];
    if (ofAgents.includes(resource)) return [homes.known(name) ?? (await homes.settle(name))];
    return [homes.root, ...groupsOf(homes).filter((home) => name.startsWith(`zone/${home.name}/`))];
  }

  sharesCalls(agent: string): boolean {
    return (this.#parts.definitions?.methodsOf(agent)?.sharedCalls.length ?? 0) > 0;
  }

  onlyQueries(client: Principal, name: string): boolean {
    const isClosed = (part: string): boolean => !client.may({ verb: 'call', resource: 'agents', name, part });
    return this.#parts.definitions?.actions(name)?.every(isClosed) === true;
  }

  async reachable(client: Principal, verb: Verbs['runs'], ids: readonly string[]): Promise<readonly string[]> {
    const { homes, definitions } = this.#parts;
    const found: string[] = [];
    for (let at = 0; at < ids.length; at += maxActivities) {
      const some = ids.slice(at, at + maxActivities);
      const calls = await callersOf(homes, some);
      const isReachable = (name: string, index: number): boolean => {
        const [workflow, agent = '', subject] = calls[index] ?? [];
        if (workflow === undefined) return false;
        // The workflow of a call is KIND.METHOD, and its agent is KIND/KEY.
        const part = workflow.slice(agent.indexOf('/') + 1);
        if (isOwn(client, subject) || isMethodOpen('other', part, definitions?.methodsOf(agent))) return true;
        return client.may({ verb, resource: 'runs', name, part, caller: subject === undefined ? 'server' : 'other' });
      };
      found.push(...some.filter(isReachable));
    }
    return found;
  }
}
