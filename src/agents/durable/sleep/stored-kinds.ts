/**
 * Asks the validators about a kind of which this node has heard no host. They keep a description of each kind that
 * sleeps, so durable work can tell an agent whose hosts are away from a mistaken id.
 */
import { reportUnless } from '../../../base/catching.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import type { UnheardKinds } from '../../../protocols/messaging/local.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, parseReply } from '../../../protocols/store/store.ts';
import { resendForever } from '../../../work/workflows/flow/claims.ts';
import { inRun } from '../../../work/workflows/run/tenure.ts';
import { backlogSchema } from '../../shared/states/commands.ts';
import type { SleepingKinds } from './kinds.ts';
import type { Supervised } from './waker.ts';

interface StoredKindsParts {
  readonly client: CommandClient;
  readonly kinds: SleepingKinds;
  readonly registry: Pick<LocalRegistry, 'lookup'>;
  readonly supervised: Supervised;
  readonly onError: (error: unknown, where: string) => void;
}

export class StoredKinds implements UnheardKinds {
  readonly #parts: StoredKindsParts;
  readonly #asking = new Map<string, Promise<void>>();

  constructor(parts: StoredKindsParts) {
    this.#parts = parts;
  }

  learn(id: AgentId): Promise<void> | undefined {
    const { registry, supervised, onError } = this.#parts;
    const kind = kindOfId(id);
    if (kind === '' || this.#isHeard(kind) || registry.lookup(id) !== undefined || supervised.runs(id))
      return undefined;
    return this.#asking.getOrInsertComputed(kind, () =>
      this.#parts.client
        .retry((options) => this.#ask(kind, options), resendForever)
        .catch(reportUnless(onError, `looking up the kind '${kind}'`))
        .finally(() => this.#asking.delete(kind)),
    );
  }

  learnInRun(id: AgentId): Promise<void> | undefined {
    return inRun.getStore() === undefined ? undefined : this.learn(id);
  }

  #isHeard(kind: string): boolean {
    const { kinds } = this.#parts;
    return kinds.has(kind) || kinds.hosts.of(kind).length > 0;
  }

  async #ask(kind: string, options: OrderingOptions): Promise<void> {
    if (this.#isHeard(kind)) return;
    const answer = await this.#parts.client.query({ kind: 'states.backlog', of: kind }, options);
    // The validators refuse a name that no kind can have.
    if (answer.ok && parseReply(backlogSchema, answer.value).description !== undefined) this.#parts.kinds.assume(kind);
  }
}
