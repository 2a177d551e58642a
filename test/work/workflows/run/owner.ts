/** A model of the driver and the code around the core of a run. It checks each output as it carries it out. */
import assert from 'node:assert/strict';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { type Entry, entryOf, type Written } from '../../../../src/work/workflows/journal/commands.ts';
import { isOutcome } from '../../../../src/work/workflows/run/core/calls.ts';
import { nextDelivery, step } from '../../../../src/work/workflows/run/core/machine.ts';
import type { Input, Output } from '../../../../src/work/workflows/run/core/messages.ts';
import { gates, type Lead, maxUnstored, RunState } from '../../../../src/work/workflows/run/core/state.ts';

export interface Program {
  readonly seed: number;
  readonly lead: Lead;
  /** The code makes this many calls, and at most `width` in one reaction. */
  readonly calls: number;
  readonly width: number;
  /** A deploy has renamed this call. */
  readonly renamed?: number | undefined;
  /** A deploy has renamed the calls from this one on, behind a patch. */
  readonly patchedFrom?: number;
  readonly isDry?: boolean;
}

const leads = { none: 0, one: 1, many: maxUnstored };

export class Owner {
  readonly state: RunState;
  readonly outputs: Output[] = [];
  /** The entries on their way to the journal. */
  readonly queue: Written[] = [];
  readonly running: { readonly call: number; readonly name: string }[] = [];
  /** How many steps have passed their gate. */
  begun = 0;
  longestLead = 0;
  readonly #program: Program;
  readonly #journal: Entry[];
  readonly #atGate: Owner['running'] = [];
  /** The outcomes that the code has received, with `flow.now` after each. */
  readonly #seen: string[] = [];
  /** Sums up those outcomes. The names of calls follow from it, so a replay in another order gets stuck. */
  #digest: number;
  #mustDeliver = false;

  constructor(program: Program, journal: Entry[]) {
    const { lead, isDry = false } = program;
    this.#program = program;
    this.#journal = journal;
    this.#digest = program.seed;
    this.state = new RunState({ id: 'run', mark: undefined, hasNamedKeys: true, patches: undefined, lead, isDry });
    for (const entry of journal) this.tell({ type: 'entry', entry });
  }

  count(type: Output['type']): number {
    return this.outputs.filter((output) => output.type === type).length;
  }

  tell(input: Input): void {
    for (const output of step(this.state, input)) {
      this.outputs.push(output);
      this.#carryOut(output);
    }
    const clearance = gates.step(this.state);
    const passed = clearance === 'wait' ? [] : this.#atGate.splice(0);
    if (clearance === 'never' || passed.length === 0 || this.state.failure !== undefined) return;
    assert.equal(this.state.calls.ahead.size, 0, 'a step begins during the replay');
    assert(this.#program.lead === 'many' || this.#lead() <= 0, 'a step builds on a result that is not stored');
    assert(!this.queue.some(({ kind }) => kind === 'began'), 'a step begins before its patch is stored');
    this.begun += passed.length;
    this.running.push(...passed);
  }

  /** Adds an entry to the journal, as the validators do. */
  add(entry: Entry): void {
    this.#journal.push(entry);
    this.tell({ type: 'entry', entry });
  }

  /** Stores the oldest queued entry. */
  store(): void {
    const written = gates.send(this.state) === 'go' ? this.queue.shift() : undefined;
    if (written === undefined) return;
    if (written.kind === 'ended' && written.name === 'done' && this.state.failure !== undefined) return;
    this.add(entryOf(written, this.#journal.length + 1, 'node'));
    this.#lead();
    if (written.kind === 'began' && written.call !== undefined) this.tell({ type: 'noted' });
  }

  endStep(index: number, kind: 'done' | 'failed'): void {
    const [ended] = this.running.splice(index, 1);
    if (ended !== undefined) this.tell({ type: 'performed', outcome: { ...ended, kind }, date: 1_000 + ended.call });
  }

  /** Takes one round of the driver's loop, which runs only if the core has asked for it. */
  deliver(): void {
    if (!this.#mustDeliver) return;
    const what = nextDelivery(this.state);
    this.#mustDeliver = what !== undefined;
    this.tell(what === undefined ? { type: 'rested' } : { type: 'receive', what, value: undefined });
  }

  /** Goes on without faults until nothing is left to do. */
  settle(): void {
    const canStore = (): boolean => this.queue.length > 0 && gates.send(this.state) === 'go';
    while (this.#mustDeliver || this.running.length > 0 || canStore()) {
      this.deliver();
      this.endStep(0, 'done');
      this.store();
    }
  }

  #carryOut(output: Output): void {
    if (output.type === 'deliver') this.#mustDeliver = true;
    else if (output.type === 'runCode') {
      this.#mustDeliver = true;
      this.#react();
    } else if (output.type === 'append') this.queue.push(output.entry);
    else if (output.type === 'undo') this.queue.push(output.end);
    else if (output.type === 'keep') assert(this.#lead() <= 0, 'an outcome outlives the results that it builds on');
    else if (output.type === 'open' && output.begins) {
      const { number: call, name } = output;
      assert(!this.#journal.some((entry) => entry.call === call && isOutcome(entry)), 'a finished call begins again');
      assert(!this.#journal.some(({ kind }) => kind === 'cancel'), 'a step begins in a cancelled run');
      if (output.isNoteDue) this.tell({ type: 'write', entry: { kind: 'began', call, name } });
      this.#atGate.push({ call, name });
    } else if (output.type === 'settle') {
      assert.equal(this.count('undo') + this.count('stuck'), 0, 'frozen code receives an outcome');
      this.#seen.push(`${output.number} ${output.isDone ? 'done' : 'failed'} ${this.state.now}`);
      this.#digest = (this.#digest * 31 + output.number * 2 + Number(output.isDone)) % 1_000_003;
      this.longestLead = Math.max(this.longestLead, this.#lead());
      assert(this.longestLead <= leads[this.#program.lead], 'the code is too far ahead');
      this.#react();
    }
  }

  /** Returns how many outcomes the code is ahead of the journal. One of the two must be a prefix of the other. */
  #lead(): number {
    const stored = this.#journal.filter(isOutcome).map(({ call, kind, at }) => `${call} ${kind} ${at}`);
    assert.equal(stored.slice(0, this.#seen.length).join(), this.#seen.slice(0, stored.length).join());
    return this.#seen.length - stored.length;
  }

  #react(): void {
    const { calls: most, width, renamed, patchedFrom } = this.#program;
    const { calls } = this.state;
    const wanted = Math.max(seededRng(this.#digest).below(width + 1), calls.open.size === 0 ? 1 : 0);
    for (let left = Math.min(wanted, most - calls.made); left > 0; left--) {
      if (calls.made === patchedFrom) this.tell({ type: 'patch', name: 'new', isRetired: false, isTaken: false });
      const isNew = calls.made === renamed || this.state.patches?.answers.get('new');
      this.tell({ type: 'call', name: `${isNew ? 'new' : 'step'}-${this.#digest % 7}`, call: {} });
    }
    if (this.#seen.length === most) this.tell({ type: 'closed', end: { kind: 'ended', name: 'done' } });
  }
}
