/**
 * Compares the holdings in a home with their stand-ins, and repairs what differs. Every repair may be repeated, so each
 * node does that for its own home. The validators of a restored root also do it for the homes that the root awaits.
 */
import { ignoring, reportUnless } from '../../../base/catching.ts';
import { type Finding, fail } from '../../../base/reporting/finding.ts';
import { graceTopic } from '../../../protocols/coordination/primitives/locks/grace.ts';
import {
  type CommandClient,
  type Following,
  isExpected,
  isReleased,
  parseReply,
  unwrap,
} from '../../../protocols/store/store.ts';
import type { Home, Homes } from '../../homes/homes.ts';
import type { StandInRequest } from '../flow/stand-in-requests.ts';
import {
  awaitedPage,
  type Belief,
  beliefsPage,
  delegationReply,
  pageSize,
  replacedTopic,
  standInWorkflow,
  standingsReply,
} from '../journal/stand-in-commands.ts';
import type { Workflows } from '../workflows.ts';
import { repairOf } from './stand-in-repairs.ts';

/** How often a node compares its own home, and a validator an awaited one. Milliseconds. */
const ownMs = 10_000;
const awaitedMs = 2_000;

const beliefsIn = (client: CommandClient, signal: AbortSignal) =>
  client.pages({ kind: 'standIns.list' }, beliefsPage, ({ beliefs }) => beliefs[pageSize - 1]?.id, { signal });

export class StandInReconciler {
  readonly #homes: Homes;
  readonly #workflows: Workflows;
  readonly #following: Following[] = [];
  readonly #awaited = new Map<string, Following>();
  /** The homes for which the root withholds its locks, although the former leases have run out. */
  #overdue: readonly string[] = [];
  /** Counts the signs that a grace period may have begun. */
  #signs = 0;
  /** That count, when the root last had no grace period. */
  #settledAt: number | undefined;
  #unsubscribe: (() => void) | undefined;

  constructor(homes: Homes, workflows: Workflows) {
    this.#homes = homes;
    this.#workflows = workflows;
  }

  start(): void {
    const { root, own } = this.#homes;
    if (own !== undefined && !this.#homes.hasRoot) {
      this.#following.push(this.#follow(own, [], awaitedMs, (signal) => this.#giveUpAll(own, signal)));
      return;
    }
    const onSign = (): void => void this.#signs++;
    this.#unsubscribe = root.store.client.subscribe(graceTopic, { onEvent: onSign, onGap: onSign });
    this.#following.push(this.#follow(root, [graceTopic], awaitedMs, (signal) => this.#readAwaited(signal)));
    if (own === undefined) return;
    this.#following.push(
      this.#follow(own, [graceTopic, replacedTopic], ownMs, (signal) => this.#reconcile(own, signal)),
    );
  }

  stop(): void {
    this.#unsubscribe?.();
    for (const following of [...this.#following, ...this.#awaited.values()]) following.stop();
  }

  findings(): Finding[] {
    const [first] = this.#overdue;
    if (first === undefined) return [];
    const more = this.#overdue.length > 1 ? ` and ${this.#overdue.length - 1} more` : '';
    const found = `the restored root grants no lock until it knows those of the home '${first}'${more}`;
    return [
      fail('locks', found, `Start or connect its nodes. If it is gone for good, run 'quorate homes forget ${first}'.`),
    ];
  }

  #follow({ store }: Home, topics: string[], everyMs: number, read: (signal: AbortSignal) => Promise<void>): Following {
    const onError = reportUnless(store.onError, 'comparing the stand-ins of a home', isExpected, isReleased);
    return store.client.follow({ topics, everyMs, read, onError });
  }

  async #readAwaited(signal: AbortSignal): Promise<void> {
    const { root } = this.#homes;
    const { client } = root.store;
    const signs = this.#signs;
    if (signs === this.#settledAt) return;
    const { replica } = root.coordination.status();
    const query = { kind: 'standIns.awaited' };
    const pages = await Array.fromAsync(
      client.pages(query, awaitedPage, (page) => page?.homes[pageSize - 1], { signal }),
    );
    signal.throwIfAborted();
    const names = new Set(pages.flatMap((page) => page?.homes ?? []));
    this.#overdue = pages[0]?.isOverdue ? [...names] : [];
    if (pages[0] === undefined) this.#settledAt = signs;
    for (const [name, following] of this.#awaited) if (!names.has(name) && this.#awaited.delete(name)) following.stop();
    for (const name of replica === undefined ? [] : names.difference(this.#awaited))
      this.#awaited.set(
        name,
        this.#follow(root, [], awaitedMs, (over) => this.#report(name, over)),
      );
  }

  async #report(name: string, signal: AbortSignal): Promise<void> {
    const { term } = await this.#standingsOf([], signal);
    const home = this.#homes.at(name);
    const isReady = home.link !== undefined || (await this.#compare(home, signal, term));
    if (isReady)
      unwrap(await this.#homes.root.store.client.repeat({ kind: 'standIns.report', home: name, term }, { signal }));
  }

  /** A member that has become a linked site loses what its runs have held in the root, and can take nothing more. */
  async #giveUpAll({ store: { client } }: Home, signal: AbortSignal): Promise<void> {
    let isDone = true;
    for await (const { beliefs } of beliefsIn(client, signal)) {
      for (const { id, state } of beliefs) {
        if (state === 'answered') continue;
        // A displaced run asks again, and fails with the next answer.
        isDone = false;
        const repair = state === 'holds' || state === 'unconfirmed' ? 'displace' : 'answer';
        unwrap(await client.repeat({ kind: `standIns.${repair}`, id }, { signal }));
      }
    }
    if (isDone) this.stop();
  }

  async #reconcile(own: Home, signal: AbortSignal): Promise<void> {
    if (!this.#homes.isForgotten(own.name)) await this.#compare(own, signal);
  }

  /** Resolves with true if the home is fenced for the term `awaitedIn`, and the root has every lock that its runs act on. */
  async #compare(home: Home, signal: AbortSignal, awaitedIn?: number): Promise<boolean> {
    const { client } = home.store;
    const root = this.#homes.root.store.client;
    let isReady = true;
    for await (const { fence, isInGrace, beliefs } of beliefsIn(client, signal)) {
      // A stand-in may still be acting on what it has read in the home's former group.
      if (isInGrace || (beliefs.length === 0 && awaitedIn === undefined)) return false;
      // The oldest runs get their stand-ins, and so their places in a queue, first.
      const sorted = beliefs.toSorted((a, b) => a.run - b.run);
      const { term, isInGrace: mayReclaim, standings } = await this.#standingsOf(sorted, signal);
      if (fence !== term) unwrap(await client.repeat({ kind: 'standIns.fence', before: fence, term }, { signal }));
      isReady &&= fence === awaitedIn;
      const repairing = standings.map(async (standing, at) => {
        const belief = sorted[at] as Belief;
        const { id, state } = belief;
        const repair = repairOf(belief, standing, mayReclaim);
        const isGranted = typeof standing === 'number';
        if (state === 'holds' && !isGranted && repair !== 'confirm') isReady = false;
        if (repair === 'start') await this.#startStandIn(home, belief, signal);
        else if (repair === 'confirm')
          unwrap(
            await client.repeat({ kind: 'standIns.answer', id, token: isGranted ? standing : 1, term }, { signal }),
          );
        else if (repair !== undefined)
          unwrap(await (repair === 'reclaim' ? root : client).repeat({ kind: `standIns.${repair}`, id }, { signal }));
      });
      await Promise.all(repairing);
    }
    return isReady;
  }

  async #standingsOf(beliefs: readonly Belief[], signal: AbortSignal) {
    const query = { kind: 'standIns.states', ids: beliefs.map(({ id }) => id) };
    return parseReply(standingsReply, unwrap(await this.#homes.root.store.client.query(query, { signal })));
  }

  async #startStandIn({ store: { client } }: Home, { id, holding, state }: Belief, signal: AbortSignal): Promise<void> {
    const found = parseReply(
      delegationReply,
      unwrap(await client.query({ kind: 'standIns.get', holding }, { signal })),
    );
    if (found.request === undefined) return;
    const request = await client.loadValue<StandInRequest>(found.request, { signal });
    // The code has been told that it has the lock, so it can no longer be refused.
    const options = state === 'waits' ? request.options : { ...request.options, wait: true };
    await this.#workflows
      .start(standInWorkflow, { ...request, options }, { id, signal })
      .catch(ignoring('ALREADY_EXISTS'));
  }
}
