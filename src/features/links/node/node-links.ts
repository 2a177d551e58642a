/** The links of a node. The code of a hub or a site is loaded only when the node turns out to belong to one. */

import type { AccessGrant } from '../../../base/access/access.ts';
import { reportUnless, whenSettled } from '../../../base/catching.ts';
import { QuorateError, stopped } from '../../../base/errors.ts';
import type { CrewReadings } from '../../../base/links/crew-report.ts';
import { hubName } from '../../../base/links/links.ts';
import type { Reporting } from '../../../base/links/site-report.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import type { Finding } from '../../../base/reporting/finding.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import type { MeshStatus } from '../../../node/health/status.ts';
import type { MeshLinks } from '../api/mesh-links.ts';
import type { Couriers } from '../couriers/couriers.ts';
import type { LinkCallOptions, LinkPeer, LinkRequest, Links } from '../wire/links.ts';
import type { Carried, Parties } from '../wire/parties.ts';
import { canLink, lazyCode } from './lazy-code.ts';
import { hubEntry, type LateParts, type NodeParts, onlyAtHub, relayProtocol, type Served, type Side } from './side.ts';

const byApi = new WeakMap<MeshLinks, Links>();

/** Returns what is behind `mesh.links`, for the layers above a node. */
export const linksOf = (api: MeshLinks): Links => byApi.get(api) as Links;

export class NodeLinks implements Links {
  readonly site: string | undefined;
  readonly api: MeshLinks;
  /** Set once the links are used. */
  couriers: Pick<Couriers, 'carried' | 'fills' | 'findings' | 'stop'> | undefined;
  readonly #parts: NodeParts;
  readonly #served = new Map<string, Served>();
  readonly #events: Emitter<{ change: string }>;
  readonly #users: (() => unknown)[] = [];
  readonly #late = Promise.withResolvers<LateParts>();
  /** When this node last ran, it belonged to a hub. */
  readonly #wasHub: boolean;
  #loading: Promise<Side> | undefined;
  #side: Side | undefined;
  #hasStopped = false;

  constructor(parts: NodeParts, former: readonly FormerFeed[]) {
    this.#parts = parts;
    this.site = parts.options.link?.name;
    this.api = { site: this.site, ...this.#methods };
    byApi.set(this.api, this);
    this.#events = new Emitter((error) => parts.onError(error, 'following links'));
    this.#wasHub = former.some(({ entries }) => entries.has(hubEntry));
    parts.networking?.network.handle(relayProtocol, { maxFrameBytes: 2 ** 17, maxInboundPerPeer: 4 }, (channel) => {
      if (this.#side === undefined) channel.abort(new Error('This node has no links.'));
      else this.#side.router.accept(channel);
    });
  }

  /** Call it when all parts of the node exist. Rejects if the port for links cannot be opened. */
  async start(late: LateParts): Promise<void> {
    const { entries, onError } = this.#parts;
    this.#late.resolve(late);
    if (this.#isUsed) return void (await this.#load());
    const unsubscribe = entries.onKey(hubEntry, () => {
      if (!this.#isUsed) return;
      unsubscribe();
      this.#load().catch(reportUnless(onError, 'starting links', 'STOPPED'));
    });
  }

  async stop(): Promise<void> {
    this.#hasStopped = true;
    await whenSettled(this.#loading);
    this.couriers?.stop();
    await this.#side?.stop();
  }

  get #isUsed(): boolean {
    const { options, entries } = this.#parts;
    if (!canLink) return false;
    const isConfigured = this.site !== undefined || options.acceptLinks !== undefined;
    return isConfigured || this.#loading !== undefined || this.#wasHub || entries.of(hubEntry).size > 0;
  }

  async #load(): Promise<Side> {
    if (this.#hasStopped) throw stopped();
    const { networking } = this.#parts;
    if (!this.#isUsed || networking === undefined) {
      const text =
        "No node of this mesh accepts links. Start one with acceptLinks: ['0.0.0.0:4710'], or with --accept-links.";
      throw new QuorateError('INVALID_OPTIONS', text, { fields: { acceptLinks: 'is not set' } });
    }
    this.#loading ??= this.#late.promise.then(async (late) => {
      const onChange = (peer: string): void => this.#events.emit('change', peer);
      const parts = { ...this.#parts, ...late, networking, links: this, served: this.#served, onChange };
      const { link } = parts.options;
      const side = link ? new (await lazyCode.site()).SiteSide(parts, link) : new (await lazyCode.hub()).HubSide(parts);
      this.#side = side;
      for (const use of this.#users) await use();
      await side.start();
      return side;
    });
    return this.#loading;
  }

  whenUsed(use: () => unknown): void {
    this.#users.push(use);
  }

  get origin(): string | undefined {
    return this.#side?.origin;
  }

  get isReady(): boolean {
    return this.#side?.isReady ?? !this.#isUsed;
  }

  readonly ready: Links['ready'] = async (options) => {
    if (!this.isReady) await (this.#side ?? (await this.#load())).ready(options);
  };

  readonly refresh: Links['refresh'] = async (options) => {
    if (this.#isUsed) await (this.#side ?? (await this.#load())).refresh(options);
  };

  names(): Iterable<string> {
    return this.#side?.names() ?? (this.site === undefined ? [] : [hubName]);
  }

  has(peer: string): boolean {
    return this.#side?.has(peer) ?? (this.site !== undefined && peer === hubName);
  }

  peer(name: string): LinkPeer | undefined {
    return this.#side?.peer(name);
  }

  isUp(peer: string): boolean {
    return this.#side?.isUp(peer) ?? false;
  }

  get crew(): Links['crew'] {
    return this.#side?.crew;
  }

  /** Read it only in `whenUsed`. */
  get parties(): Parties {
    return (this.#side as Side).parties;
  }

  carried(): readonly Carried[] {
    return this.couriers?.carried ?? [];
  }

  get nearby(): Links['nearby'] {
    return this.#side?.nearby;
  }

  get isInCrew(): boolean {
    return this.#side?.isInCrew ?? false;
  }

  get unnoticedMs(): number {
    return this.#side?.unnoticedMs ?? 0;
  }

  get isStarting(): boolean {
    return this.#side?.isStarting ?? false;
  }

  holds(peer: string): boolean {
    return this.#side?.holds(peer) ?? false;
  }

  grantAt(peer: string): AccessGrant | undefined {
    return this.#side?.grantAt(peer);
  }

  isForgotten(peer: string): boolean {
    return this.#side?.isForgotten(peer) ?? false;
  }

  readonly forget: Links['forget'] = async (peer, options) => (await this.#load()).forget(peer, options);

  onChange(listener: (peer: string) => void): () => void {
    return this.#events.on('change', listener);
  }

  readonly ask: Links['ask'] = async (...call) => (this.#side ?? (await this.#load())).router.ask(...call);

  readonly preload: Links['preload'] = async (...call) => (this.#side ?? (await this.#load())).router.preload(...call);

  async *follow<Input, Reply>(
    peer: string,
    request: LinkRequest<Input, Reply>,
    input: Input,
    options?: LinkCallOptions,
  ): AsyncIterable<Reply> {
    yield* (this.#side ?? (await this.#load())).router.follow(peer, request, input, options);
  }

  readonly serve: Links['serve'] = (request, handler) => {
    const isServed = request.servedBy.some((role) => (role === 'hub') === (this.site === undefined));
    if (isServed) this.#served.set(request.name, { request, handler } as Served);
  };

  status(): MeshStatus['links'] {
    return this.#side && { site: this.site, addresses: this.#side.transports.flatMap((one) => one.addresses()) };
  }

  /** Adds the bytes of links to those of the mesh. */
  addTraffic({ bytesSent, bytesReceived }: MeshStatus['traffic']): MeshStatus['traffic'] {
    const sum = { bytesSent, bytesReceived };
    for (const { counters } of this.#side?.transports ?? []) {
      sum.bytesSent += counters.bytesSent;
      sum.bytesReceived += counters.bytesReceived;
    }
    return sum;
  }

  findings(): readonly Finding[] {
    return [...(this.#side?.findings() ?? []), ...(this.couriers?.findings() ?? [])];
  }

  sites(): readonly Reporting[] | undefined {
    return this.#side?.sites?.();
  }

  crewReadings(): CrewReadings | undefined {
    if (this.#side === undefined) return undefined;
    const names = this.crew && [...this.names()].filter((name) => this.peer(name)?.role === 'neighbour');
    return {
      neighbours: names?.map((name) => (this.isUp(name) ? 'online' : 'offline')),
      carriedBytes: this.carried().reduce((sum, { bytes }) => sum + bytes, 0),
    };
  }

  fills(): readonly Fill[] {
    return this.#side === undefined
      ? []
      : [...(this.#side.fills?.() ?? []), this.#side.router.fill(), ...(this.couriers?.fills() ?? [])];
  }

  async #ofHub(): Promise<NonNullable<Side['ofHub']>> {
    return (await this.#load()).ofHub ?? onlyAtHub();
  }

  readonly #methods: Omit<MeshLinks, 'site'> = {
    grants: {
      set: async (...given) => (await this.#ofHub()).grants.set(...given),
      list: async (...given) => (await this.#ofHub()).grants.list(...given),
      delete: async (...given) => (await this.#ofHub()).grants.delete(...given),
    },
    enrolment: {
      createKey: async (...given) => (await this.#ofHub()).enrolment.createKey(...given),
      keys: async (...given) => (await this.#ofHub()).enrolment.keys(...given),
      revoke: async (...given) => (await this.#ofHub()).enrolment.revoke(...given),
      pending: async (...given) => (await this.#ofHub()).enrolment.pending(...given),
      approve: async (...given) => (await this.#ofHub()).enrolment.approve(...given),
      reject: async (...given) => (await this.#ofHub()).enrolment.reject(...given),
      confirmRestore: async (...given) => (await this.#ofHub()).enrolment.confirmRestore(...given),
    },
    crews: {
      set: async (...given) => (await this.#ofHub()).crews.set(...given),
      list: async (...given) => (await this.#ofHub()).crews.list(...given),
      delete: async (...given) => (await this.#ofHub()).crews.delete(...given),
      add: async (...given) => (await this.#ofHub()).crews.add(...given),
      remove: async (...given) => (await this.#ofHub()).crews.remove(...given),
    },
    invite: async (name, options) => (await this.#load()).api.invite(name, options),
    list: async (options) => (this.#isUsed ? (await this.#load()).api.list(options) : []),
    diagnose: async (name, options) => (await this.#load()).api.diagnose(name, options),
    setGrant: async (name, grant, options) => (await this.#load()).api.setGrant(name, grant, options),
    rotateKey: async (options) => (await this.#load()).api.rotateKey(options),
    key: async (options) => (await this.#load()).api.key(options),
  };
}
