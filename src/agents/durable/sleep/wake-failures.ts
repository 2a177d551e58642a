/**
 * The agents that were wanted, and that no host could wake. The node that asked for an agent is the one that hears from
 * all hosts, so it notes the failure. It shares those that last in an entry, which costs nothing while there are none.
 *
 * A failure ends when the agent wakes or is deleted, when the hosts of its kind change, or when nobody wants the agent.
 */
import * as v from 'valibot';
import { keepNewest } from '../../../base/collections/maps.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Clock, every } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import { entryKeys } from '../../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { onDeploy } from '../../shared/hosts/deploys.ts';

/** When a failure is shared, counted from the first one, and when it is forgotten, counted from the last. */
const terms = {
  /** The agent's factory or `migrate` has thrown, or the agent has crashed too many processes. */
  failed: { sharedMs: 3_000, keptMs: 600_000 },
  /** The state is too new for every host, which only a deploy can change. */
  tooNew: { sharedMs: 3_000, keptMs: Number.POSITIVE_INFINITY },
  /** The only host of a kind may be restarting. */
  noHost: { sharedMs: 60_000, keptMs: 600_000 },
  /** Hosts refuse for a moment in every deploy, so this counts only while it is repeated. */
  refused: { sharedMs: 60_000, keptMs: 20_000 },
} as const;

const lookMs = 1_000;
const maxNoted = 10_000;
/** So many failures with the longest ids and texts fit into an entry. */
const maxShared = 16;
const maxWhyLength = 320;

const entrySchema = v.object({ count: v.number(), some: v.array(v.object({ id: v.string(), why: v.string() })) });

export interface WakeFailure {
  readonly id: AgentId;
  readonly why: string;
}

export interface Unwakeable {
  /** A lower bound, because several nodes may count the same agent. */
  readonly count: number;
  readonly some: readonly WakeFailure[];
}

/** Returns the agents that live nodes fail to wake. */
export function unwakeable(entries: Pick<SharedEntries, 'of'>): Unwakeable {
  const all = [...entries.of(entryKeys.unwakeable).values()].filter((entry) => v.is(entrySchema, entry));
  const some = [...new Map(all.flatMap((entry) => entry.some.map((one) => [one.id, one] as const))).values()];
  return { count: Math.max(some.length, ...all.map(({ count }) => count)), some };
}

interface Parts {
  readonly clock: Clock;
  readonly entries: SharedEntries;
  readonly homes: Pick<Homes, 'schemeOf'>;
  readonly registry: Pick<LocalRegistry, 'forSenders'>;
}

interface Noted extends WakeFailure {
  readonly cause: keyof typeof terms;
  readonly firstAt: number;
  readonly lastAt: number;
  isShared: boolean;
}

export class WakeFailures {
  readonly #parts: Parts;
  readonly #noted = new Map<AgentId, Noted>();
  readonly #unsubscribe: () => void;
  #stopLooking: (() => void) | undefined;
  #hasStopped = false;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#unsubscribe = onDeploy(parts.entries, (kind) => this.forget((id) => kindOfId(id) === kind));
  }

  /** The nodes that share failures. */
  nodes(): Iterable<NodeId> {
    return this.#parts.entries.of(entryKeys.unwakeable).keys();
  }

  note(id: AgentId, cause: keyof typeof terms, text: string): void {
    if (this.#hasStopped) return;
    const { clock, homes } = this.#parts;
    // The agent's own error may quote its state, and every node stores the entry.
    const staysHome = cause === 'failed' && homes.schemeOf(kindOfId(id)) !== undefined;
    const why = staysHome ? "It fails as it starts. Its error stays in its home: 'quorate inspect' shows it." : text;
    const known = this.#noted.get(id);
    const lastAt = clock.now();
    // A host that is busy or silent for once says nothing new about an agent that fails.
    if (cause === 'refused' && known !== undefined && known.cause !== cause) return;
    const { firstAt = lastAt, isShared = false } = known ?? {};
    const noted = { id, cause, why: why.slice(0, maxWhyLength).toWellFormed(), firstAt, lastAt, isShared };
    keepNewest(this.#noted, id, noted, maxNoted);
    this.#stopLooking ??= every(clock, lookMs, () => this.#look());
  }

  onAwake(id: AgentId): void {
    this.#noted.delete(id);
  }

  forget(isMeant: (id: AgentId) => boolean): void {
    for (const id of this.#noted.keys()) if (isMeant(id)) this.#noted.delete(id);
  }

  stop(): void {
    this.#hasStopped = true;
    this.#unsubscribe();
    this.#stopLooking?.();
  }

  #look(): void {
    const { clock, entries, registry } = this.#parts;
    const now = clock.now();
    for (const noted of this.#noted.values()) {
      const { sharedMs, keptMs } = terms[noted.cause];
      // The registry shows a lost node's agents for a while, and a failure is then still being repeated.
      const hasWoken = now - noted.lastAt > lookMs && registry.forSenders.lookup(noted.id) !== undefined;
      if (hasWoken || now - noted.lastAt > keptMs) this.#noted.delete(noted.id);
      noted.isShared ||= now - noted.firstAt >= sharedMs;
    }
    const lasting = [...this.#noted.values()].filter(({ isShared }) => isShared);
    // In this order, the entry changes only when the failures do.
    lasting.sort((a, b) => a.firstAt - b.firstAt || (a.id < b.id ? -1 : 1));
    const some = lasting.slice(0, maxShared).map(({ id, why }) => ({ id, why }));
    if (some.length > 0) entries.set(entryKeys.unwakeable, { count: lasting.length, some });
    else if (entries.own(entryKeys.unwakeable) !== undefined) entries.delete(entryKeys.unwakeable);
    if (this.#noted.size > 0) return;
    this.#stopLooking?.();
    this.#stopLooking = undefined;
  }
}
