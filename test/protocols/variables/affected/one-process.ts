/** Real registry and messaging of one process on virtual time, and an audience over them. */

import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { HybridClock } from '../../../../src/base/runtime/hlc.ts';
import { SimulatedWorld } from '../../../../src/p2p/simulated/world.ts';
import { LocalMessaging } from '../../../../src/protocols/messaging/local.ts';
import type { CallContext } from '../../../../src/protocols/messaging/messaging.ts';
import { LocalRegistry } from '../../../../src/protocols/registry/local-registry.ts';
import type { Registration } from '../../../../src/protocols/registry/registry.ts';
import {
  AffectedNotifier,
  type AffectedNotifierOptions,
  type AffectedNotifierTools,
} from '../../../../src/protocols/variables/affected/affected-notifier.ts';
import type { ValueChange } from '../../../../src/protocols/variables/affected/notice-queue.ts';
import type { VariableNotice } from '../../../../src/protocols/variables/variables.ts';

const self = 'me' as NodeId;

export class OneProcess {
  readonly world = new SimulatedWorld({ seed: 1 });
  readonly errors: string[] = [];
  readonly registry: LocalRegistry;
  readonly messaging: LocalMessaging;
  readonly #tools: AffectedNotifierTools;
  definers: readonly NodeId[] = [self];
  present: ValueChange | undefined = { value: 0, agreed: false };

  constructor() {
    const { clock } = this.world;
    const hlc = new HybridClock(() => clock.wallNow());
    const onError = (error: unknown, where: string): void => {
      this.errors.push(`${where}: ${error instanceof Error ? error.message : String(error)}`);
    };
    this.registry = new LocalRegistry({
      self,
      zone: 'here',
      hlc,
      rng: seededRng(1),
      maxAgents: 1_000,
      onListenerError: onError,
    });
    this.messaging = new LocalMessaging({
      self,
      registry: this.registry,
      handlers: this.registry.handlers,
      clock,
      rng: seededRng(2),
      limits: {},
      onError,
    });
    this.#tools = {
      self,
      registry: this.registry,
      messaging: this.messaging,
      clock,
      rng: seededRng(3),
      stamp: () => hlc.now(),
      onError,
    };
  }

  open(affects: AffectedNotifierOptions['affects']) {
    return new AffectedNotifier(this.#tools, {
      name: 'temperature',
      affects,
      definers: () => this.definers,
      present: () => this.present,
    });
  }

  /** An agent that notes what it is told, and answers as `answer` says. */
  async agent(
    id: string,
    answer: (notice: VariableNotice, context: CallContext) => unknown = () => undefined,
    method = 'variableChanged',
  ): Promise<{ readonly told: VariableNotice[]; readonly registration: Registration }> {
    const told: VariableNotice[] = [];
    const handler = {
      [method]: (notice: VariableNotice, context: CallContext) => {
        told.push(notice);
        return answer(notice, context);
      },
    };
    const registration = await this.registry.register(id, handler, { capabilities: ['llm'] });
    return { told, registration };
  }
}

export const values = (notices: readonly VariableNotice[]) => notices.map(({ value }) => value);
