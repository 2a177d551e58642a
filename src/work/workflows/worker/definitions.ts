/** The workflows that this process defines. */

import * as v from 'valibot';
import type { ChainLimits } from '../../../base/chain.ts';
import { checkCall, checked, functionOf, wholeFrom } from '../../../base/checks/arguments.ts';
import { copies, type WatchCopies } from '../../../base/copies.ts';
import { QuorateError } from '../../../base/errors.ts';
import { forwarded } from '../../../base/forwarding.ts';
import { type Fill, isNearlyFull } from '../../../base/reporting/caps.ts';
import type { Semaphore } from '../../../base/runtime/semaphore.ts';
import { heapLimitBytes } from '../../../base/runtimes.ts';
import { givenName } from '../../../protocols/store/store.ts';
import { maxServed, versionsCap } from '../journal/worker-commands.ts';
import type { MeshFlow } from '../mesh-flow.ts';
import { type PatchList, patchList } from '../patches.ts';
import { chainOption } from '../run/chain-limits.ts';
import type { WorkflowOptions } from '../workflows.ts';

export interface Definition {
  readonly name: string;
  readonly version: number;
  readonly since: number;
  readonly keepMs: number | undefined;
  readonly optimistic: boolean;
  readonly patches: PatchList;
  readonly limits: ChainLimits | undefined;
  readonly slots: Semaphore;
  readonly waitingInMemory: number;
  readonly code: (flow: MeshFlow, input: never) => unknown;
}

/**
 * Waiting runs of one workflow that a process keeps in memory (`waitingInMemory`), or two for each MiB of a heap below
 * 1 GiB. The others stay in storage.
 * @limit Workflows
 */
const usualWaitingInMemory = 2_000;
/** A run takes about 40 KB, so those of one workflow fill less than a tenth of the heap. */
const heapBytesPerRun = 512 * 1024;
const defaultWaitingInMemory = (): number =>
  Math.min(usualWaitingInMemory, Math.ceil(heapLimitBytes() / heapBytesPerRun));

const versions = wholeFrom(1, Number.MAX_SAFE_INTEGER);
const isRetention = (ms: unknown): boolean =>
  ms === Number.POSITIVE_INFINITY || (Number.isSafeInteger(ms) && (ms as number) >= 1_000);
const definitionArguments = v.object({
  name: givenName,
  code: functionOf(),
  version: v.optional(versions, 1),
  since: v.optional(versions),
  concurrency: v.optional(wholeFrom(1, 10_000), 100),
  waitingInMemory: v.optional(wholeFrom(1, 1_000_000), defaultWaitingInMemory),
  keepMs: v.optional(v.custom<number>(isRetention, 'must be a whole number of at least 1000, or Infinity')),
  optimistic: v.optional(v.boolean('must be true or false'), false),
  patches: patchList,
  chain: chainOption,
  replace: v.optional(v.boolean('must be true or false'), false),
});

export interface SlotKeeper {
  newSlots(count: number, workflow: string): Semaphore;
  onCopiesChanged?(workflow: string): void;
}

export class Definitions {
  readonly #keeper: SlotKeeper;
  readonly #all = new Set<Definition>();
  readonly #byName = new Map<string, readonly Definition[]>();
  /** The workflows that have nearly too many versions. */
  readonly #fills = new Map<string, Fill>();

  constructor(keeper: SlotKeeper) {
    this.#keeper = keeper;
  }

  get all(): ReadonlySet<Definition> {
    return this.#all;
  }

  versionsOf(workflow: string): readonly Definition[] {
    return this.#byName.get(workflow) ?? [];
  }

  find(workflow: string, version: number): Definition | undefined {
    return this.versionsOf(workflow).find((one) => one.since <= version && version <= one.version);
  }

  fills(): Iterable<Fill> {
    return this.#fills.values();
  }

  /** Returns the new definition, and those that it has replaced. */
  add(name: string, code: Definition['code'], options: WorkflowOptions): readonly [Definition, readonly Definition[]] {
    const given = checkCall('define', definitionArguments, options, { name, code });
    const { version, since = version, concurrency, keepMs, optimistic, patches, replace } = given;
    checked(v.object({ since: wholeFrom(1, version) }), { since });
    const others = this.versionsOf(name);
    if (forwarded in code && others.some((one) => !(forwarded in one.code)))
      throw new QuorateError('ALREADY_EXISTS', `The node's own code defines '${name}'. Serve another name.`, { name });
    const replaced = others.filter((one) => one.since <= version && since <= one.version);
    const [same] = replaced;
    if (same !== undefined && !replace) {
      const text = `This process already defines version ${same.version} of workflow '${name}'. Give the new code a different 'version', or pass 'replace: true'.`;
      throw new QuorateError('ALREADY_EXISTS', text, { name, version: same.version });
    }
    if (others.length - replaced.length >= maxServed) {
      const text = `A process can define at most ${maxServed} versions of workflow '${name}'. ${versionsCap.advice}`;
      throw new QuorateError('LIMIT_EXCEEDED', text, { limit: maxServed });
    }
    // The steps that the old code has begun still count.
    same?.slots.resize(concurrency);
    const added = {
      name,
      version,
      since,
      keepMs,
      optimistic,
      patches,
      limits: given.chain,
      code,
      waitingInMemory: given.waitingInMemory,
      slots: same?.slots ?? this.#keeper.newSlots(concurrency, name),
    };
    if (copies in code) {
      (code[copies] as WatchCopies)((count) => {
        added.slots.resize(concurrency * count);
        if (this.#all.has(added)) this.#keeper.onCopiesChanged?.(name);
      });
    }
    for (const former of replaced) this.#all.delete(former);
    this.#all.add(added);
    this.#index(name, [...others, added]);
    return [added, replaced];
  }

  /** Returns false if it was removed or replaced before. */
  remove(definition: Definition): boolean {
    if (!this.#all.delete(definition)) return false;
    this.#index(definition.name, this.versionsOf(definition.name));
    return true;
  }

  #index(workflow: string, candidates: readonly Definition[]): void {
    const defined = candidates.filter((one) => this.#all.has(one));
    if (defined.length === 0) this.#byName.delete(workflow);
    else this.#byName.set(workflow, defined);
    const fill = { ...versionsCap, of: workflow, used: defined.length };
    if (isNearlyFull(fill)) this.#fills.set(workflow, fill);
    else this.#fills.delete(workflow);
  }
}
