/** Helpers shared by all conformance suites: declaring cases, waiting for conditions, and expecting errors. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ErrorCode, type ErrorData, QuorateError } from '../base/errors.ts';
import type { AgentHandler } from '../protocols/messaging/messaging.ts';

/** Connects a suite to a test runner and to the implementation under test. */
export interface ConformanceOptions<Subject extends ConformanceSubject> {
  /** Declares one test: `test` or `it` of nearly any runner. */
  readonly test: (name: string, body: () => Promise<void>) => unknown;
  /** Creates a fresh, empty subject for each case. */
  readonly create: () => Promise<Subject>;
}

export interface ConformanceSubject {
  /** Must be idempotent. It is called after each case, and cases about stopping also call it earlier. */
  stop(): Promise<void>;
}

/** The nodes of one mesh. If a case needs more nodes than there are, it uses some of them in several roles. */
export interface MeshSubject<Node> extends ConformanceSubject {
  readonly nodes: readonly [Node, ...Node[]];
}

/** A node on which cases register agents. */
export interface AgentNode {
  /**
   * Registers an agent on this node, by default with a handler that returns nothing. Resolves when all nodes see it.
   */
  register(agent: string, handler?: AgentHandler): Promise<unknown>;
}

export type Cases<Given, Subject = Given> = Readonly<Record<string, (given: Given, subject: Subject) => Promise<void>>>;
export type Three<T> = [T, T, T];

/** Returns a function that declares each case as a test with its own subject, and with what `setUp` makes of that. */
export function suiteWith<Subject extends ConformanceSubject, Given>(
  setUp: (subject: Subject) => Given | Promise<Given>,
  cases: NoInfer<Cases<Given, Subject>>,
): (options: ConformanceOptions<Subject>) => void {
  return ({ test, create }) => {
    for (const [name, body] of Object.entries(cases)) {
      test(name, async () => {
        const subject = await create();
        try {
          await body(await setUp(subject), subject);
        } finally {
          await subject.stop();
        }
      });
    }
  };
}

export const suite = <Subject extends ConformanceSubject>(
  cases: Cases<Subject>,
): ((options: ConformanceOptions<Subject>) => void) => suiteWith((subject: Subject) => subject, cases);

export const nodeAt = <Node>({ nodes }: MeshSubject<Node>, index: number): Node => nodes[index % nodes.length] as Node;

export const three = <Node>(subject: MeshSubject<Node>): Three<Node> => [
  nodeAt(subject, 0),
  nodeAt(subject, 1),
  nodeAt(subject, 2),
];

/** Asserts that `action` fails with this code, and returns the error. The error's data must include `data`. */
export async function failure(
  code: ErrorCode,
  action: Promise<unknown> | (() => unknown),
  data: ErrorData = {},
): Promise<QuorateError> {
  let result: unknown;
  try {
    result = await (typeof action === 'function' ? action() : action);
  } catch (error) {
    assert.ok(error instanceof QuorateError, `expected a QuorateError ${code}, got ${String(error)}`);
    assert.equal(error.code, code, `${error.code}: ${error.message}`);
    for (const [name, value] of Object.entries(data)) assert.deepEqual(error.data[name], value, `${name} of ${code}`);
    return error;
  }
  assert.fail(`expected ${code}, but it succeeded with ${String(result)}`);
}

/** Returns the sorted names of the fields that an error reports as invalid. */
export const wrongFields = ({ data }: QuorateError): string[] => Object.keys(data['fields'] as object).sort();

/** A timeout far longer than any working operation takes, even on a busy machine. Milliseconds. */
export const generousMs = 60_000;
export const longTimeout = { timeoutMs: generousMs } as const;

/** Waits until `holds` returns true. */
export async function eventually(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const end = performance.now() + generousMs;
  while (!(await holds())) {
    assert.ok(performance.now() < end, `not within ${generousMs} ms: ${what}`);
    await sleep(5);
  }
}

/** Returns the integers from 0 to `count - 1`. */
export const numbers = (count: number): number[] => [...Array(count).keys()];
