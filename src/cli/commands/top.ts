/** `quorate top`: shows the contents of the dashboard page in a terminal. */
import { toJson } from '../../control/json.ts';
import { top as operation } from '../../control/operations/top.ts';
import type { Overview } from '../../control/overview/overview.ts';
import { readable } from '../../control/shell/readable.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import { paint } from '../../control/text.ts';
import { type CommandContext, command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { screenOf } from '../top/screen.ts';

/** Switches to the alternate screen and hides the cursor. `end` restores the terminal. */
const begin = '\x1b[?1049h\x1b[?25l';
const end = '\x1b[?25h\x1b[?1049l';
/** The screen is redrawn even without changes, to update the ages that it shows. */
const drawEveryMs = 1_000;

export const top = command({
  name: 'top',
  summary: operation.summary,
  input: {},
  help: `
If the output is a file or a pipe, it runs the checks of 'quorate doctor',
prints one snapshot and exits.`,
  async run(_, { terminal, interrupted, json, node }) {
    using client = (await chooseNode(node)).client;
    const over = new AbortController();
    const signal = AbortSignal.any([interrupted, over.signal]);
    const screen = terminal.isTty && !json ? new Screen(terminal, () => over.abort()) : undefined;
    try {
      let mesh = {} as Overview;
      for await (const parts of client.stream('top', {}, signal)) {
        const changed = parts as unknown as Partial<Overview>;
        mesh = { ...mesh, ...(json ? changed : readable(changed)) };
        if (screen === undefined) {
          if (mesh.isLooking) continue;
          const lines = json ? [toJson(mesh)] : screenOf(mesh, terminal.columns, Date.now());
          terminal.out(`${lines.join('\n')}\n`);
          break;
        }
        screen.show(mesh);
      }
    } finally {
      screen?.close();
    }
    return exitCodes.ok;
  },
});

class Screen {
  readonly #terminal: CommandContext['terminal'];
  readonly #timer: NodeJS.Timeout;
  readonly #offKeys: (() => void) | undefined;
  #mesh: Overview | undefined;
  /** The index of the first visible line. */
  #from = 0;

  constructor(terminal: CommandContext['terminal'], onEnd: () => void) {
    this.#terminal = terminal;
    terminal.out(begin);
    this.#timer = setInterval(() => this.#draw(), drawEveryMs);
    this.#offKeys = terminal.onKey?.((key) => {
      if (['q', 'escape', 'ctrl-c'].includes(key)) onEnd();
      const steps = { up: -1, k: -1, down: 1, j: 1, pageup: -10, pagedown: 10, space: 10 }[key];
      if (steps === undefined) return;
      this.#from = Math.max(0, this.#from + steps);
      this.#draw();
    });
  }

  show(mesh: Overview): void {
    this.#mesh = mesh;
    this.#draw();
  }

  close(): void {
    clearInterval(this.#timer);
    this.#offKeys?.();
    this.#terminal.out(end);
  }

  /** Draws the screen in one write without clearing it first, to avoid flicker. */
  #draw(): void {
    if (this.#mesh === undefined) return;
    const { columns, rows = 24 } = this.#terminal;
    const lines = screenOf(this.#mesh, columns, Date.now());
    const room = rows - 2;
    this.#from = Math.min(this.#from, Math.max(0, lines.length - room));
    const shown = lines.slice(this.#from, this.#from + room);
    const below = lines.length - this.#from - shown.length;
    const keys = paint.dim(
      `q quits${lines.length > room ? ` · ↑ ↓ scroll${below > 0 ? ` · ${below} more lines` : ''}` : ''}`,
    );
    const all = [...shown, ...Array.from({ length: room - shown.length }, () => ''), '', keys];
    this.#terminal.out(`\x1b[H${all.map((line) => `${line}\x1b[K`).join('\n')}`);
  }
}
