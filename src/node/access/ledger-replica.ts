/**
 * A *ledger replica* is a copy of the root's ledger that a home's validators store (`mirrorAccess`). The home's
 * nodes check and grant tokens with it while the root is out of reach (decision 68).
 *
 * A home first *registers* in the root's ledger, then copies all entries, and copies its registration last. A revocation
 * first changes the root's ledger, then reads the registrations, and copies its entries to those homes.
 *
 * Invariant: a replica that has its own registration has every revocation that has resolved.
 */

import type { Policies } from '../../agents/shared/policy/policies.ts';
import { homesAbsent } from '../../base/absent-homes.ts';
import { reportUnless } from '../../base/catching.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { isExpected } from '../../protocols/store/store.ts';
import type { Home, Homes } from '../../work/homes/homes.ts';
import { askEach } from '../../work/homes/listing.ts';
import type { AcrossHomes } from '../../work/homes/listing-options.ts';
import { Leads } from './leads.ts';
import { type Entry, isSameEntry, Ledger, type LedgerParts, maxClockErrorMs } from './ledger.ts';

interface ReplicaParts extends Omit<LedgerParts, 'coordination'> {
  readonly homes: Pick<Homes, 'at' | 'isLinked' | 'isAlone' | 'isForgotten'>;
  readonly policies: Pick<Policies, 'self' | 'directory'>;
  readonly stopping: AbortSignal;
}

const registrationPrefix = 'mirror/';
/**
 * How long a home with `mirrorAccess` checks tokens without the root.
 * @limit Clients and HTTP
 */
const maxWithoutRootMs = 7 * 86_400_000;
/** A registration lasts this much longer, so that it is renewed once a day. */
const spareMs = 86_400_000;
/** Events bring the changes of the root. This interval notices its loss and its return, and repeats failed writes. */
const lookMs = 5_000;
/** The pause before the entries that have changed during a pass. */
const againMs = 100;
const copiedAtOnce = 32;

const replicaIn = ({ coordination }: Home, parts: ReplicaParts): Ledger =>
  new Ledger({ ...parts, coordination, prefix: 'root/' });

async function copyAll(keys: readonly string[], root: Ledger, replica: Ledger): Promise<void> {
  for (let at = 0; at < keys.length; at += copiedAtOnce)
    await Promise.all(keys.slice(at, at + copiedAtOnce).map((key) => replica.copyFrom(root, key)));
}

/** Copies the root's entries with these prefixes to all replicas. Rejects with `NO_QUORUM` if one does not answer. */
export async function updateReplicas(
  root: Ledger,
  prefixes: readonly string[],
  parts: ReplicaParts,
  onAbsent?: AcrossHomes['onAbsent'],
): Promise<void> {
  const { homes, clock } = parts;
  if (homes.isAlone) return;
  const registered = (await root.list(registrationPrefix)).flatMap(({ home, until }) =>
    home === undefined || homes.isForgotten(home) || homes.isLinked(home) || until + maxClockErrorMs < clock.wallNow()
      ? []
      : homes.at(home),
  );
  const update = async (home: Home): Promise<void> => {
    const replica = replicaIn(home, parts);
    const keys = await Promise.all(prefixes.flatMap((prefix) => [root.keys(prefix), replica.keys(prefix)]));
    await copyAll([...new Set(keys.flat())], root, replica);
  };
  const absent: string[] = [];
  await askEach(registered, update, onAbsent ?? ((name) => absent.push(name)));
  if (absent.length === 0) return;
  const advice =
    'The change is in force everywhere else. A home with mirrorAccess gets it when it reaches the root. If it is cut off and serves clients, repeat this on one of its nodes.';
  throw homesAbsent(absent, advice);
}

/** Keeps the replica of this node's home up to date. */
export class LedgerReplica {
  readonly ledger: Ledger;
  readonly leads: Leads;
  /** Resolves when this node first knows whether the root answers. */
  readonly ready: Promise<unknown>;
  readonly #home: string;
  readonly #key: string;
  readonly #root: Ledger;
  readonly #parts: ReplicaParts;
  readonly #alarm: Alarm;
  /** The keys whose entries differ between this node's copies of the two ledgers. */
  readonly #differing = new Set<string>();
  #isCopying = false;

  constructor(home: Home, root: Ledger, parts: ReplicaParts) {
    this.ledger = replicaIn(home, parts);
    this.leads = new Leads(this.ledger, parts.clock);
    this.#home = home.name;
    this.#key = registrationPrefix + home.name;
    this.#root = root;
    this.#parts = parts;
    this.#alarm = new Alarm(parts.clock, () => this.#look());
    parts.stopping.addEventListener('abort', () => this.#alarm.cancel());
    for (const key of root.copy.keys()) this.#compare(key);
    for (const one of [root, this.ledger]) one.onChange((key) => this.#compare(key));
    this.ready = root.confirm();
    this.#lookIn(0);
  }

  /** Whether this node goes by the replica now. */
  get isInUse(): boolean {
    const { clock, policies } = this.#parts;
    const registration = this.ledger.copy.get(this.#key);
    if (!this.#root.isAway || registration === undefined || registration.until <= clock.wallNow()) return false;
    // A node among the `hosts` of a kind needs the root's rules to tell whose tokens it accepts.
    return !policies.directory.areHostsUnread || registration.hosts?.includes(policies.self) === false;
  }

  #compare(key: string): void {
    if (key.startsWith(registrationPrefix)) return;
    if (isSameEntry(this.#root.copy.get(key), this.ledger.copy.get(key))) this.#differing.delete(key);
    else {
      this.#differing.add(key);
      this.#lookIn(0);
    }
  }

  #lookIn(ms: number): void {
    const { clock, stopping } = this.#parts;
    if (!stopping.aborted) this.#alarm.setBy(clock.now() + ms);
  }

  async #look(): Promise<void> {
    this.#lookIn(lookMs);
    if (!(await this.#confirmBoth()) || this.#isCopying) return;
    this.#isCopying = true;
    await this.#catchUp().catch(reportUnless(this.#parts.onError, 'mirroring revocations', isExpected));
    this.#isCopying = false;
  }

  /** Resolves with whether both groups have answered. */
  async #confirmBoth(): Promise<boolean> {
    await Promise.all([this.#root.confirm(), this.ledger.confirm()]);
    return !this.#root.isAway && !this.ledger.isAway;
  }

  async #catchUp(): Promise<void> {
    const root = this.#root;
    const key = this.#key;
    if (this.#renewalOf(root.copy.get(key)) !== undefined) await root.update(key, (entry) => this.#renewalOf(entry));
    const isRenewed = !isSameEntry(root.copy.get(key), this.ledger.copy.get(key));
    if (isRenewed && !(await this.#confirmBoth())) return;
    await copyAll([...this.#differing], root, this.ledger);
    if (isRenewed) await this.ledger.copyFrom(root, key);
    if (this.#differing.size > 0) this.#lookIn(againMs);
  }

  /** Returns undefined if the registration can stay as it is. */
  #renewalOf(entry: Entry | undefined): Entry | undefined {
    const { clock, policies } = this.#parts;
    if (policies.directory.areHostsUnread) return undefined;
    const hosts = [...new Set([...policies.directory.hosts.values()].flat())].sort();
    const needed = clock.wallNow() + maxWithoutRootMs;
    if (entry !== undefined && entry.until >= needed && entry.hosts?.join() === hosts.join()) return undefined;
    return { home: this.#home, hosts, until: Math.max(needed + spareMs, entry?.until ?? 0) };
  }
}
