/**
 * Takes the place of the code of a workflow or an action. The client answers the start and each outcome with a *turn*:
 * the calls that its code has made in reaction. The run gets no further outcome before that, so every replay numbers
 * the calls alike, however slow the client is.
 */

import { isInternal } from '../../base/access/owned-ids.ts';
import { whenSettled } from '../../base/catching.ts';
import { forwarded, HostLost, type MarkedCall, type RunControl } from '../../base/forwarding.ts';
import type { Attempt, Serving } from '../../base/served-calls.ts';
import { describeThrown } from '../../base/thrown.ts';
import { EagerStep } from './eager-step.ts';
import type { FlowCall } from './messages.ts';
import { openRun } from './open-runs.ts';
import { openStep } from './open-steps.ts';
import { type Flow, performIfGranted, type VerbCall } from './verb-calls.ts';
import { errorIn, type Scope, type Worker } from './worker.ts';

type End = Omit<Extract<FlowCall, { type: 'end' }>, 'type'>;

interface Target {
  readonly of: 'workflow' | 'kind';
  /** The fields that name the code, and its input. */
  readonly start: object;
  readonly scope?: () => Scope;
  readonly replaceState?: (state: unknown) => void;
}

export function forwardRun(flow: Flow, worker: Worker | undefined, target: Target): Promise<unknown> {
  const control: RunControl = Reflect.get(flow, forwarded);
  if (worker !== undefined && !control.over.aborted) return new RunProxy(flow, control, worker, target).result.promise;
  const never = new Promise<void>(() => undefined);
  control.waitFor(never);
  void control.handOver();
  return never;
}

class RunProxy {
  readonly result = Promise.withResolvers<unknown>();
  readonly #flow: Flow;
  readonly #control: RunControl;
  readonly #worker: Worker;
  readonly #target: Target;
  readonly #id: number;
  readonly #over = Promise.withResolvers<void>();
  /** The resolvers of the turns that the client has yet to send, oldest first. Turns arrive in that order. */
  readonly #pendingTurns: ((calls: readonly FlowCall[]) => void)[] = [];
  readonly #withdrawals = new Map<number, () => Promise<void>>();
  /** The calls whose marks differ from the recorded ones, until the client has said whether that matters. */
  readonly #doubted = new Map<number, MarkedCall>();
  /** The last step that the client was asked to perform, as opposed to one that was replayed. */
  #performed: number | undefined;
  #eager: EagerStep | undefined;
  #turns = Promise.resolve();
  #hasEnded = false;

  constructor(flow: Flow, control: RunControl, worker: Worker, target: Target) {
    this.#flow = flow;
    this.#control = control;
    this.#worker = worker;
    this.#target = target;
    if (worker.release !== undefined) control.setRelease(worker.release);
    const { id: run, subject, version, now, token } = flow;
    const { beganAt, patches, callsAhead: ahead } = control.client;
    const start = {
      type: 'run',
      of: target.of,
      ...target.start,
      run,
      subject,
      version,
      now,
      beganAt,
      token,
      patches,
      ahead,
      // Python clients of 0.6.0 ask for these.
      inStep: true,
      takesAskedBy: true,
      takesMessages: true,
      takesPreviousTrials: true,
      takesRounds: true,
      takesTrials: true,
      takesUnitsPerBidder: true,
      takesVerdicts: true,
      takesChoices: true,
    };
    const scope = target.scope?.();
    this.#id = worker.begin(target.of, start, {
      ...scope,
      services: Object.assign({}, scope?.services, ...worker.declared.map((call) => call.services?.(flow))),
      onTurn: (calls) => this.#pendingTurns.shift()?.(calls),
      onEnd: (outcome) => this.#end(outcome),
      onLost: () => void control.abandon(),
      onDrain: () => void control.handOver(),
    });
    const opened = openRun(worker.client, run);
    control.over.listen(() => {
      opened[Symbol.dispose]();
      this.#takeEager()?.drop();
      worker.send({ type: 'cancel', id: this.#id });
      worker.end(this.#id);
      this.#over.resolve();
    });
    this.#expectTurn();
  }

  #expectTurn(): void {
    const turn = new Promise<readonly FlowCall[]>((resolve) => this.#pendingTurns.push(resolve));
    this.#turns = this.#turns
      .then(async () => this.#take(await turn))
      .catch((error: unknown) => this.#end({ error: describeThrown(error) }));
    this.#control.waitFor(this.#turns);
  }

  async #take(calls: readonly FlowCall[]): Promise<void> {
    const eager = this.#takeEager();
    const [first] = calls;
    const hasBegun = first !== undefined && 'made' in first && first.made.eager === true;
    if (!hasBegun) eager?.release();
    const namesakes = Map.groupBy(calls, (one) => ('made' in one && 'marks' in one.made ? one.made.name : undefined));
    const replayed: (readonly [call: number, marks: string, MarkedCall])[] = [];
    for (const one of calls) {
      const fields = 'made' in one ? one.made : one;
      if ('state' in fields) this.#target.replaceState?.(fields.state);
      if ('made' in one) {
        const { call, name, marks } = one.made;
        const make = () =>
          one === first && hasBegun && eager ? eager.use(() => this.#make(one, eager)) : this.#make(one);
        if (marks !== undefined) {
          // Only their marks say which namesake has had which key, so a crash must not lose them.
          const isNoteDue = one.declared.isNotedFirst ?? namesakes.get(name)?.length !== 1;
          const known = this.#control.client.marked(marks, isNoteDue, make);
          if (known !== undefined) replayed.push([call, marks, known]);
        } else make();
      } else if (one.type === 'withdraw') await this.#withdrawals.get(one.call)?.();
      else if (one.type === 'patch') this.#control.client.takePatch(one.name, one.retired === true);
      else if (one.type === 'beginning') this.#control.client.keepBeginning();
      else if (one.type === 'differs') this.#doubted.get(one.call)?.refuse();
      else return this.#end(one);
    }
    if (replayed.length > 0) await this.#compare(replayed);
  }

  /** The replay goes on only after the client has judged the marks that differ, which it does in a turn of its own. */
  async #compare(replayed: readonly (readonly [number, string, MarkedCall])[]): Promise<void> {
    const recorded: [number, string][] = [];
    for (const [call, marks, known] of replayed) {
      const was = await known.recorded();
      if (was === undefined || was === marks) continue;
      this.#doubted.set(call, known);
      recorded.push([call, was]);
    }
    if (recorded.length > 0) this.#prompt({ recorded });
  }

  #make(one: VerbCall, eager?: EagerStep): void {
    performIfGranted(one, this.#serving(one.made.call, eager)).then(
      (value) => this.#tell(one, { value }),
      (error: unknown) => this.#tell(one, { error: describeThrown(error) }),
    );
  }

  #takeEager(): EagerStep | undefined {
    const eager = this.#eager;
    this.#eager = undefined;
    return eager;
  }

  #end({ value, error, misfit }: End): void {
    this.#hasEnded = true;
    for (const take of this.#pendingTurns.splice(0)) take([]);
    // A message waits for code that takes its input, whereas a direct call fails.
    if (misfit && this.#control.refuseInput(errorIn(error).message)) return;
    if (error === undefined) this.result.resolve(value);
    else this.result.reject(errorIn(error));
  }

  #tell({ made }: VerbCall, outcome: object): void {
    const { call } = made;
    const { client } = this.#control;
    this.#withdrawals.delete(call);
    this.#doubted.delete(call);
    if (this.#hasEnded) return;
    // The services of an agent's step need the context of its attempt, which an eager step does not have yet.
    const mayBeEager = 'eager' in made && call === this.#performed && this.#target.scope === undefined;
    const permit = mayBeEager && this.#pendingTurns.length === 0 ? client.permitEagerStep() : undefined;
    if (permit !== undefined) this.#eager = new EagerStep(permit, this.#worker, this.#id, this.#flow.token);
    this.#prompt({
      call,
      now: this.#flow.now,
      ahead: client.callsAhead,
      ...(permit && { eager: permit.keys }),
      ...outcome,
    });
  }

  #prompt(fields: object): void {
    if (this.#hasEnded) return;
    this.#worker.send({ type: 'outcome', id: this.#id, ...fields });
    this.#expectTurn();
  }

  #serving(call: number, eager: EagerStep | undefined): Serving<Flow> {
    const { client } = this.#worker;
    return {
      flow: this.#flow,
      client,
      call,
      maySee: (name) => !isInternal(name) && (client?.may({ verb: 'read', resource: 'agents', name }) ?? true),
      withdrawable: (wait) => this.#withdrawable(call, wait),
      attempt: (context) => {
        this.#performed = call;
        return this.#attempt({ type: 'step', call }, context, eager);
      },
      undo: (input, context) => this.#attempt({ type: 'undo', call, input }, context),
      check: (value) => this.#check(call, value),
    };
  }

  /** Lets the client withdraw a wait. The wait then loses a race, and so leaves its signal to the next wait. */
  #withdrawable<T>(call: number, wait: Promise<T>): Promise<T | undefined> {
    const unwanted = Promise.withResolvers<undefined>();
    const race = this.#flow.race([wait, unwanted.promise]);
    this.#withdrawals.set(call, () => {
      unwanted.resolve(undefined);
      return whenSettled(race);
    });
    return race;
  }

  async #attempt(message: object, { key, token, attempt, signal }: Attempt, eager?: EagerStep): Promise<unknown> {
    const { of, scope } = this.#target;
    using _open = openStep(this.#worker, this.#flow.id, key);
    return await this.#unlessLost(
      eager?.adopt(signal) ??
        this.#worker.invoke(of, { ...message, parent: this.#id, key, token, attempt }, signal, scope?.()),
    );
  }

  async #check(call: number, input: unknown): Promise<unknown> {
    // The client has forgotten a run that is over.
    if (this.#control.over.aborted) throw new HostLost(false);
    const message = { type: 'check', parent: this.#id, call, input };
    return this.#unlessLost(this.#worker.invoke(this.#target.of, message, new AbortController().signal));
  }

  /** The loss of the client must not be recorded as a failure of its code. So that error waits until the run has left. */
  async #unlessLost(invocation: Promise<unknown>): Promise<unknown> {
    try {
      return await invocation;
    } catch (error) {
      if (error instanceof HostLost) await this.#over.promise;
      throw error;
    }
  }
}
