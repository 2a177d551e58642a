/** Keeps the lines of an agent together, and notices what the input lacks. Pure. */
import type { ImportProblem } from '../api/import.ts';
import { type ExportLine, exportVersion, type LineOf } from '../format/lines.ts';
import type { NumberedText } from './splitter.ts';

export type DataLine = LineOf<'agent' | 'document' | 'entry' | 'counter' | 'sequence'>;

export interface Numbered<Line = ExportLine> extends NumberedText {
  readonly line: Line;
}

/** A line of data. That of an agent comes with all items of its long lists, and with its documents. */
export interface Group {
  readonly first: Numbered<DataLine>;
  readonly items: Numbered<LineOf<'items'>>[];
  readonly documents: Numbered<LineOf<'document'>>[];
}

export const linesIn = ({ first, items, documents }: Group): Numbered[] => [first, ...items, ...documents];

export function nameOf(line: DataLine): string {
  if (line.type === 'entry') return `${line.map}/${line.key}`;
  return line.type === 'agent' ? line.id : line.name;
}

const incomplete = (line: number, message: string, name?: string): ImportProblem => ({
  line,
  ...(name !== undefined && { name }),
  reason: 'incomplete',
  message,
});

export class Grouping {
  #group: Group | undefined;
  /** The first line of an export whose last line has not come yet. */
  #opening: Numbered<LineOf<'export'>> | undefined;

  *add(next: Numbered): Generator<Group | ImportProblem, void> {
    const { number, line } = next;
    if (this.#joins(next)) return;
    yield* this.#endGroup();
    if (line.type === 'export') {
      yield* this.end();
      this.#opening = { ...next, line };
      const message = `This export has version ${line.version}, so none of it is read. Import it with a newer Quorate.`;
      if (line.version > exportVersion) yield { line: number, reason: 'invalid', message };
    } else if (line.type === 'export-end') this.#opening = undefined;
    else if (line.type === 'omitted') {
      if (line.isMissing) yield incomplete(number, `The export lacks ${line.what}.`);
    } else if (line.type === 'items')
      yield incomplete(number, 'These items do not follow a valid line of their agent. Keep them together.', line.id);
    else if ((this.#opening?.line.version ?? 0) <= exportVersion)
      this.#group = { first: { ...next, line }, items: [], documents: [] };
  }

  *end(): Generator<Group | ImportProblem, void> {
    yield* this.#endGroup();
    if (this.#opening === undefined) return;
    const message = "The export that begins here has no line 'export-end': it has failed, or is cut off. Export again.";
    yield incomplete(this.#opening.number, message);
  }

  /** Returns true if the line belongs to the agent before it. */
  #joins(next: Numbered): boolean {
    const group = this.#group;
    const { line } = next;
    if (group?.first.line.type !== 'agent' || !('id' in line) || line.id !== group.first.line.id) return false;
    if (line.type === 'items') group.items.push({ ...next, line });
    else if (line.type === 'document') group.documents.push({ ...next, line });
    // An export begins an agent again if it rewrites a list meanwhile.
    else if (brokenListOf(group) !== undefined) this.#group = undefined;
    return line.type !== 'agent';
  }

  *#endGroup(): Generator<Group | ImportProblem, void> {
    const group = this.#group;
    this.#group = undefined;
    if (group === undefined) return;
    const list = brokenListOf(group);
    const message = `The lines of its list '${list}' do not add up to the list's length. Restore them, or export again.`;
    yield list === undefined ? group : incomplete(group.first.number, message, nameOf(group.first.line));
  }
}

/** Returns a long list whose items have a gap or an overlap, or are not as many as its agent's line says. */
function brokenListOf({ first: { line }, items }: Group): string | undefined {
  const long = ((line.type === 'agent' && line.lists) || []).filter((list) => 'length' in list);
  const lengths = new Map(long.map(({ name }) => [name, 0]));
  for (const { line: part } of items) {
    if (lengths.get(part.list) !== part.from) return part.list;
    lengths.set(part.list, part.from + part.items.length);
  }
  return long.find(({ name, length }) => lengths.get(name) !== length)?.name;
}
