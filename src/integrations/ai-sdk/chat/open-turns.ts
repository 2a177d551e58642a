/** The turns of a chat that run or wait. They are its open runs, so no state of the chat lists them. */
import { ignoring } from '../../../base/catching.ts';
import type { WorkflowStatus, Workflows } from '../../../index.ts';
import { idFrom, serverAction, serverTurn, type Turn } from './opening.ts';

const turnWorkflow = new RegExp(`\\.(turn|send|${serverAction})$`);
/** More than the queue of an agent holds. */
const limit = 100_000;

type Waiting = { readonly timeoutMs?: number };

/** Oldest first. The calls of the chat's other actions are none of a page's business. */
export async function openRuns(workflows: Workflows, chat: string, options: Waiting = {}): Promise<WorkflowStatus[]> {
  const open = await workflows.list({ agent: chat, open: true, limit, ...options });
  return open.filter(({ workflow }) => turnWorkflow.test(workflow)).reverse();
}

export interface OpenTurn {
  readonly status: WorkflowStatus;
  /** Undefined if the run is gone, or its input is too large to be shown. */
  readonly turn: Turn | undefined;
}

/** Reads the input of each run once, however often a page or a step asks. */
export class OpenTurns {
  readonly #workflows: Workflows;
  readonly #chat: string;
  #inputs = new Map<string, Turn>();

  constructor(workflows: Workflows, chat: string) {
    this.#workflows = workflows;
    this.#chat = chat;
  }

  async list(isWanted: (run: WorkflowStatus) => boolean, options: Waiting = {}): Promise<OpenTurn[]> {
    const open = await openRuns(this.#workflows, this.#chat, options);
    const known = this.#inputs;
    const inputs = new Map(open.flatMap(({ id }) => (known.has(id) ? [[id, known.get(id) as Turn] as const] : [])));
    this.#inputs = inputs;
    const read = async (status: WorkflowStatus): Promise<OpenTurn> => {
      const turn = inputs.get(status.id) ?? (await this.#turnOf(status.id, options));
      if (turn !== undefined) inputs.set(status.id, turn);
      return { status, turn };
    };
    return Promise.all(open.filter(isWanted).map(read));
  }

  async #turnOf(id: string, options: Waiting): Promise<Turn | undefined> {
    const reading = this.#workflows.get(id).history({ first: 1, ...options });
    const input: unknown = (await reading.catch(ignoring('NOT_FOUND')))?.[0]?.value;
    return typeof input === 'string' ? serverTurn(idFrom(id), input) : (input as Turn | undefined);
  }
}
