import { describe, expect, it } from 'vitest';
import { JobView, type WorkerLine } from '../../../src/cli/demo/indexing/view.ts';

const worker = (agent: string): WorkerLine => {
  return { agent, pid: 7, held: 0, doing: 'a/very/long/path/to/a/file.ts', state: 'works' };
};

function view(isTty: boolean, columns = 120): { readonly shown: JobView; readonly written: () => string } {
  let text = '';
  const out = (more: string): void => {
    text += more;
  };
  return { shown: new JobView({ out, err: out, isTty, columns }), written: () => text };
}

const esc = String.fromCharCode(27);
const upAndErase = new RegExp(`^${esc}\\[(\\d+)F${esc}\\[J`);
const cutOrWrap = new RegExp(`^${esc}\\[\\?7[lh]`);
const colours = new RegExp(`${esc}\\[\\d+m`, 'g');

/** What a terminal would show: moves up and erases as the view asks for. */
function screen(text: string): string[] {
  const lines = [''];
  let rest = text.replace(colours, '');
  while (rest !== '') {
    const up = upAndErase.exec(rest);
    if (up !== null) {
      lines.length = Math.max(1, lines.length - Number(up[1]));
      lines[lines.length - 1] = '';
      rest = rest.slice(up[0].length);
    } else if (cutOrWrap.test(rest)) {
      rest = rest.replace(cutOrWrap, '');
    } else if (rest[0] === '\n') {
      lines.push('');
      rest = rest.slice(1);
    } else {
      lines.push(`${lines.pop() ?? ''}${rest[0]}`);
      rest = rest.slice(1);
    }
  }
  return lines;
}

describe('the view of the job', () => {
  it('draws over what it drew, and keeps what was said', () => {
    const { shown, written } = view(true);
    shown.beginProgress([worker('a'), worker('b')], 10);
    shown.event('first');
    const line = shown.worker('a');
    if (line !== undefined) line.held = 3;
    shown.progress(5);
    shown.event('second');
    shown.endProgress();
    const lines = screen(written());
    expect(lines.filter((text) => text.includes('first'))).toHaveLength(1);
    expect(lines.filter((text) => text.includes('second'))).toHaveLength(1);
    expect(lines.filter((text) => text.includes('pid 7'))).toHaveLength(2);
    expect(lines.filter((text) => text.includes('5 of 10 batches'))).toHaveLength(1);
    expect(lines.findIndex((text) => text.includes('second'))).toBeLessThan(
      lines.findIndex((text) => text.includes('pid 7')),
    );
  });

  it.each([80, 100, 140])('fits into %i columns, and shows where a path ends', (columns) => {
    const { shown, written } = view(true, columns);
    const line = { ...worker('indexer-1'), pid: 4_194_304, held: 99, doing: `${'folder/'.repeat(30)}file.ts` };
    shown.beginProgress([line], 50);
    const lines = screen(written());
    expect(Math.max(...lines.map((text) => text.length))).toBe(columns);
    expect(lines.find((text) => text.includes('indexer-1'))).toMatch(/99 done {2}….*file\.ts$/);
    shown.endProgress();
  });

  it('lets the terminal cut what is too long, only while it draws', () => {
    const { shown, written } = view(true, 20);
    shown.beginProgress([worker('a')], 4);
    shown.event('said');
    shown.endProgress();
    const drawings = written().split(`${esc}[?7l`).slice(1);
    expect(drawings).toHaveLength(3);
    for (const drawing of drawings) {
      expect(drawing.indexOf('batches')).toBeLessThan(drawing.indexOf(`${esc}[?7h`));
      expect(drawing.slice(drawing.indexOf(`${esc}[?7h`))).not.toContain('pid');
    }
  });

  it('shows who has not joined yet, who was killed and who is gone', () => {
    const { shown, written } = view(true);
    const lines = [worker('a'), worker('b'), { ...worker('c'), pid: undefined, doing: 'starts' }] as const;
    shown.beginProgress(lines, 4);
    const shownOf = (agent: string): string | undefined =>
      screen(written()).findLast((text) => text.includes(` ${agent}  `));
    expect(shownOf('c')).toMatch(/○ c .* starts$/);
    lines[0].state = 'killed';
    lines[1].state = 'gone';
    shown.event('drawn anew');
    expect(shownOf('a')).toMatch(/✗ a {2}pid 7 +killed$/);
    expect(shownOf('b')).toMatch(/✗ b {2}pid 7 +gone; it starts again elsewhere$/);
    shown.endProgress();
  });

  it('writes plain lines where there is no terminal', () => {
    const { shown, written } = view(false);
    shown.beginProgress([worker('a')], 8);
    for (const done of [1, 2, 3, 4, 5, 6, 7, 8]) shown.progress(done);
    shown.endProgress();
    expect(written()).not.toContain(esc);
    expect(written().match(/of 8 batches are done\n/g)).toHaveLength(4);
  });
});
