/** Operations on shared counters and maps. */
import { argument, json, option, text, timeout, wholeFrom } from '../field.ts';
import { plainValue } from '../json.ts';
import { type Operation, operation } from '../operation.ts';
import { table } from '../text.ts';

const map = argument('<map>', 'its name', text);
const key = argument('<key>', '', text);
const timeoutMs = timeout();
const ifVersion = option('--if-version <n>', 'only if this version is there now (0: none)', wholeFrom(0));

export const atoms: readonly Operation[] = [
  operation({
    name: 'counter',
    summary: 'a number that all share',
    hint: "to add 1, type '--add 1'",
    input: {
      name: argument('<name>', 'of the counter, any text', text),
      add: option('--add <n>', 'a whole number, which may be negative', wholeFrom()),
      timeoutMs,
    },
    run: (mesh, { name, add, ...options }, { signal }) => {
      const counter = mesh.coordination.counter(name);
      return add === undefined ? counter.get({ ...options, signal }) : counter.add(add, { ...options, signal });
    },
    text: (value) => `${value}\n`,
  }),
  operation({
    name: 'map list',
    isReading: true,
    summary: 'the entries of a map that all share',
    input: { map, prefix: option('--prefix <text>', 'only keys that begin so', text), timeoutMs },
    run: (mesh, { map: name, ...options }, { signal }) =>
      Array.fromAsync(mesh.coordination.map(name).entries({ ...options, signal })),
    text: (entries) =>
      table(
        ['KEY', 'VALUE'],
        entries.map((entry) => [entry.key, plainValue(entry.value)]),
      ),
  }),
  operation({
    name: 'map get',
    isReading: true,
    summary: 'the value of an entry; with --json its version, too. Exit code 4 when there is none',
    input: { map, key, timeoutMs },
    run: async (mesh, { map: name, key: wanted, ...options }, { signal }) =>
      (await mesh.coordination.map(name).get(wanted, { ...options, signal })) ?? null,
    text: (entry) => (entry === null ? '' : `${plainValue(entry.value)}\n`),
    outcome: (entry) => (entry === null ? 'noMatch' : undefined),
  }),
  operation({
    name: 'map set',
    summary: 'write an entry',
    input: { map, key, value: argument('<value>', 'JSON, or plain text', json), ifVersion, timeoutMs },
    run: (mesh, { map: name, key: wanted, value, ...options }, { signal }) =>
      mesh.coordination.map(name).set(wanted, value, { ...options, signal }),
    text: ({ version }) => `version ${version}\n`,
  }),
  operation({
    name: 'map delete',
    summary: 'delete an entry. Exit code 4 when there is none',
    input: { map, key, ifVersion, timeoutMs },
    run: (mesh, { map: name, key: wanted, ...options }, { signal }) =>
      mesh.coordination.map(name).delete(wanted, { ...options, signal }),
    text: (wasThere) => (wasThere ? 'deleted\n' : ''),
    outcome: (wasThere) => (wasThere ? undefined : 'noMatch'),
  }),
  operation({
    name: 'map watch',
    isReading: true,
    summary: 'the entries of a map, and then each change, until Ctrl-C',
    input: { map, prefix: option('--prefix <text>', 'only keys that begin so', text) },
    isEndless: true,
    async *run(mesh, { map: name, prefix }, { signal }) {
      yield* mesh.coordination.map(name).watch({ prefix, signal });
    },
    text: (change) => (change.deleted ? `${change.key} deleted\n` : `${change.key} ${plainValue(change.value)}\n`),
  }),
];
