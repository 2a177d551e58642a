/** Displays the running job. On a terminal, it redraws the progress below the messages. Otherwise it prints lines. */
import type { Terminal } from '../../../control/shell/terminal.ts';
import { paint } from '../../../control/text.ts';
import { clock } from '../clock.ts';

export interface WorkerLine {
  readonly agent: string;
  /** Undefined until its process has joined. */
  pid: number | undefined;
  held: number;
  doing: string;
  state: 'works' | 'killed' | 'gone';
}

const drawEveryMs = 80;
const barWidth = 32;
const mostBlocks = 16;
/** Turns off line wrapping, because a wrapped line could not be erased correctly. */
const cutLines = '\x1b[?7l';
const wrapLines = '\x1b[?7h';

export class JobView {
  readonly #terminal: Terminal;
  readonly #workers = new Map<string, WorkerLine>();
  #total = 0;
  #what = '';
  #done = 0;
  #drawnLines = 0;
  #lastQuarter = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  /** Prints an event, with the time since the program started. */
  event(text: string): void {
    this.#write(`${paint.dim(clock())}  ${text}\n`);
  }

  /** Draws the workers and a progress bar until `endProgress`. `what` is the text that follows "3 of 5". */
  beginProgress(workers: readonly WorkerLine[], total: number, what = 'batches are done'): void {
    for (const worker of workers) this.#workers.set(worker.agent, worker);
    this.#total = total;
    this.#what = what;
    this.#done = 0;
    this.#lastQuarter = 0;
    clearInterval(this.#timer);
    if (!this.#terminal.isTty) return;
    this.#write();
    this.#timer = setInterval(() => this.#write(), drawEveryMs);
  }

  progress(done: number): void {
    this.#done = done;
    const quarter = Math.floor((done / this.#total) * 4);
    if (this.#terminal.isTty || quarter <= this.#lastQuarter) return;
    this.#lastQuarter = quarter;
    this.event(`${done} of ${this.#total} ${this.#what}`);
  }

  worker(agent: string): WorkerLine | undefined {
    return this.#workers.get(agent);
  }

  /** Leaves the last state on the screen. Idempotent. */
  endProgress(): void {
    clearInterval(this.#timer);
    for (const worker of this.#workers.values()) worker.doing = '';
    this.#write();
    this.#drawnLines = 0;
    this.#workers.clear();
  }

  /** Prints `said` above the progress lines and redraws them. Uses a single write to avoid flicker. */
  #write(said = ''): void {
    const lines = this.#terminal.isTty && this.#workers.size > 0 ? this.#lines() : [];
    const erase = this.#drawnLines > 0 ? `\x1b[${this.#drawnLines}F\x1b[J` : '';
    const drawn = lines.length > 0 ? `${cutLines}${lines.join('\n')}\n${wrapLines}` : '';
    this.#drawnLines = lines.length;
    this.#terminal.out(`${erase}${said}${drawn}`);
  }

  #lines(): string[] {
    const nameWidth = Math.max(...[...this.#workers.keys()].map((agent) => agent.length));
    const full = Math.round((this.#done / this.#total) * barWidth);
    const bar = paint.green('█'.repeat(full)) + paint.dim('░'.repeat(barWidth - full));
    return [
      '',
      ...[...this.#workers.values()].map((worker) => this.#workerLine(worker, nameWidth)),
      '',
      `  ${bar}  ${paint.bold(String(this.#done))} of ${this.#total} ${this.#what} ${paint.dim(`after ${clock().trim()}`)}`,
    ];
  }

  #workerLine({ agent, pid, held, doing, state }: WorkerLine, nameWidth: number): string {
    const worker = `${agent.padEnd(nameWidth)}  ${(pid === undefined ? '' : `pid ${pid}`).padEnd(11)}`;
    if (state === 'killed') return `  ${paint.red(`✗ ${worker}  killed`)}`;
    if (state === 'gone') return `  ${paint.red(`✗ ${worker}  gone; it starts again elsewhere`)}`;
    const blocks = '▪'.repeat(Math.min(held, mostBlocks)).padEnd(mostBlocks);
    const count = `${String(held).padStart(3)} done`;
    const now = endOf(doing, this.#terminal.columns - `  ● ${worker}  ${blocks} ${count}  `.length);
    const sign = pid === undefined ? paint.dim('○') : paint.green('●');
    return `  ${sign} ${worker}  ${paint.cyan(blocks)} ${count}  ${paint.dim(now)}`;
  }
}

/** Shortens a path to `room` characters. Keeps its end, which is the more informative part. */
export function endOf(path: string, room: number): string {
  const most = Math.max(room, 10);
  return path.length > most ? `…${path.slice(1 - most)}` : path;
}
