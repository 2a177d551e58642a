/** The calls of a served run that concern the rest of the mesh. Each is checked against the grant of the client. */
import type { Need, Principal } from '../../base/access/access.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import { demand } from '../access/guard.ts';
import { invitationsOf } from '../access/participants.ts';
import { isInternal, refuseInternal } from '../internal-names.ts';
import type { MeshCall } from './messages.ts';

export type Flow = Parameters<Parameters<Mesh['workflows']['define']>[1]>[0];
type RunLock = Awaited<ReturnType<Flow['lock']>>;
/** Resolves with undefined if the client withdraws the wait. */
export type Withdrawable = <T>(call: number, wait: Promise<T>) => Promise<T | undefined>;

/** A vote or auction without an id gets one that belongs to its run, and so needs no grant. */
function needsOf(made: MeshCall, run: string): readonly Need[] {
  // The flow refuses the scope unless the run's id names a home.
  const isInHome = 'options' in made && 'scope' in made.options && ['home', 'zone'].includes(made.options.scope);
  const prefix = isInHome ? `zone/${run.split('/')[1]}/` : '';
  switch (made.type) {
    case 'find':
      return [{ verb: 'read', resource: 'agents', name: undefined }];
    case 'propose':
    case 'auction': {
      const { id, participants, bidders } = { participants: [], bidders: [], ...made.options };
      const resource = made.type === 'propose' ? 'votes' : 'auctions';
      const named: Need[] = id === undefined ? [] : [{ verb: 'manage', resource, name: prefix + id }];
      return [...named, ...invitationsOf([...participants, ...bidders])];
    }
    case 'arrive':
      return [{ verb: 'arrive', resource: 'barriers', name: prefix + made.name }];
    case 'lock':
    case 'semaphore':
      return [{ verb: 'hold', resource: 'locks', name: prefix + made.name }];
    case 'release':
      return [];
    case 'get':
    case 'suggest':
      return [{ verb: 'read', resource: 'variables', name: made.name }];
    case 'trial':
      return [{ verb: made.options.subject === undefined ? 'try' : 'manage', resource: 'variables', name: made.name }];
    case 'rate':
      return [{ verb: made.subject === undefined ? 'rate' : 'manage', resource: 'variables', name: made.name }];
    case 'report':
      return [{ verb: 'report', resource: 'variables', name: made.name }];
  }
}

/** A function cannot travel, so the client gets the certificate itself. */
const proved = async (outcome: { certificate(): Promise<unknown> } | undefined): Promise<unknown> =>
  outcome && { ...outcome, certificate: await outcome.certificate() };

export class MeshCalls {
  readonly #flow: Flow;
  readonly #withdrawable: Withdrawable;
  /** The locks that the run holds, by the number of the call that took each. */
  readonly #locks = new Map<number, RunLock>();

  constructor(flow: Flow, withdrawable: Withdrawable) {
    this.#flow = flow;
    this.#withdrawable = withdrawable;
  }

  /** The flow checks the options. */
  async perform(made: MeshCall, client: Principal | undefined): Promise<unknown> {
    const needs = needsOf(made, this.#flow.id);
    refuseInternal({ name: needs.map(({ name }) => name) });
    if (client !== undefined) for (const need of needs) demand(client, need);
    const [flow, { call }] = [this.#flow, made];
    switch (made.type) {
      case 'find':
        return (await flow.find(made.criteria, made.options)).filter(
          ({ id }) => !isInternal(id) && (client?.may({ verb: 'read', resource: 'agents', name: id }) ?? true),
        );
      case 'propose':
        return proved(await this.#withdrawable(call, flow.propose(made.name, made.options)));
      case 'auction':
        return proved(await this.#withdrawable(call, flow.auction(made.name, made.options as never)));
      case 'arrive':
        return this.#withdrawable(call, flow.arrive(made.name, made.options));
      case 'lock':
      case 'semaphore':
        return this.#keep(call, await this.#withdrawable(call, flow[made.type](made.name, made.options as never)));
      case 'release':
        return this.#release(made.lock);
      case 'get':
        return flow.variable(made.name).get({ context: made.context });
      case 'trial':
        return flow
          .variable(made.name)
          .trial({ ...made.options, subject: made.options.subject ?? this.#confinedTo(client, made.name) });
      case 'rate':
        return flow
          .variable(made.name)
          .rate(made.ticket, made.score, { subject: made.subject ?? this.#confinedTo(client, made.name) });
      case 'suggest':
        return flow.variable(made.name).suggest();
      case 'report':
        return flow.variable<unknown>(made.name).report(made.score, { value: made.value, context: made.context });
    }
  }

  /** Without `manage`, a host has only the trials of the run's subject, or its own if the run has no subject. */
  #confinedTo(client: Principal | undefined, variable: string): string | undefined {
    if (client === undefined || client.may({ verb: 'manage', resource: 'variables', name: variable })) return undefined;
    return this.#flow.subject ?? client.subject;
  }

  #keep(call: number, lock: RunLock | undefined): number | undefined {
    if (lock !== undefined) this.#locks.set(call, lock);
    return lock?.token;
  }

  #release(call: number): Promise<void> {
    const lock = this.#locks.get(call);
    if (lock === undefined)
      throw new QuorateError('INVALID_ARGUMENT', `Call ${call} of this run holds no lock. Release each lock once.`);
    this.#locks.delete(call);
    return lock.release();
  }
}
