/**
 * What only nodes of an earlier release need: those without `readsStored`, which read states only from specs. While one
 * is in the mesh, `WrittenSpecs.mayStore` is false. When they are no longer supported, delete this file, `mayStore`,
 * and `KindHosts.earlier`.
 */
import { endOfId, type NodeId } from '../../base/identity/node-id.ts';
import type { AgentId } from '../../base/value.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { Archive } from '../states/archive.ts';
import { fencePrefix, type KindHosts } from './kind-hosts.ts';
import type { KnownAgents } from './known-agents.ts';
import { freshSpec, type Spec, specEntry } from './spec.ts';

interface Specs {
  readonly self: NodeId;
  readonly hosts: KindHosts;
  readonly agents: KnownAgents;
  now(): number;
  keyOf(id: AgentId): string;
  own(id: AgentId): Spec | undefined;
}

/** Specs cannot shrink, so copies of those of other nodes leave this much of the feed free: half of it. */
export const roomBesideCopies = 2 << 20;

/** Makes room as that release does. Returns the older half of the ended agents that have a state, without it. */
export function withoutOldStates(specs: Specs): readonly (readonly [AgentId, Spec])[] {
  const ended = [...specs.agents.all()].flatMap(({ id }) => {
    const own = specs.own(id);
    return own?.ending === undefined || own.state === undefined ? [] : [[id, { ...own, state: undefined }] as const];
  });
  return ended.sort(([, a], [, b]) => a.at - b.at).slice(0, Math.ceil(ended.length / 2));
}

/**
 * Keeps the kinds that have states outside the feeds away from such nodes, which would start their agents empty. One
 * can still join after the first state has left the feeds.
 *
 * That node places agents itself, and obeys only the rules that it knows. So it is given a *fence*: a spec that names
 * it as the host, of a kind that no node runs and that must be apart from the real one.
 */
export class Fences {
  readonly #entries: SharedEntries;
  readonly #specs: Specs;
  readonly #archive: Archive;
  /** The kinds of which a spec has named a value by reference. */
  readonly #stored = new Set<string>();
  /** The fences that this node has written, by kind and node. */
  readonly #written = new Map<string, { readonly key: string; readonly spec: Spec; readonly kind: string }>();

  constructor(entries: SharedEntries, specs: Specs, archive: Archive) {
    this.#entries = entries;
    this.#specs = specs;
    this.#archive = archive;
  }

  note({ kind, stored, storedInput, isRecorded }: Spec): void {
    if ((isRecorded || (stored ?? storedInput) !== undefined) && this.#specs.hosts.of(kind).length > 0)
      this.#stored.add(kind);
  }

  /** Returns whether the node may get no agents of the kind. */
  bars(node: NodeId, kind: string): boolean {
    return this.#specs.hosts.earlier.has(node) && (this.#stored.has(kind) || this.#archive.hasKind(kind));
  }

  /** Writes the fences that are missing, and removes those of nodes that are gone or upgraded. */
  uphold(): void {
    const { hosts } = this.#specs;
    for (const [name, { key, spec, kind }] of this.#written) {
      if (hosts.earlier.has(spec.host as NodeId)) continue;
      this.#written.delete(name);
      this.#entries.delete(key);
      if (!this.#written.values().some((other) => other.kind === kind)) hosts.withdraw(fencePrefix + kind);
    }
    if (hosts.earlier.size === 0) return;
    for (const kind of [...hosts.kinds()]) {
      const earlier = hosts.of(kind).filter(({ node }) => hosts.earlier.has(node));
      if (earlier.length > 0) void this.#archive.follow();
      for (const { node } of earlier) if (this.bars(node, kind)) this.#write(kind, node);
    }
  }

  #write(kind: string, host: NodeId): void {
    const name = `${host} ${kind}`;
    if (this.#written.has(name)) return;
    const specs = this.#specs;
    const error = `Upgrade this node: its release cannot read the saved states of the kind '${kind}'.`;
    const spec = freshSpec(undefined, { kind: fencePrefix + kind, host, error }, specs.now());
    // Each fence has an id of its own, so that no copy of a former one outranks it.
    const key = specs.keyOf(`${fencePrefix}${endOfId(specs.self)} ${spec.born}`);
    this.#written.set(name, { key, spec, kind });
    specs.hosts.offer(spec.kind, { rules: { apart: [kind] }, capabilities: [], isLeaving: true, isMeasured: false });
    this.#entries.set(key, specEntry(spec));
  }
}
