/**
 * Joins the attempts of an answer into one stream for a page. Pure.
 *
 * A page can take back only its current step (`reset-step`). So when the writer begins again, the steps before that one
 * are left out, provided that they say the same as before. If they differ, the page cannot be corrected.
 */
import type { UIMessageChunk } from 'ai';

/** What a step shows, however it was cut into chunks, and in whatever order its tools have ended. */
interface Step {
  text: string;
  readonly tools: Set<string>;
  chunks: number;
}

const emptyStep = (): Step => ({ text: '', tools: new Set(), chunks: 0 });

const isSame = (one: Step, other: Step | undefined): boolean =>
  one.text === other?.text && one.tools.size === other.tools.size && one.tools.isSubsetOf(other.tools);

export class RetoldAnswer {
  /** What the page has. The first holds what precedes the first `start-step`. */
  readonly #shown: Step[] = [emptyStep()];
  /** The steps of a new attempt, until it has caught up with the page. */
  #retold: Step[] | undefined;

  restart(): void {
    this.#retold = [emptyStep()];
  }

  /** Whether the page has all of the current attempt, and nothing else. */
  get isLevel(): boolean {
    return this.#retold === undefined;
  }

  /** Returns the chunks to send, or undefined if the new attempt contradicts what the page cannot take back. */
  take(chunk: UIMessageChunk): UIMessageChunk[] | undefined {
    const retold = this.#retold;
    if (retold === undefined || chunk.type === 'error') return this.#show(chunk);
    if (this.#shown.length === 1) return this.#takeBeforeSteps(retold, chunk);
    note(retold, chunk);
    if (retold.length < this.#shown.length) return [];
    if (!retold.slice(0, -1).every((step, at) => isSame(step, this.#shown[at]))) return undefined;
    this.#retold = undefined;
    return this.#show({ type: 'reset-step' });
  }

  /** A reset before the first step would also hit the message that this answer continues, so only text causes one. */
  #takeBeforeSteps(retold: Step[], chunk: UIMessageChunk): UIMessageChunk[] {
    const [{ text, chunks }] = this.#shown as [Step];
    note(retold, chunk);
    if (text === '' && retold.length === 1 && (retold[0] as Step).chunks <= chunks) return [];
    this.#retold = undefined;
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
  }
}
