/** What the agents of this node last threw. It is only in memory, so that a failing read costs no commit. */
import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import { isQuorateError, messageOf } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import type { AgentError } from '../../api/agents.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';
import { hostId } from './requests.ts';
import type { WakeFailures } from './wake-failures.ts';

interface Parts {
  readonly clock: Clock;
  readonly hosts: KindHosts;
  readonly failures: WakeFailures;
  readonly messaging: Pick<LocalMessaging, 'callAt'>;
}

const maxAgents = 10_000;
const askMs = 1_000;
const errorSchema = v.object({ at: v.number(), where: v.string(), message: v.string() });
const forgetRequest = v.object({ id: v.string(), isPrefix: v.boolean() });

export class LastErrors {
  readonly #parts: Parts;
  readonly #errors = new Map<AgentId, AgentError>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  note(id: AgentId, where: string, error: unknown): void {
    const message = messageOf(error).slice(0, 512).toWellFormed();
    keepNewest(this.#errors, id, { at: this.#parts.clock.wallNow(), where, message }, maxAgents);
  }

  /** What other nodes may ask. */
  readonly methods = {
    lastError: (id: unknown): AgentError | undefined => this.#errors.get(id as AgentId),
    forgetErrors: (request: unknown): void => {
      const { id, isPrefix } = v.parse(forgetRequest, request);
      for (const one of isPrefix ? this.#errors.keys() : [id]) if (one.startsWith(id)) this.#errors.delete(one);
      this.#parts.failures.forget((one) => (isPrefix ? one.startsWith(id) : one === id));
    },
  };

  /** Resolves with the latest error that any host remembers. */
  async find(kind: string, id: AgentId): Promise<AgentError | undefined> {
    const answers = await this.#ask(this.#hostsOf(kind), 'lastError', id);
    return answers.filter((answer) => v.is(errorSchema, answer)).sort((a, b) => b.at - a.at)[0];
  }

  forget(kind: string, request: v.InferOutput<typeof forgetRequest>): void {
    const nodes = new Set([...this.#hostsOf(kind), ...this.#parts.failures.nodes()]);
    // This node may have a failure that it has not shared yet.
    this.methods.forgetErrors(request);
    void this.#ask([...nodes], 'forgetErrors', request);
  }

  #hostsOf(kind: string): NodeId[] {
    return this.#parts.hosts.of(kind).map(({ node }) => node);
  }

  /** A node that does not answer is left out. */
  #ask(nodes: readonly NodeId[], method: string, message: unknown): Promise<unknown[]> {
    const { messaging } = this.#parts;
    const asking = nodes.map(async (node) => messaging.callAt(node, hostId, message, { method, timeoutMs: askMs }));
    return Promise.all(asking.map((answer) => answer.catch(ignoring(isQuorateError))));
  }
}
