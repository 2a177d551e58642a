/** Operations on shared counters and maps. */

import * as v from 'valibot';
import { invalid } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, flag, json, type Kind, option, text, timeout, wholeFrom } from '../field.ts';
import { plainValue } from '../json.ts';
import { isFields } from '../json-form.ts';
import { needs, type Operation, operation } from '../operation.ts';
import * as replies from '../replies.ts';
import { paint, table } from '../text.ts';
import { collect, limit, omitted } from './listing.ts';

const map = argument('<map>', 'the name of the map', text);
const key = argument('<key>', 'the key of the entry', text);
const timeoutMs = timeout();
const ifVersion = option(
  '--if-version <n>',
  'only if the entry has this version (0: only if it does not exist)',
  wholeFrom(0),
);

const versions: Kind<Readonly<Record<string, number>>> = {
  schema: v.pipe(
    v.any(),
    v.check(
      (given) => isFields(given) && Object.values(given).every(Number.isInteger),
      'must have a version for each key',
    ),
  ),
  jsonSchema: { type: 'object', additionalProperties: { type: 'integer' } },
  parse: json.parse,
};

function missing(name: string, wanted: string): never {
  throw new QuorateError('NOT_FOUND', `Map '${name}' has no entry '${wanted}'.`, { name, key: wanted });
}

/** The root keeps the maps of a zone without validators. One process stands for all homes. */
function requireHome(mesh: Mesh, name: string): void {
  const home = /^zone\/([^/]+)\//.exec(name)?.[1];
  if (home === undefined) throw invalid('The map is in no home', { map: 'must be named zone/HOME/NAME' });
  const { mode, zone } = mesh.status();
  if (mode === 'local') return;
  mesh.homes.at(home);
  if (zone !== home || mesh.homes.list().some((one) => one.isOwn && one.name === home)) return;
  const text = `This node is in the zone '${zone}' but not in that home, so it takes '${name}' for a map of the root. Use another node, or start this one with home: '${home}'.`;
  throw new QuorateError('NOT_PERMITTED', text, { zone });
}

export const atoms: readonly Operation[] = [
  operation({
    name: 'counter',
    access: {
      help: '`read` on `counters` for `name`, or `write` if `add` is given',
      needs: ({ name, add }) => [{ verb: add === undefined ? 'read' : 'write', resource: 'counters', name }],
    },
    reply: replies.whole,
    summary: 'read or add to a shared counter',
    hint: "to add 1, type '--add 1'",
    input: {
      name: argument('<name>', 'the name of the counter', text),
      add: option('--add <n>', 'add this whole number, which may be negative', wholeFrom()),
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
    access: needs('read', 'maps', 'map'),
    reply: replies.list(replies.mapEntry),
    isReading: true,
    summary: 'list the entries of a shared map',
    input: {
      map,
      prefix: option('--prefix <text>', 'only keys with this prefix', text),
      after: option('--after <key>', 'only keys after this one, for the next page', text),
      inHome: option('--in-home', "fail unless the map's name is zone/HOME/NAME, and that home exists", flag),
      limit,
      timeoutMs,
    },
    run(mesh, { map: name, limit: most, inHome, ...options }, { signal }) {
      if (inHome) requireHome(mesh, name);
      const entries = mesh.coordination.map(name).entries({ ...options, largeValues: false, signal });
      return collect(entries, { limit: most, values: ['value'], narrowing: '--prefix' });
    },
    text: (entries) =>
      entries.length === 0
        ? `${paint.dim('No entry was found.')}\n`
        : table(
            ['KEY', 'VALUE'],
            entries.map(({ key: of, value, omittedBytes }) => [
              of,
              omittedBytes ? omitted(omittedBytes) : plainValue(value),
            ]),
          ),
  }),
  operation({
    name: 'map get',
    access: needs('read', 'maps', 'map'),
    reply: replies.versioned,
    isReading: true,
    summary: 'print the value of an entry (with --json, also its version); exit code 4 if it does not exist',
    input: { map, key, timeoutMs },
    run: async (mesh, { map: name, key: wanted, ...options }, { signal }) =>
      (await mesh.coordination.map(name).get(wanted, { ...options, signal })) ?? missing(name, wanted),
    text: (entry) => `${plainValue(entry.value)}\n`,
  }),
  operation({
    name: 'map set',
    access: needs('write', 'maps', 'map'),
    reply: replies.version,
    summary: 'write an entry',
    largeField: 'value',
    input: { map, key, value: argument('<value>', 'JSON, or plain text', json), ifVersion, timeoutMs },
    run: (mesh, { map: name, key: wanted, value, ...options }, { signal }) =>
      mesh.coordination.map(name).set(wanted, value, { ...options, signal }),
    text: ({ version }) => `version ${version}\n`,
  }),
  operation({
    name: 'map delete',
    access: needs('write', 'maps', 'map'),
    reply: replies.yes,
    summary: 'delete an entry; exit code 4 if it does not exist',
    input: { map, key, ifVersion, timeoutMs },
    run: async (mesh, { map: name, key: wanted, ...options }, { signal }) =>
      (await mesh.coordination.map(name).delete(wanted, { ...options, signal })) || missing(name, wanted),
    text: () => 'deleted\n',
  }),
  operation({
    name: 'map watch',
    access: needs('read', 'maps', 'map'),
    reply: replies.mapChange,
    isReading: true,
    summary: 'print the entries of a map, and then each change, until Ctrl-C',
    input: {
      map,
      prefix: option('--prefix <text>', 'only keys with this prefix', text),
      seen: option('--seen <json>', 'skip the entries that you already have, given by version: {"key": 7}', versions),
    },
    isEndless: true,
    async *run(mesh, { map: name, prefix, seen }, { signal }) {
      yield* mesh.coordination.map(name).watch({ prefix, seen: seen && new Map(Object.entries(seen)), signal });
    },
    text: (change) => (change.deleted ? `${change.key} deleted\n` : `${change.key} ${plainValue(change.value)}\n`),
  }),
];
