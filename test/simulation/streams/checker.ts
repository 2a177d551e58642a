/** Judges what the clients of streams saw. It knows nothing of how streams work, and compares offsets only for equality. */

export interface Seen {
  readonly type: string;
  readonly offset: string;
  /** A writer's name, and how many items it had written before. */
  readonly value?: readonly [writer: string, index: number] | undefined;
}

export interface History {
  /** All entries, as read after the last fault. */
  readonly log: readonly Seen[];
  /** The items whose writes have resolved. Appends also tell their offsets. */
  readonly acknowledged: readonly Partial<Seen>[];
  /** What each reader saw, over all its connections. */
  readonly readers: readonly (readonly Seen[])[];
}

const textOf = ({ type, offset, value }: Seen): string => `${type} ${offset} ${value}`;

function* commonFaults({ log, acknowledged, readers }: History): Generator<string> {
  const items = log.filter(({ type }) => type === 'item');
  const offsets = new Map(items.map(({ value, offset }) => [String(value), offset]));
  if (offsets.size < items.length) yield 'an item is stored twice';
  for (const { value, offset } of acknowledged) {
    if (!offsets.has(String(value))) yield `${value} was acknowledged, and is lost`;
    else if (offset !== undefined && offset !== offsets.get(String(value))) yield `${value} has another offset`;
  }
  for (const [index, seen] of readers.entries()) {
    if (seen.map(textOf).join() !== log.map(textOf).join()) yield `reader ${index} has not seen exactly the log`;
  }
}

/** Between two restarts, one writer counts up from 0, and nothing follows its interruption. */
export function faultsOfAnswer(history: History): string[] {
  const faults = [...commonFaults(history)];
  let attempt: Seen[] = [];
  for (const entry of history.log) {
    const [writer] = attempt[0]?.value ?? entry.value ?? [];
    const isNext = attempt.at(-1)?.type !== 'interrupted' && String(entry.value) === `${writer},${attempt.length}`;
    if (entry.type === 'item' && !isNext) faults.push(`${entry.value} is out of place`);
    attempt = entry.type === 'restart' ? [] : [...attempt, entry];
  }
  return faults;
}

/** Each writer's items rise. The named reader sees every item, and goes back at times but never skips one. */
export function faultsOfTopic(history: History, consumed: readonly Seen[]): string[] {
  const faults = [...commonFaults(history)];
  const last = new Map<string, number>();
  for (const { value: [writer, index] = ['', 0] } of history.log) {
    if (index <= (last.get(writer) ?? -1)) faults.push(`${writer},${index} is out of order`);
    last.set(writer, index);
  }
  const places = new Map(history.log.map((entry, at) => [textOf(entry), at]));
  let next = 0;
  for (const entry of consumed) {
    const at = places.get(textOf(entry)) ?? Number.POSITIVE_INFINITY;
    if (at > next) faults.push(`the named reader skipped to ${entry.value}`);
    next = Math.max(next, at + 1);
  }
  if (next < history.log.length) faults.push('the named reader has not reached the end');
  return faults;
}
