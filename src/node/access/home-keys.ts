/**
 * The tokens of a home other than the root. Its keys and revocations are in its own ledger, so it needs no link.
 *
 * Revocations, bans and rotations are written to the root, which does not know who is in reach. The nodes of the home apply
 * each of them once to its ledger, where it outlasts a restart without the link. Until then it is *due*, and every node
 * that has heard of it acts as if it were applied.
 */
import { reportUnless } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { within } from '../../base/runtime/waiting.ts';
import { isExpected } from '../../protocols/store/client/client.ts';
import { banPrefix } from '../../work/endings/bans.ts';
import type { Home, Homes } from '../../work/homes/homes.ts';
import { type Entry, type Ledger, type LedgerParts, raised, retires, rotationPrefix, subjectPrefix } from './ledger.ts';
import { Signer, type SignerParts } from './signer.ts';

interface HomeKeysParts extends Omit<LedgerParts, 'coordination'>, SignerParts {
  readonly homes: Pick<Homes, 'own'>;
  readonly stopping: AbortSignal;
}

/** Events bring the changes of the root. This interval only renews a watch that has ended, and repeats failed writes. */
const lookMs = 10_000;
/** The longest wait for a root that may have just been cut off. */
const patienceMs = 1_000;
/** A node stops watching another home after this long without its tokens, so that it can cease to follow that group. */
const idleMs = 60_000;
const appliedAtOnce = 32;

/** Returns a home's next entry for a ban of the root, or undefined if it has applied that one. */
export const adoptedBan = (entry: Entry, here: Entry | undefined): Entry | undefined =>
  (entry.at ?? 0) > (here?.rootAt ?? 0) ? { ...entry, rootAt: entry.at } : undefined;

export class HomeKeys {
  readonly name: string;
  readonly ledger: Ledger;
  readonly signer: Signer;
  readonly #root: Ledger;
  readonly #parts: HomeKeysParts;
  readonly #isOwn: boolean;
  /** The keys of the root's entries that are due. Each check of a token reads all rotations, so they are apart. */
  readonly #due = { revocations: new Set<string>(), rotations: new Set<string>() };
  readonly #alarm: Alarm;
  #firstLook: Promise<void> | undefined;
  #applying: Promise<void> | undefined;

  constructor(home: Home, ledger: Ledger, root: Ledger, parts: HomeKeysParts) {
    this.name = home.name;
    this.ledger = ledger;
    this.signer = new Signer(parts);
    this.#root = root;
    this.#parts = parts;
    this.#isOwn = home.name === parts.homes.own?.name;
    this.#alarm = new Alarm(parts.clock, () => this.#look());
    parts.stopping.addEventListener('abort', () => this.#alarm.cancel());
    for (const key of root.copy.keys()) this.#compare(key);
    for (const one of [root, ledger]) one.onChange((key) => this.#compare(key));
  }

  /** Begins to follow the root. Resolves when its ledger was read once, or is out of reach. */
  follow(): Promise<void> {
    this.#firstLook ??= within(this.#parts.clock, patienceMs, this.#look());
    return this.#firstLook;
  }

  /** Applies what is due for these keys, and all rotations, so that they do not end the token that is granted next. */
  async catchUp(...keys: readonly string[]): Promise<void> {
    if (this.#firstLook === undefined) await this.follow();
    else if (!this.#root.isAway) await within(this.#parts.clock, patienceMs, this.#root.confirm());
    for (const one of [...this.#due.rotations, ...keys]) await this.#apply(one);
  }

  /** Reports whether something that is due ends a token with this signing key and these entries. */
  willEnd(signingKey: Entry, ...keys: readonly string[]): boolean {
    const now = this.#parts.clock.wallNow();
    const rotations = [...this.#due.rotations].flatMap((key) => this.#root.copy.get(key) ?? []);
    return (
      keys.some((key) => this.#due.revocations.has(key)) ||
      rotations.some((rotation) => retires(rotation, signingKey) && (rotation.keysUntil ?? 0) <= now)
    );
  }

  /** Returns the entry of a ban that is in force for this home. */
  banAt(key: string): Entry | undefined {
    const here = this.ledger.copy.get(key);
    return this.#dueOf(key, here) ?? here;
  }

  async #look(): Promise<void> {
    if (this.#parts.stopping.aborted) return;
    if (!this.#isOwn && this.#parts.clock.now() - this.ledger.askedAt > idleMs) {
      this.#firstLook = undefined;
      return this.ledger.rest();
    }
    this.#alarm.set(this.#parts.clock.now() + lookMs);
    await Promise.all([this.#root.confirm(), this.#isOwn && this.ledger.confirm().then(() => this.#applyAll())]);
  }

  /** Returns the root's entry if it is due, given the home's entry of the same key. */
  #dueOf(key: string, here: Entry | undefined): Entry | undefined {
    const entry = this.#root.copy.get(key);
    if (entry === undefined || entry.until <= this.#parts.clock.wallNow()) return undefined;
    if (key.startsWith(subjectPrefix) || key.startsWith(banPrefix))
      return (entry.at ?? 0) > (here?.rootAt ?? 0) ? entry : undefined;
    return here === undefined && (entry.home === this.name || key.startsWith(rotationPrefix)) ? entry : undefined;
  }

  #setOf(key: string): Set<string> {
    return key.startsWith(rotationPrefix) ? this.#due.rotations : this.#due.revocations;
  }

  #compare(key: string): void {
    if (this.#dueOf(key, this.ledger.copy.get(key)) === undefined) this.#setOf(key).delete(key);
    else {
      this.#setOf(key).add(key);
      this.#applyAll();
    }
  }

  #applyAll(): void {
    // Before the first read of the home's ledger, everything seems due.
    if (!this.#isOwn || !Number.isFinite(this.ledger.confirmedAt)) return;
    this.#applying ??= this.#applyInBatches()
      .catch(reportUnless(this.#parts.onError, 'applying revocations', isExpected))
      .then(() => {
        this.#applying = undefined;
      });
  }

  async #applyInBatches(): Promise<void> {
    const { rotations, revocations } = this.#due;
    while (rotations.size + revocations.size > 0) {
      const batch = rotations.size > 0 ? rotations.values().take(1) : revocations.values().take(appliedAtOnce);
      await Promise.all([...batch].map((key) => this.#apply(key)));
    }
  }

  /** Other nodes of the home do the same, so the home's entry is read again, and not taken from the copy. */
  async #apply(key: string): Promise<void> {
    const { ledger } = this;
    if (!this.#setOf(key).has(key)) return;
    if (key.startsWith(rotationPrefix)) {
      const rotation = this.#dueOf(key, await ledger.read(key));
      if (rotation !== undefined) await ledger.rotate(key, rotation);
    } else {
      await ledger.update(key, (here) => {
        const entry = this.#dueOf(key, here);
        if (entry?.at === undefined) return entry;
        if (key.startsWith(banPrefix)) return adoptedBan(entry, here);
        return { ...raised(here, this.#parts.clock.wallNow(), entry.until), rootAt: entry.at };
      });
    }
    // The copy must show the change before it ceases to be due.
    await ledger.confirm();
    if (ledger.isAway) throw new QuorateError('NO_QUORUM', `The validators of the home '${this.name}' do not answer.`);
    this.#compare(key);
  }
}
