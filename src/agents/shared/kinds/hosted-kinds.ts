/** The kinds that this node hosts. It announces each to the other nodes, which read that through `KindHosts`. */
import { QuorateError } from '../../../base/errors.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { rootName } from '../../../work/homes/names.ts';
import type { KindHosts } from '../hosts/kind-hosts.ts';
import type { HostedKind } from './kind-options.ts';

export interface HostedKindsParts {
  readonly hosts: KindHosts;
  readonly homes: Pick<Homes, 'own'>;
  /** The free resources that this node announces are measured. */
  readonly isMeasured: boolean;
}

export class HostedKinds {
  readonly #parts: HostedKindsParts;
  readonly #kinds = new Map<string, HostedKind>();
  readonly byName: ReadonlyMap<string, HostedKind> = this.#kinds;
  #phase: 'staying' | 'leaving' | 'stopped' = 'staying';

  constructor(parts: HostedKindsParts) {
    this.#parts = parts;
  }

  /** Throws `ALREADY_EXISTS`. */
  add(kind: HostedKind): void {
    const { name, replace } = kind.config;
    if (this.#kinds.has(name) && !replace) {
      const text = `This node hosts the kind '${name}' already. Pass 'replace: true' to replace its code, or choose another name.`;
      throw new QuorateError('ALREADY_EXISTS', text, { kind: name });
    }
    this.#announce(kind, this.#phase !== 'staying');
    this.#kinds.set(name, kind);
  }

  /** Announces the kind as leaving while `clear` moves its agents, and then withdraws it, unless it has been replaced. */
  async remove(kind: HostedKind, clear: () => Promise<void>): Promise<void> {
    const { name } = kind.config;
    if (this.#kinds.get(name) !== kind) return;
    this.#announce(kind, true);
    await clear();
    if (this.#kinds.get(name) !== kind) return;
    this.#kinds.delete(name);
    if (this.#phase !== 'stopped') this.#parts.hosts.withdraw(name);
  }

  /** Tells the other nodes to place no more agents here. */
  leave(): void {
    if (this.#phase === 'staying') this.#phase = 'leaving';
    for (const kind of this.#kinds.values()) this.#announce(kind, true);
  }

  stop(): void {
    this.#phase = 'stopped';
  }

  #announce({ config: { name, rules, metadata, sleep, publishes, isDefined } }: HostedKind, isLeaving: boolean): void {
    const { capabilities, methods = {} } = metadata as typeof metadata & { readonly methods?: object };
    const { own } = this.#parts.homes;
    this.#parts.hosts.announce(name, {
      ...sleep,
      ...(publishes !== undefined && { publishes }),
      // The kind keeps its rule when a rollback brings a definition without one.
      ...(('home' in sleep || (own && 'sleeps' in sleep)) && { servesHome: own?.name ?? rootName }),
      ...(!isDefined && { described: Object.keys(methods) }),
      rules,
      capabilities,
      isLeaving,
      isMeasured: this.#parts.isMeasured,
    });
  }
}
