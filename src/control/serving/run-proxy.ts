/**
 * Stands in for the code of a workflow or a durable method. The client answers the start and each outcome with a *turn*:
 * the calls that its code has made in reaction. The run gets no further outcome before that, so every replay numbers
 * the calls alike, however slow the client is.
 */
import { whenSettled } from '../../base/catching.ts';
import { forwarded, HostLost, type MarkedCall, type RunControl } from '../../base/forwarding.ts';
import { describeThrown } from '../../base/thrown.ts';
import { RoundCalls } from '../../features/rounds/control/serving.ts';
import { demand } from '../access/guard.ts';
import { refuseInternal } from '../internal-names.ts';
import { EagerStep } from './eager-step.ts';
import { needOf } from './manifests.ts';
import { type Flow, MeshCalls, type Withdrawable } from './mesh-calls.ts';
import type { FlowCall } from './messages.ts';
import { openStep } from './open-steps.ts';
import { changeSubscription, sendMessage } from './sending.ts';
import { errorIn, type Scope, type Worker } from './worker.ts';

type StepContext = Parameters<Parameters<Flow['step']>[1]>[0];
type Performed = Exclude<FlowCall, { type: 'withdraw' | 'end' | 'patch' | 'differs' }>;
type End = Omit<Extract<FlowCall, { type: 'end' }>, 'type'>;

interface Target {
  readonly of: 'workflow' | 'kind';
  /** The fields that name the code, and its input. */
  readonly start: object;
  readonly scope?: () => Scope;
  readonly save?: (state: never) => Promise<void>;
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
  readonly #meshCalls: MeshCalls;
  readonly #roundCalls: RoundCalls;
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
    const withdrawable: Withdrawable = (call, wait) => this.#withdrawable(call, wait);
    this.#meshCalls = new MeshCalls(flow, withdrawable);
    this.#roundCalls = new RoundCalls(flow, withdrawable, (call, answer) => this.#check(call, answer));
    const { id: run, subject, version, now, token } = flow;
    const { patches, callsAhead: ahead } = control.client;
    const start = {
      type: 'run',
      of: target.of,
      ...target.start,
      run,
      subject,
      version,
      now,
      token,
      patches,
      ahead,
      inStep: true,
      takesMessages: true,
      takesRounds: true,
      takesTrials: true,
    };
    const scope = target.scope?.();
    this.#id = worker.begin(target.of, start, {
      ...scope,
      services: { ...scope?.services, ...this.#roundCalls.services },
      onTurn: (calls) => this.#pendingTurns.shift()?.(calls),
      onEnd: (outcome) => this.#end(outcome),
      onLost: () => void control.abandon(),
      onDrain: () => void control.handOver(),
    });
    control.over.listen(() => {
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
    const hasBegun = first?.type === 'step' && first.eager === true;
    if (!hasBegun) eager?.release();
    const namesakes = Map.groupBy(calls, (made) => ('marks' in made ? made.name : undefined));
    const replayed: (readonly [call: number, marks: string, MarkedCall])[] = [];
    for (const made of calls) {
      if ('state' in made) await this.#target.save?.(made.state as never);
      if (made.type === 'withdraw') await this.#withdrawals.get(made.call)?.();
      else if (made.type === 'end') return this.#end(made);
      else if (made.type === 'patch') this.#control.client.takePatch(made.name, made.retired === true);
      else if (made.type === 'differs') this.#doubted.get(made.call)?.refuse();
      else {
        const make = () =>
          made === first && hasBegun && eager ? eager.use(() => this.#make(made, eager)) : this.#make(made);
        if ('marks' in made) {
          // Only their marks say which namesake has had which key, so a crash must not lose them. A message gets
          // no later note that could hold its marks.
          const isNoteDue = made.type === 'message' || namesakes.get(made.name)?.length !== 1;
          const known = this.#control.client.marked(made.marks, isNoteDue, make);
          if (known !== undefined) replayed.push([made.call, made.marks, known]);
        } else make();
      }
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

  #make(made: Performed, eager?: EagerStep): void {
    this.#perform(made, eager).then(
      (value) => this.#tell(made, { value }),
      (error: unknown) => this.#tell(made, { error: describeThrown(error) }),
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

  #tell(made: Performed, outcome: object): void {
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

  async #perform(made: Performed, eager: EagerStep | undefined): Promise<unknown> {
    const flow = this.#flow;
    const { call } = made;
    switch (made.type) {
      case 'step': {
        const undo = (input: unknown, context: StepContext) => this.#attempt({ type: 'undo', call, input }, context);
        const options = { ...made.options, ...(made.undo && { undo }) };
        const run = (context: StepContext) => {
          this.#performed = call;
          return this.#attempt({ type: 'step', call }, context, eager);
        };
        return flow.step<unknown>(made.name, run, options);
      }
      case 'sleep':
        return flow.sleep(made.ms);
      case 'event':
        return this.#withdrawable(call, flow.event(made.name, made.options));
      case 'approve':
        return this.#withdrawable(call, flow.approve(made.name, made.value, made.options));
      case 'continue':
        return flow.continueAsNew(made.value);
      case 'child': {
        const [{ client }, { name }] = [this.#worker, made];
        const { id } = made.options;
        refuseInternal({ name, id });
        // A run that has this id already gives the parent its result.
        if (client !== undefined && id !== undefined)
          for (const verb of ['start', 'read'] as const) demand(client, { verb, resource: 'runs', name: id });
        if (client?.may(needOf('workflow', name)) === false)
          demand(client, { verb: 'start', resource: 'workflows', name });
        return flow.child(name, made.value, made.options);
      }
      case 'message':
        return sendMessage(flow, this.#worker.client, made, (wait) => this.#withdrawable(call, wait));
      case 'round':
        return this.#roundCalls.ask(made, this.#worker.client);
      case 'allocate':
        return this.#roundCalls.allocate(made, this.#worker.client);
      case 'subscribe':
      case 'unsubscribe':
        return changeSubscription(flow, this.#worker.client, made);
      default:
        return this.#meshCalls.perform(made, this.#worker.client);
    }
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

  async #attempt(message: object, { key, token, attempt, signal }: StepContext, eager?: EagerStep): Promise<unknown> {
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
