/** Invocations whose caller is in the same process. Payloads are copied instead of encoded. */

import { copyPayload } from '../../base/encoding/payload-copy.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { Dispatcher } from './dispatcher.ts';
import { Invocation } from './invocation.ts';
import { handlerFailed, isGone } from './outcome.ts';
import { linkCancellation, type Outgoing, type SendOn } from './outgoing.ts';

export class LocalCall extends Invocation {
  override expectsReply = true;
  readonly #outgoing: Outgoing;
  readonly #sendOn: SendOn;
  readonly #resolve: (value: never) => void;
  readonly #reject: (error: QuorateError) => void;
  readonly #unlink: (() => void) | undefined;

  constructor(
    dispatcher: Dispatcher,
    outgoing: Outgoing,
    resolve: (value: never) => void,
    reject: (error: QuorateError) => void,
  ) {
    super(dispatcher, outgoing.agent, copyPayload(outgoing.message), outgoing.deadlineAt, outgoing);
    // If the call has to follow its agent, the caller may have modified its own object by then.
    outgoing.message = this.message;
    this.#outgoing = outgoing;
    this.#sendOn = dispatcher.sendOn;
    this.#resolve = resolve;
    this.#reject = reject;
    this.nested = outgoing.scope !== undefined;
    this.#unlink = linkCancellation(outgoing.signal, outgoing.scope, () => this.giveUp('cancelled'));
  }

  protected override sendReply(value: unknown): void {
    this.#unlink?.();
    let reply: unknown;
    try {
      reply = copyPayload(value);
    } catch (cause) {
      this.#reject(handlerFailed(this.agent, this.method, cause));
      return;
    }
    this.#resolve(reply as never);
  }

  protected override sendFailure(error: QuorateError): void {
    this.#unlink?.();
    if (isGone(error) && this.#sendOn(this.#outgoing, false, this.#resolve, this.#reject)) return;
    this.#reject(error);
  }
}

/** Puts a cast into the mailbox of a local agent. Throws if the cast is rejected. */
export function castHere(dispatcher: Dispatcher, outgoing: Outgoing): void {
  const cast = new LocalCast(dispatcher, outgoing);
  dispatcher.submit(cast, false);
  if (cast.refusedWith !== undefined) throw cast.refusedWith;
  cast.handedOver = true;
}

/** A cast to a local agent. An immediate rejection is stored for the sender. Later errors are only logged. */
class LocalCast extends Invocation {
  refusedWith: QuorateError | undefined;
  handedOver = false;
  readonly #outgoing: Outgoing;
  readonly #sendOn: SendOn;
  readonly #unlink: (() => void) | undefined;

  constructor(dispatcher: Dispatcher, outgoing: Outgoing) {
    super(dispatcher, outgoing.agent, copyPayload(outgoing.message), outgoing.deadlineAt, outgoing);
    // Keep only one copy while the cast is queued.
    outgoing.message = this.message;
    this.#outgoing = outgoing;
    this.#sendOn = dispatcher.sendOn;
    this.nested = outgoing.scope !== undefined;
    this.#unlink = linkCancellation(outgoing.signal, undefined, () => this.giveUp('cancelled'));
  }

  protected override sendReply(): void {
    this.#unlink?.();
  }

  protected override sendFailure(error: QuorateError): void {
    this.#unlink?.();
    if (!this.handedOver) this.refusedWith = error;
    else if (error.data['reason'] !== 'cancelled' && !(isGone(error) && this.#follow()))
      this.dispatcher.report(error, this.agent);
  }

  #follow(): boolean {
    return this.#sendOn(this.#outgoing, true, ignore, (error) => this.dispatcher.report(error, this.agent));
  }
}

const ignore = (): void => undefined;
