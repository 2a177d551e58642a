/** A machine whose agents collect finished calls and messages. It can move from an earlier format to the newest. */
import { StatesReducer } from '../../../../src/agents/shared/states/reducer.ts';
import { encodeValue } from '../../../../src/base/encoding/codec.ts';
import type { Value } from '../../../../src/base/value.ts';
import { createJournal } from '../../../../src/features/journal.ts';
import { ChannelsReducer } from '../../../../src/features/messages/channels/reducer.ts';
import { newestFormat } from '../../../../src/protocols/store/machine/formats.ts';
import { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';
import { Journals, nodes, type Owned } from './journals.ts';

export const input = encodeValue(1);
const reducers = () => [createJournal(), new StatesReducer(), new ChannelsReducer()];

class Machine extends CoordinationMachine {
  upgrade(): void {
    this.convert(newestFormat, reducers(), {});
  }
}

export const messageTo = (agent: string) => ({ agent, method: 'add', input, route: { from: '', to: '' } });

/** The leases of the agents are not renewed, so calls must come within ten seconds. */
export class Histories extends Journals {
  declare machine: Machine;
  readonly #tokens = new Map<string, number>();
  #attempt = 0;

  constructor(format = newestFormat) {
    super(new Machine(reducers(), undefined, { format, quotaBytes: 2 ** 40 }));
  }

  /** Returns the result of a command that must succeed. */
  do(command: object): Value {
    const answer = this.say(0, command as Value);
    if (answer.length > 1) throw new Error(`Refused: ${JSON.stringify(answer)}`);
    return answer[0];
  }

  take(id: string): number {
    const command = { kind: 'states.take', turn: [1, 1], attempt: ++this.#attempt, id, of: 'box', mode: 'create' };
    const token = this.#tokens.get(id) ?? (this.do(command) as { token: number }).token;
    this.#tokens.set(id, token);
    return token;
  }

  delete(agent: string): void {
    this.do({ kind: 'states.delete', id: agent });
    this.#tokens.delete(agent);
  }

  startOf(agent: string, id: string, more: object = {}): object {
    return { kind: 'journal.start', id, workflow: 'box.add', input, agent: [agent, this.take(agent), 1], ...more };
  }

  record(agent: string, id: string, more: object = {}, sends?: readonly object[]): void {
    const start = this.startOf(agent, id, { at: this.time, ...more });
    this.do({ kind: 'journal.record', calls: [{ start, state: 'done', value: input, ...(sends && { sends }) }] });
  }

  /** Ends the call that runs, and returns its id. */
  end(sends?: readonly object[]): string {
    const [id, , , token] = this.all<Owned>({ kind: 'journal.owned', node: nodes[0], agent: true }, 'runs')[0] as Owned;
    const entries = [{ kind: 'ended', name: 'done', ...(sends && { sends }) }];
    this.do({ kind: 'journal.append', id, token, entries, terms: { version: 1 } });
    return id;
  }

  thingsOf(of: string, sort: string): string[] {
    return this.all<[string]>({ kind: 'subjects.things', of, sort }, 'things').map(([name]) => name);
  }
}
