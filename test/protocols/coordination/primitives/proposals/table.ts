/** A reducer and the world it sees, for tests that read like minutes of a meeting. */
import { decodePayload, encodePayload, encodeValue } from '../../../../../src/base/encoding/codec.ts';
import { type NodeId, nodeIdFromPublicKey } from '../../../../../src/base/identity/node-id.ts';
import type { Value } from '../../../../../src/base/value.ts';
import {
  type ProposalRecord,
  readRecord,
} from '../../../../../src/protocols/coordination/primitives/proposals/commands.ts';
import type { DecisionRule } from '../../../../../src/protocols/coordination/primitives/proposals/proposals.ts';
import { ProposalsReducer } from '../../../../../src/protocols/coordination/primitives/proposals/reducer.ts';
import type { Answer } from '../../../../../src/protocols/store/machine/context.ts';
import {
  CoordinationMachine,
  type MachineEvent,
  type MachineStorage,
  tickCommand,
} from '../../../../../src/protocols/store/machine/machine.ts';
import { RowTree } from '../../../../../src/storage/tree/row-tree.ts';

const nodes = new Map<number, NodeId>();

/** Nodes by number. */
export function node(index: number): NodeId {
  const id = nodes.get(index) ?? nodeIdFromPublicKey(new Uint8Array(32).fill(index + 1));
  nodes.set(index, id);
  return id;
}

export interface Opening {
  readonly id?: string;
  /** `ann@0*3/eu`: agent, node, weight, zone; all but the first may be missing (node 0, weight 1, zone `z`). */
  readonly participants: readonly string[];
  readonly proposal?: Value;
  readonly rule?: DecisionRule;
  readonly zones?: readonly string[];
  readonly deadlineMs?: number;
}

export function seat(text: string): { agent: string; node: NodeId; zone: string; weight: number } {
  const [, agent = '', at = '0', weight = '1', zone = 'z'] =
    /^(\w+)(?:@(\d+))?(?:\*(\d+))?(?:\/(\w+))?$/.exec(text) ?? [];
  return { agent, node: node(Number(at)), zone, weight: Number(weight) };
}

export const openCommand = ({ id = 'p', participants, proposal = 'plan', rule, zones, deadlineMs }: Opening) => ({
  kind: 'proposals.open',
  id,
  participants: participants.map(seat),
  proposal: encodeValue(proposal),
  rule: rule ?? 'majority',
  zones: zones ?? [],
  deadlineMs: deadlineMs ?? 1_000,
});

export class Table {
  readonly machine: CoordinationMachine;
  readonly events: MachineEvent[] = [];
  time = 1_000_000;
  #seq = 0;

  constructor(storage?: MachineStorage) {
    this.machine = new CoordinationMachine([new ProposalsReducer()], undefined, storage);
  }

  /** Returns a table that has read this one's state back, as after a restart. */
  restored(): Table {
    const snapshot = this.machine.snapshot();
    const copy = new Table({ tree: new RowTree(this.machine.tree.store) });
    copy.machine.restore(snapshot);
    copy.time = this.time;
    copy.#seq = this.#seq;
    copy.events.push(...this.events);
    return copy;
  }

  /** `ok …` or the code and reason of a refusal. */
  submit(client: number, command: { readonly kind: string }): string {
    return inWords(this.answer(client, command));
  }

  answer(client: number, command: { readonly kind: string }): Answer {
    return answerIn(this.apply(client, encodePayload(command, 1 << 20)));
  }

  apply(client: number, bytes: Uint8Array): Uint8Array {
    this.#seq += 1;
    const context = { seq: this.#seq, time: this.time, client: node(client), validators: [node(0)] };
    const answer = this.machine.apply(bytes, context);
    this.events.push(...this.machine.takeEvents());
    return answer;
  }

  open(opening: Opening, client = 0): string {
    return this.submit(client, openCommand(opening));
  }

  /** `ann@0 yes`, `bob@1 no`, `cem@2 other plan`: the agent, the node it votes from, and how. */
  vote(text: string, id = 'p'): string {
    const [, agent, from, word = ''] = /^(\w+)@(\d+) (.*)$/.exec(text) ?? [];
    const accept = word !== 'no';
    const value = word === 'yes' || word === 'no' ? {} : { value: encodeValue(word) };
    return this.submit(Number(from), { ...{ kind: 'proposals.vote', id, agent, accept }, ...value });
  }

  /** Time passes, and the validators notice. */
  pass(ms: number): void {
    this.time += ms;
    this.apply(0, tickCommand);
  }

  query(query: { readonly kind: string }): Answer {
    return answerIn(this.machine.query(encodePayload(query, 1 << 20)));
  }

  record(id = 'p'): ProposalRecord | undefined {
    const answer = this.query({ ...{ kind: 'proposals.get', id } });
    return answer.ok ? readRecord(answer.value) : undefined;
  }

  state(id = 'p'): string {
    return this.record(id)?.state ?? 'unknown';
  }

  listed(filter: object = {}): string[] {
    const answer = this.query({ ...{ kind: 'proposals.list', after: 0 }, ...filter });
    if (!answer.ok) throw new Error(answer.code);
    return (answer.value as { proposals: { id: string }[] }).proposals.map(({ id }) => id);
  }
}

export function answerIn(bytes: Uint8Array): Answer {
  const decoded = decodePayload(bytes);
  if (!decoded.ok || !Array.isArray(decoded.value)) throw new Error('no answer');
  const [first, data] = decoded.value as [Value, Record<string, Value>];
  return decoded.value.length === 1 ? { ok: true, value: first } : { ok: false, code: first as 'NOT_FOUND', data };
}

function inWords(answer: Answer): string {
  if (!answer.ok) return [answer.code, answer.data['reason']].filter((part) => part !== undefined).join(' ');
  const { value } = answer;
  return typeof value === 'object' && value !== null && 'state' in value ? String(value.state) : 'ok';
}
