/** What the nodes of a mesh report while it is upgraded, and the checker of it. */

export const operations = [
  'counter',
  'sequence',
  'lock',
  'permit',
  'task',
  'run',
  'topic',
  'strong',
  'sleeper',
  'durable',
  'vote',
  'barrier',
] as const;
export type Operation = (typeof operations)[number];

/** Times are milliseconds on the machine's monotonic clock, which all processes share. */
export const now = (): number => Number(process.hrtime.bigint()) / 1e6;

export type Fact =
  | { readonly type: 'begun'; readonly operation: Operation; readonly by: string; readonly at: number }
  | Acknowledged
  | { readonly type: 'failed'; readonly operation: Operation; readonly code: unknown; readonly message: string }
  | Held;

interface Acknowledged {
  readonly type: 'acknowledged';
  readonly operation: Operation;
  readonly by: string;
  readonly value: number | string;
  readonly from: number;
  readonly until: number;
}

/** The holder of `token` took itself for the holder of `what` all through this time. */
interface Held {
  readonly type: 'held';
  readonly what: string;
  readonly token: number;
  readonly from: number;
  readonly until: number;
  /** How many may hold it at once. Default 1. */
  readonly permits?: number;
}

/** Operations that add one to a number, and return it. */
export const counting = ['counter', 'sequence', 'strong', 'sleeper', 'durable'] as const;
/** Operations that leave something behind under a key. */
export const keyed = ['task', 'run', 'topic', 'vote'] as const;

/** What the mesh has at the end. */
export type Remains = Readonly<
  Record<(typeof counting)[number], number> & Record<(typeof keyed)[number], readonly string[]>
>;

export const acknowledgedIn = (facts: readonly Fact[], operation: Operation): Acknowledged[] =>
  facts.filter((fact): fact is Acknowledged => fact.type === 'acknowledged' && fact.operation === operation);

const begunIn = (facts: readonly Fact[], operation: Operation) =>
  facts.filter((fact) => fact.type === 'begun').filter((fact) => fact.operation === operation);

/** Returns a sentence for each broken promise. */
export function violationsIn(facts: readonly Fact[], remains: Remains): string[] {
  return [
    ...counting.flatMap((operation) => [...checkCounting(facts, operation, remains[operation])]),
    ...keyed.flatMap((operation) => [...checkKeyed(facts, operation, remains[operation])]),
    ...checkBarrier(facts),
    ...checkHolders(facts),
    ...checkFailures(facts),
  ];
}

function* checkCounting(facts: readonly Fact[], operation: Operation, last: number): Iterable<string> {
  const answers = acknowledgedIn(facts, operation).sort((a, b) => Number(a.value) - Number(b.value));
  let latestBegin = Number.NEGATIVE_INFINITY;
  for (const [index, { value, from, until }] of answers.entries()) {
    if (value === answers[index - 1]?.value) yield `${operation}: ${value} was returned twice`;
    if (until < latestBegin) yield `${operation}: a lower number was returned after ${value}`;
    if (Number(value) > last) yield `${operation}: ${value} is lost, it ends at ${last}`;
    latestBegin = Math.max(latestBegin, from);
  }
  const begun = begunIn(facts, operation).length;
  if (last > begun) yield `${operation}: it ends at ${last} after ${begun} calls`;
}

function* checkKeyed(facts: readonly Fact[], operation: Operation, found: readonly string[]): Iterable<string> {
  const counts = Map.groupBy(found, (key) => key);
  for (const { value } of acknowledgedIn(facts, operation)) {
    if (!counts.has(String(value))) yield `${operation}: ${value} is lost`;
  }
  for (const [key, { length }] of counts) if (length > 1) yield `${operation}: ${key} is there ${length} times`;
}

/** Nobody passes more generations than each participant has come to. */
function* checkBarrier(facts: readonly Fact[]): Iterable<string> {
  const arrivals = Map.groupBy(begunIn(facts, 'barrier'), ({ by }) => by);
  const passes = acknowledgedIn(facts, 'barrier').sort((a, b) => a.until - b.until);
  for (const [by, own] of Map.groupBy(passes, (pass) => pass.by)) {
    for (const [index, { value, until }] of own.entries()) {
      if (Number(value) <= Number(own[index - 1]?.value ?? 0)) yield `barrier: ${by} passed generation ${value} again`;
      for (const [other, all] of arrivals) {
        if (all.filter(({ at }) => at < until).length < Number(value))
          yield `barrier: generation ${value} opened without ${other}`;
      }
    }
  }
}

function* checkHolders(facts: readonly Fact[]): Iterable<string> {
  const held = facts.filter((fact) => fact.type === 'held');
  for (const [what, all] of Map.groupBy(held, (one) => one.what)) {
    const tenures = [...Map.groupBy(all, ({ token }) => token)].map(([token, spans]) => ({
      token,
      from: Math.min(...spans.map(({ from }) => from)),
      until: Math.max(...spans.map(({ until }) => until)),
    }));
    const permits = all[0]?.permits ?? 1;
    for (const { token, from } of tenures) {
      const holders = tenures.filter((other) => other.from <= from && from <= other.until).map((other) => other.token);
      if (holders.length > permits) yield `${what}: tokens ${holders.join(' and ')} held it at once`;
      const higher = permits === 1 ? tenures.find((other) => other.until < from && other.token > token) : undefined;
      if (higher !== undefined) yield `${what}: token ${token} came after ${higher.token}`;
    }
  }
}

/** Only a call fails, if its agent's process ends. All else waits for the mesh. */
export function* checkFailures(facts: readonly Fact[]): Iterable<string> {
  for (const { operation, code, message } of facts.filter((fact) => fact.type === 'failed')) {
    const isCall = operation === 'strong' || operation === 'sleeper';
    if (!isCall || code !== 'UNKNOWN_OUTCOME') yield `${operation}: failed with ${code}: ${message}`;
  }
}
