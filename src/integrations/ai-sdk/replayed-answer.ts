/**
 * Joins the attempts of an answer into one stream for a page. Pure.
 *
 * A page can take back only its current step (`reset-step`). So when the writer begins again, the steps before that one
 * are left out, provided that they say the same as before. If they differ, the page cannot be corrected.
 *
 * A tool that has ended does not run again, so no later attempt has the parts that it wrote. They are sent again after
 * the reset. Which tool wrote a part is unknown, so all are kept, and left out if the new attempt repeats them.
 */
import type { UIMessageChunk } from 'ai';

/** What a step shows, however it was cut into chunks, and in whatever order its tools have ended. */
interface Step {
  text: string;
  readonly tools: Set<string>;
  chunks: number;
  /** Whether the model's answer has reached its tool calls. They are held back until that answer is stored. */
  hasCalls: boolean;
  readonly written: Written[];
}

/** A part that a tool may have written, and how many tool calls precede it in its step. */
interface Written {
  readonly chunk: UIMessageChunk;
  readonly after: number;
}

const emptyStep = (): Step => ({ text: '', tools: new Set(), chunks: 0, hasCalls: false, written: [] });

const isWritten = (chunk: UIMessageChunk): boolean =>
  /^(data-|source-|file$)/.test(chunk.type) && !('transient' in chunk && chunk.transient === true);

const endsStep = ({ type }: UIMessageChunk): boolean => ['finish-step', 'start-step', 'finish', 'error'].includes(type);

const isSame = (one: Step, other: Step | undefined): boolean =>
  one.text === other?.text && one.tools.size === other.tools.size && one.tools.isSubsetOf(other.tools);

export class ReplayedAnswer {
  /** What the page has. The first holds what precedes the first `start-step`. */
  readonly #shown: Step[] = [emptyStep()];
  /** The steps of a new attempt, until it has caught up with the page. */
  #replayed: Step[] | undefined;
  /** The parts that a reset has taken from the page, in order, until they are sent again. */
  #owed: Written[] = [];
  /** As JSON: the kept parts that the new attempt has not repeated, and how often the page has each. */
  #kept = new Map<string, number>();

  restart(): void {
    this.#replayed = [emptyStep()];
  }

  /** Whether the page has all of the current attempt, and nothing else. */
  get isLevel(): boolean {
    return this.#replayed === undefined;
  }

  /** Returns the chunks to send, or undefined if the new attempt contradicts what the page cannot take back. */
  take(chunk: UIMessageChunk): UIMessageChunk[] | undefined {
    const replayed = this.#replayed;
    if (replayed === undefined || chunk.type === 'error') return this.#goOn(chunk);
    if (this.#shown.length === 1) return this.#takeBeforeSteps(replayed, chunk);
    note(replayed, chunk);
    if (replayed.length < this.#shown.length) return [];
    if (!replayed.slice(0, -1).every((step, at) => isSame(step, this.#shown[at]))) return undefined;
    this.#replayed = undefined;
    const { hasCalls, written } = this.#shown.at(-1) as Step;
    // Parts that an earlier reset has taken show that the calls were reached before.
    const keeps = hasCalls || this.#kept.size > 0 || this.#owed.length > 0;
    this.#owed = keeps ? [...written, ...this.#owed] : [];
    this.#kept = new Map();
    for (const text of this.#owed.map((one) => JSON.stringify(one.chunk)))
      this.#kept.set(text, (this.#kept.get(text) ?? 0) + 1);
    return this.#show({ type: 'reset-step' });
  }

  /** Returns the chunks to send before the end. A turn that stops before the page's current step takes that back. */
  end(): UIMessageChunk[] {
    const isBehind = this.#replayed !== undefined && this.#replayed.length < this.#shown.length;
    return isBehind ? this.#show({ type: 'reset-step' }) : [];
  }

  /** Passes a chunk on, with the kept parts that belong before it. */
  #goOn(chunk: UIMessageChunk): UIMessageChunk[] {
    const { tools } = this.#shown.at(-1) as Step;
    const text = this.#kept.size > 0 && isWritten(chunk) ? JSON.stringify(chunk) : '';
    const repeats = this.#kept.get(text) ?? 0;
    if (repeats > 0) this.#kept.set(text, repeats - 1);
    if (endsStep(chunk)) this.#kept.clear();
    // A new part may update a kept one, so it must come later.
    const isAllDue = endsStep(chunk) || (repeats === 0 && isWritten(chunk));
    const early = isAllDue ? -1 : this.#owed.findIndex(({ after }) => after > tools.size);
    const due = this.#owed.splice(0, early < 0 ? this.#owed.length : early).map((one) => one.chunk);
    return [...due, ...(repeats > 0 ? [] : [chunk])].flatMap((one) => this.#show(one));
  }

  /** A reset before the first step would also hit the message that this answer continues, so only text causes one. */
  #takeBeforeSteps(replayed: Step[], chunk: UIMessageChunk): UIMessageChunk[] {
    const [{ text, chunks }] = this.#shown as [Step];
    note(replayed, chunk);
    if (text === '' && replayed.length === 1 && (replayed[0] as Step).chunks <= chunks) {
      // Approved tools may have other preliminary outputs this time, so the count does not tell what the page has.
      return chunk.type.startsWith('tool-output') ? this.#show(chunk) : [];
    }
    this.#replayed = undefined;
    return [...(text === '' ? [] : this.#show({ type: 'reset-step' })), ...this.#show(chunk)];
  }

  #show(chunk: UIMessageChunk): UIMessageChunk[] {
    note(this.#shown, chunk);
    return [chunk];
  }
}

function note(steps: Step[], chunk: UIMessageChunk): void {
  const step = steps.at(-1) as Step;
  if (chunk.type === 'start-step') steps.push(emptyStep());
  else if (chunk.type === 'reset-step') steps[steps.length - 1] = emptyStep();
  else {
    step.chunks += 1;
    if (chunk.type === 'text-delta' || chunk.type === 'reasoning-delta') step.text += chunk.delta;
    if ('toolCallId' in chunk) step.tools.add(chunk.toolCallId);
    if (chunk.type === 'tool-input-available' && chunk.providerExecuted !== true) step.hasCalls = true;
    if (isWritten(chunk)) step.written.push({ chunk, after: step.tools.size });
  }
}
