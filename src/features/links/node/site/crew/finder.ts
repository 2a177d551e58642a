/**
 * Decides where to dial for the neighbours that this device lacks: where a beacon has announced them, where they were
 * last time, where the options say, and where another neighbour has them.
 *
 * It works in *rounds*, which grow rarer while nothing changes, and end when all are connected. A round costs the same
 * in a crew of any size.
 */
import { reportUnless } from '../../../../../base/catching.ts';
import { QuorateError, stopped } from '../../../../../base/errors.ts';
import { Alarm } from '../../../../../base/runtime/alarm.ts';
import { backoffDelay } from '../../../../../base/runtime/backoff.ts';
import { delay } from '../../../../../base/runtime/clock.ts';
import { within } from '../../../../../base/runtime/waiting.ts';
import type { Beacon } from '../../../../../p2p/link/lan.ts';
import type { LinkTransport } from '../../../../../p2p/link/transport.ts';
import { digestOf } from '../../../wire/keys.ts';
import { maxCrewSize } from '../../../wire/roster.ts';
import { maxNearbyAddresses } from '../../../wire/shapes.ts';
import type { SideParts } from '../../side.ts';
import type { StoredUplink } from '../stored-uplink.ts';
import type { Crew } from './crew.ts';
import type { Greeted } from './handshake.ts';
import { whereAre } from './requests.ts';

const firstRoundMs = 1_000;
/**
 * The pause between a device's searches for an absent neighbour. It doubles up to this, and is longer in a crew of more
 * than eight, where others search too.
 * @limit Links
 */
const lastRoundMs = 30_000;
const namesPerRound = 8;
/** Of two that find each other, the one with the later name waits this long, so that they rarely both dial. */
const turnMs = 300;
const nextAddressMs = 250;

export interface FinderParts extends SideParts {
  readonly site: string;
  readonly crew: Crew;
  readonly stored: StoredUplink;
  readonly transport: LinkTransport;
  readonly configured: readonly string[];
  readonly usesMulticast: boolean;
  /** Resolves with the name of the site at an address, if it has answered. Never rejects. */
  readonly dial: (address: string) => Promise<string | undefined>;
}

/** Returns by how much a crew stretches its pauses, so that a device has no more to do than in one of eight. */
export const stretchOf = (crew: Crew): number => Math.max(1, crew.names().length / 7);

export class Finder {
  readonly #parts: FinderParts;
  readonly #stopping = new AbortController();
  readonly #nextRound: Alarm;
  readonly #dialling = new Set<string>();
  /** Who has answered last at each configured address. */
  readonly #namesAt = new Map<string, string>();
  #remembered: Map<string, readonly string[]> | undefined;
  #beacon: (Beacon & { readonly group: string }) | undefined;
  #rounds = 0;
  #turn = 0;

  constructor(parts: FinderParts) {
    this.#parts = parts;
    this.#nextRound = new Alarm(parts.clock, () => this.#round(namesPerRound));
  }

  get problem(): string | undefined {
    return this.#beacon?.problem;
  }

  stop(): void {
    this.#stopping.abort(stopped());
    this.#nextRound.cancel();
    this.#beacon?.stop();
  }

  /** Call it when the roster has changed. */
  review(): void {
    const { crew, transport, site, usesMulticast } = this.#parts;
    const roster = crew.identity && crew.roster;
    const group = roster && usesMulticast ? digestOf('crew', roster.hub, roster.crew).slice(0, 22) : undefined;
    if (this.#stopping.signal.aborted) return;
    if (group !== this.#beacon?.group) {
      this.#beacon?.stop();
      const onHeard = (name: string, addresses: readonly string[]): void => void this.#reach(name, addresses);
      this.#beacon =
        group === undefined ? undefined : Object.assign(transport.beacon({ group, name: site, onHeard }), { group });
      this.#beacon?.search();
    }
    if (roster !== undefined && this.#remembered === undefined) this.#round(maxCrewSize);
    this.hurry();
  }

  /** Call it when a neighbour has come or gone, because others may have too. */
  hurry(): void {
    this.#rounds = 0;
    if (!this.#stopping.signal.aborted) this.#nextRound.setBy(this.#parts.clock.now() + this.#pauseMs());
  }

  /** Stores the addresses of a neighbour that has connected, if they are new. */
  remember({ name, addresses }: Greeted): void {
    const known = this.#remembered?.get(name) ?? [];
    if (addresses.every((address) => known.includes(address))) return;
    const all = [...new Set([...addresses, ...known])].slice(0, maxNearbyAddresses);
    this.#remembered?.set(name, all);
    this.#parts.stored.remember(name, all).catch(this.#report);
  }

  readonly #report = (error: unknown): undefined =>
    reportUnless(this.#parts.onError, 'finding neighbours', QuorateError)(error);

  #pauseMs(): number {
    const { crew, rng } = this.#parts;
    return backoffDelay(this.#rounds, firstRoundMs, lastRoundMs) * stretchOf(crew) * (0.75 + rng.float() / 2);
  }

  #round(most: number): void {
    const { crew, links, configured, clock } = this.#parts;
    const absent = crew.reachable().filter((name) => !links.isUp(name));
    if (absent.length === 0) return;
    this.#rounds += 1;
    this.#nextRound.set(clock.now() + this.#pauseMs());
    this.#beacon?.announce();
    for (const address of configured) {
      const name = this.#namesAt.get(address);
      if (name === undefined || absent.includes(name)) void this.#dial(address);
    }
    const chosen = absent.slice(0, most).map(() => absent[this.#turn++ % absent.length] as string);
    this.#lookFor(chosen).catch(this.#report);
  }

  async #lookFor(names: string[]): Promise<void> {
    const { crew, links, stored, rng } = this.#parts;
    const { signal } = this.#stopping;
    this.#remembered ??= await stored.remembered({ signal });
    for (const name of names) void this.#reach(name, this.#remembered.get(name) ?? []);
    const connected = crew.reachable().filter((name) => links.isUp(name));
    const asked = connected[rng.below(Math.max(1, connected.length))];
    for (const [name, addresses] of asked === undefined ? [] : await links.ask(asked, whereAre, { names }, { signal }))
      if (names.includes(name)) void this.#reach(name, addresses);
  }

  /** A name that the roster lacks is dialled too, as it may have a newer one. */
  async #reach(name: string, addresses: readonly string[]): Promise<void> {
    const { site, links, clock } = this.#parts;
    if (name === site || links.isUp(name) || addresses.length === 0) return;
    if (name < site) await delay(clock, turnMs, this.#stopping.signal);
    for (const address of addresses) if (!links.isUp(name)) await within(clock, nextAddressMs, this.#dial(address));
  }

  async #dial(address: string): Promise<void> {
    const { dial, configured } = this.#parts;
    if (this.#dialling.has(address) || this.#dialling.size >= 2 * maxCrewSize || this.#stopping.signal.aborted) return;
    this.#dialling.add(address);
    const name = await dial(address);
    this.#dialling.delete(address);
    if (name !== undefined && configured.includes(address)) this.#namesAt.set(address, name);
  }
}
