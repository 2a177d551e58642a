/** Starts and ends the agents that kinds declare with `count`, `perZone` or `onEveryNode`. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import { ownerOf } from '../../../protocols/sharing/owner.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';
import type { KindConfig } from '../../shared/kinds/kind-options.ts';
import type { Placer } from '../placement/placer.ts';
import type { Spec } from '../specs/spec.ts';
import type { SpecStore } from '../specs/spec-store.ts';

type Declared = { readonly id: AgentId } & Partial<Spec>;

/** Returns the agents that a kind declares. Pure. */
function declaredAgents(
  { name, count, perZone, onEveryNode }: Pick<KindConfig, 'name' | 'count' | 'perZone' | 'onEveryNode'>,
  hosts: readonly NodeId[],
  nodes: Pick<SharedEntries, 'zoneOf' | 'nameOf'>,
): readonly Declared[] {
  const numbered = (most: number, prefix: string): Declared[] =>
    Array.from({ length: most }, (_, index) => ({ id: `${prefix}-${index + 1}`, isDeclared: true }));
  if (onEveryNode) {
    return hosts.map((host) => ({ id: `${name}@${nodes.nameOf(host)}`, host, isDeclared: true, isPinned: true }));
  }
  if (perZone !== undefined) {
    const zones = [...new Set(hosts.map((host) => nodes.zoneOf(host) ?? 'default'))].sort();
    return zones.flatMap((zone) => numbered(perZone, `${name}-${zone}`).map((agent) => ({ ...agent, zone })));
  }
  return numbered(count ?? 0, name);
}

/** Two nodes that define a kind at the same moment see each other's entry within this time. Milliseconds. */
const meetMs = 100;

export interface DeclarationsParts {
  readonly clock: Clock;
  readonly entries: SharedEntries;
  readonly specs: SpecStore;
  /** How long the hosts of a kind must be unchanged before its declared agents start. Milliseconds. */
  readonly settleMs: number;
  readonly hosts: KindHosts;
  readonly placer: Placer;
  readonly checkAgain: () => void;
}

export class Declarations {
  readonly #parts: DeclarationsParts;
  /** The hosts of each kind, and when they last changed (`clock.now`). */
  readonly #hostsSince = new Map<string, { readonly key: string; readonly at: number }>();

  constructor(parts: DeclarationsParts) {
    this.#parts = parts;
  }

  /** Reconciles the kinds that this node hosts. Only one host of a kind acts, so its agents are placed together. */
  reconcile(kinds: readonly KindConfig[]): void {
    const { hosts, entries, settleMs } = this.#parts;
    for (const kind of this.#hostsSince.keys()) if (hosts.of(kind).length === 0) this.#hostsSince.delete(kind);
    const wanted = new Map<string, ReadonlySet<AgentId>>();
    for (const config of kinds) {
      const staying = hosts.staying(config.name);
      // Wait, so that nodes that start together all get a share, and a new node first receives the existing specs.
      const hasSettled = this.#unchangedMs(config.name) >= settleMs;
      if (!hasSettled || ownerOf(config.name, staying) !== entries.self) continue;
      const declared = declaredAgents(config, staying, entries);
      wanted.set(config.name, new Set(declared.map(({ id }) => id)));
      this.#createMissing(config.name, declared);
    }
    if (wanted.size > 0) this.#endSurplus(wanted);
  }

  #createMissing(kind: string, declared: readonly Declared[]): void {
    const { specs, placer } = this.#parts;
    const missing = declared.flatMap((agent) => {
      const former = specs.newest(agent.id)?.spec;
      const isWanted = former === undefined || (former.isDeclared && former.ending === 'unwanted');
      return isWanted ? [{ ...agent, kind, former }] : [];
    });
    const hosts = placer.place(missing.filter(({ host }) => host === undefined)).values();
    for (const { id, former, ...facts } of missing)
      specs.create(id, former, { ...facts, host: facts.host ?? hosts.next().value });
  }

  /** Ends the agents that their kinds no longer declare. */
  #endSurplus(wanted: ReadonlyMap<string, ReadonlySet<AgentId>>): void {
    const { specs } = this.#parts;
    for (const { id } of [...specs.agents.declared]) {
      const spec = specs.newest(id)?.spec;
      if (!spec?.isDeclared || spec.ending !== undefined || wanted.get(spec.kind)?.has(id) !== false) continue;
      // A node or a zone that is cut off needs its agents.
      if (!specs.isAway(spec)) specs.end(id, 'unwanted');
    }
  }

  /** Returns whether the hosts of the kind have had time to see each other. */
  isSettled(kind: string): boolean {
    if (this.#parts.hosts.of(kind).length === 0) return true;
    return (
      this.#parts.entries.nodes().length === 1 || this.#unchangedMs(kind) >= Math.min(meetMs, this.#parts.settleMs)
    );
  }

  /** Returns how long the hosts of a kind have been unchanged. */
  #unchangedMs(kind: string): number {
    const { clock, hosts, settleMs, checkAgain } = this.#parts;
    const key = hosts.staying(kind).join();
    let known = this.#hostsSince.get(kind);
    if (known?.key !== key) {
      known = { key, at: clock.now() };
      this.#hostsSince.set(kind, known);
      if (settleMs > 0) for (const ms of [meetMs, settleMs]) clock.after(ms, checkAgain);
    }
    return clock.now() - known.at;
  }
}
